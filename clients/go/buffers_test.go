package sidelog_test

import (
	"bytes"
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"sidelog"
)

// pausableProxy forwards one connection to a server. It reads no requests while the gate is locked. It listens
// on a Unix socket, because the buffers of a TCP socket would absorb all of the client's frames.
func pausableProxy(t *testing.T, address string, gate *sync.Mutex) *sidelog.Client {
	folder, err := os.MkdirTemp("", "proxy") // The path of t.TempDir can be too long for a socket.
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(folder) })
	listener, err := net.Listen("unix", folder+"/socket")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		go pump(server, client, func([]byte) bool { return true })
		pump(client, server, func([]byte) bool {
			gate.Lock()
			defer gate.Unlock()
			return true
		})
	}()
	return connect(t, &sidelog.Client{Addresses: []string{"unix:" + listener.Addr().String()}})
}

func readAll(t *testing.T, client *sidelog.Client, log string, each func(sidelog.Record)) {
	t.Helper()
	must(t, client.Read(ctx, log, sidelog.Earliest, func(record sidelog.Record) error { each(record); return nil }))
}

func TestReusingABufferAfterACanceledCallChangesNoRecord(t *testing.T) {
	var gate sync.Mutex
	client := pausableProxy(t, newClient(t).Addresses[0], &gate)
	var calls []func(context.Context, sidelog.Record) error
	for _, key := range []string{"a", "b", "c"} {
		producer, err := client.NewProducerContext(ctx, "default", "")
		must(t, err)
		calls = append(calls, func(ctx context.Context, record sidelog.Record) error {
			return producer.AppendContext(ctx, record)
		}, func(ctx context.Context, record sidelog.Record) error {
			_, err := client.Append(ctx, "default", record, sidelog.IdempotencyKey(key))
			return err
		})
	}
	_, err := client.Append(ctx, "default", sidelog.Record{Key: []byte{0}})
	must(t, err)

	buffer := make([]byte, 300_000)
	gate.Lock()
	for index, call := range calls {
		copy(buffer, bytes.Repeat([]byte{byte(index + 1)}, len(buffer)))
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		wantError(t, call(short, sidelog.Record{Key: buffer[:1], Value: buffer}), context.DeadlineExceeded)
		cancel()
		clear(buffer)
	}
	gate.Unlock()
	_, err = client.Append(ctx, "default", sidelog.Record{Key: []byte{0}})
	must(t, err)

	intact := 0
	readAll(t, client, "default", func(record sidelog.Record) {
		if record.Key[0] != 0 && bytes.Count(record.Value, record.Key) == len(buffer) {
			intact++
		} else if record.Value != nil {
			t.Errorf("the record at offset %d has changed", record.Offset)
		}
	})
	if intact != len(calls) {
		t.Errorf("the log has %d intact records, want %d", intact, len(calls))
	}
}

func TestConcurrentAppendsOfManySizesKeepTheirBytes(t *testing.T) {
	client := newClient(t)
	sizes := []int{1, 100, 65_400, 65_536, 70_000, 300_000}
	var writers sync.WaitGroup
	for writer := range byte(8) {
		writers.Go(func() {
			buffer := make([]byte, slices.Max(sizes))
			for index, size := range sizes {
				copy(buffer, bytes.Repeat([]byte{writer<<4 | byte(index)}, size))
				if _, err := client.Append(ctx, "default", sidelog.Record{Value: buffer[:size]}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	seen := map[byte]bool{}
	readAll(t, client, "default", func(record sidelog.Record) {
		mark := record.Value[0]
		if seen[mark] || !bytes.Equal(record.Value, bytes.Repeat([]byte{mark}, sizes[mark&15])) {
			t.Errorf("the record at offset %d has changed, or is a duplicate", record.Offset)
		}
		seen[mark] = true
	})
	if len(seen) != 8*len(sizes) {
		t.Errorf("the log has %d records", len(seen))
	}
}

func TestAReaderThatReadsAhead(t *testing.T) {
	const count = 15 // five pages
	client := newClient(t)
	fill := func(log string) {
		must(t, client.CreateLog(ctx, log))
		producer, err := client.NewProducerContext(ctx, log, "")
		must(t, err)
		must(t, producer.AppendContext(ctx, slices.Repeat([]sidelog.Record{{Value: make([]byte, 300_000)}}, count)...))
	}

	t.Run("survives Close, and sees a record that is appended during its last page", func(t *testing.T) {
		fill("growing")
		var next uint64
		readAll(t, client, "growing", func(record sidelog.Record) {
			if record.Offset != next {
				t.Errorf("got the offset %d, want %d", record.Offset, next)
			}
			if next++; next == 4 {
				client.Close()
			} else if next == count {
				_, err := client.Append(ctx, "growing", job)
				must(t, err)
			}
		})
		if next != count+1 {
			t.Errorf("read %d records, want %d", next, count+1)
		}
	})
	t.Run("ends at a Close while it waits for the early page", func(t *testing.T) {
		fill("closed")
		var gate sync.Mutex
		paused := pausableProxy(t, client.Addresses[0], &gate)
		short, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		isLocked := false
		err := paused.Read(short, "closed", sidelog.Earliest, func(record sidelog.Record) error {
			// From the second page on, each request is an early read, and the gate holds back the next one.
			if record.Offset == 3 {
				gate.Lock()
				isLocked = true
				time.AfterFunc(500*time.Millisecond, paused.Close)
			}
			return nil
		})
		if isLocked {
			gate.Unlock()
		}
		if err == nil || short.Err() != nil {
			t.Errorf("Close did not end the read, which returned %v", err)
		}
	})
	t.Run("never continues in a new log", func(t *testing.T) {
		fill("replaced")
		err := client.Read(ctx, "replaced", sidelog.Earliest, func(record sidelog.Record) error {
			if record.Offset == 3 {
				must(t, client.DeleteLog(ctx, "replaced"))
				fill("replaced")
			}
			return nil
		})
		wantError(t, err, sidelog.LogChanged)
	})
}
