package sidelog_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sidelog"
)

// mutedProxy forwards one connection. Once isMuted is set, it drops the responses. It reports how many bytes the
// client has sent before marker.
func mutedProxy(t *testing.T, address, marker string, isMuted *atomic.Bool) (*sidelog.Client, <-chan int) {
	listener, found := listen(t), make(chan int, 1)
	go func() {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		var sent []byte
		go pump(client, server, func(data []byte) bool {
			sent = append(sent, data...)
			at := bytes.Index(sent, []byte(marker))
			if at >= 0 {
				found <- at
			}
			return at < 0
		})
		buffer := make([]byte, 64<<10)
		for size, err := server.Read(buffer); err == nil; size, err = server.Read(buffer) {
			if !isMuted.Load() {
				client.Write(buffer[:size])
			}
		}
	}()
	client := &sidelog.Client{Addresses: []string{listener.Addr().String()}}
	t.Cleanup(client.Close)
	return client, found
}

func TestAnotherRequestPassesQueuedAppends(t *testing.T) {
	const appends = 20
	var isMuted atomic.Bool
	client, found := mutedProxy(t, newClient(t).Addresses[0], "marker", &isMuted)
	_, err := client.Append(ctx, "default", job, sidelog.IdempotencyKey("first"))
	must(t, err)
	isMuted.Store(true)

	// The appends cannot succeed, so the limit only determines how many get the chance to be sent.
	limited, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	results, large := make(chan error), sidelog.Record{Value: make([]byte, 500_000)}
	for n := range appends {
		go func() {
			_, err := client.Append(limited, "default", large, sidelog.IdempotencyKey(fmt.Sprint(n)))
			results <- err
		}()
	}
	inDoubt := 0
	for range appends {
		if errors.Is(<-results, sidelog.ErrOutcomeUnknown) {
			inDoubt++
		}
	}
	go client.ListLogs(ctx, "marker")
	if before := <-found; before > 3<<20 || inDoubt > 4 {
		t.Fatalf("the request waited behind %d bytes, and %d appends have an unknown outcome", before, inDoubt)
	}
}

func TestEveryAppendOfABurstIsStored(t *testing.T) {
	const appends = 20
	client, results := newClient(t), make(chan error)
	for range appends {
		go func() {
			_, err := client.Append(ctx, "default", sidelog.Record{Value: make([]byte, 900_000)})
			results <- err
		}()
	}
	for range appends {
		must(t, <-results)
	}
}

func TestTheErrorForAnOversizedRecordStatesTheLimit(t *testing.T) {
	_, err := newClient(t).Append(ctx, "default", sidelog.Record{Value: make([]byte, 1<<20)})
	wantError(t, err, sidelog.BatchTooLarge)
	if !strings.Contains(err.Error(), "limit 1048576") {
		t.Fatal(err)
	}
}
