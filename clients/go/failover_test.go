package sidelog_test

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"testing"
	"time"

	"sidelog"
)

// timingOutNode returns the address of a proxy that turns each response to PRODUCE into TIMEOUT, after a delay.
// It also returns the number of connections and of appends that the proxy has seen.
func timingOutNode(t *testing.T, server string, delay time.Duration) (_ string, hellos, appends *atomic.Int32) {
	const opHello, opProduce, flagResponse, codeTimeout, classOfTimeout = 0x01, 0x20, 1, 402, 3
	hellos, appends = new(atomic.Int32), new(atomic.Int32)
	client := editingProxy(t, server, func(frame []byte) []byte {
		if frame[atFlags]&flagResponse == 0 {
			return frame
		}
		if frame[atOp] == opHello {
			hellos.Add(1)
		}
		if frame[atOp] != opProduce {
			return frame
		}
		appends.Add(1)
		time.Sleep(delay)
		frame = append(frame[:12:12], classOfTimeout, 0, 0, 0, 0, 0, 0, 0, 0, 0)
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
		binary.BigEndian.PutUint16(frame[6:], codeTimeout)
		return frame
	})
	hellos.Store(0)
	return client.Addresses[0], hellos, appends
}

func TestAnAppendMovesAtTheFirstTimeoutAndIsStoredOnce(t *testing.T) {
	server := newClient(t).Addresses[0]
	broken, _, appends := timingOutNode(t, server, 0)
	client := connect(t, &sidelog.Client{Addresses: []string{broken, server}})
	must(t, errorOf(client.Append(ctx, "default", job)))
	wantEqual(t, appends.Load(), 1)
	count := 0
	must(t, client.Read(ctx, "default", sidelog.Earliest, func(sidelog.Record) error { count++; return nil }))
	wantEqual(t, count, 1)
}

func TestATimeoutMovesTheClientAfterTheCallerHasGivenUp(t *testing.T) {
	server := newClient(t).Addresses[0]
	broken, _, _ := timingOutNode(t, server, time.Second)
	client := connect(t, &sidelog.Client{Addresses: []string{broken, server}})
	for began := time.Now(); ; {
		short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		_, err := client.Append(short, "default", job)
		cancel()
		if err == nil {
			return
		}
		if time.Since(began) > 15*time.Second {
			t.Fatal(err)
		}
	}
}

func TestAnOutageOfAllNodesCausesFewReconnects(t *testing.T) {
	server := newClient(t).Addresses[0]
	first, firstHellos, _ := timingOutNode(t, server, 0)
	second, secondHellos, _ := timingOutNode(t, server, 0)
	client := connect(t, &sidelog.Client{Addresses: []string{first, second}, Patience: 800 * time.Millisecond})
	wantError(t, errorOf(client.Append(ctx, "default", job)), sidelog.ErrOutcomeUnknown)
	if count := firstHellos.Load() + secondHellos.Load(); count < 2 || count > 3 {
		t.Errorf("the client made %d connections, want 2 or 3", count)
	}
}
