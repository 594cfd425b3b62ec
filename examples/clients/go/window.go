package sidelog

import (
	"context"
	"sync"
	"time"
)

const (
	windowMin, windowMax = 2 << 20, 64 << 20
	fastResponse         = time.Second / 2
)

// An appendWindow limits the bytes of appends that await a response, because a lease extension or a PING waits
// behind them. It grows while appends are waiting and responses are fast, and shrinks when responses are slow.
type appendWindow struct {
	turn  chan struct{} // held by the first of the waiting appends
	freed chan struct{} // wakes that append

	mu                  sync.Mutex
	size, used, waiting int
}

func newAppendWindow() *appendWindow {
	return &appendWindow{size: windowMin, turn: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
}

// windowShare returns the bytes of the window that a request uses.
func windowShare(op uint8, size int) int {
	switch op {
	case opProduce, opAppendOnce, opAppendIf, opSchedule:
		return min(size, windowMin)
	}
	return 0
}

// take reserves size bytes if they fit. Only the first of the waiting appends may pass the others.
func (w *appendWindow) take(size int, isFirst bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	fits := w.used+size <= w.size && (isFirst || w.waiting == 0)
	if fits {
		w.used += size
	}
	return fits
}

func (w *appendWindow) countWaiting(change int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting += change
}

// acquire reserves size bytes. It starts a timer only if it has to wait.
func (w *appendWindow) acquire(ctx context.Context, size int, patience time.Duration) error {
	if size == 0 || w.take(size, false) {
		return nil
	}
	w.countWaiting(1)
	defer w.countWaiting(-1)
	timedOut := time.After(patience)
	// A nil channel disables its case.
	turn, freed := w.turn, chan struct{}(nil)
	for freed == nil || !w.take(size, true) {
		select {
		case turn <- struct{}{}:
			defer func() { <-w.turn }()
			turn, freed = nil, w.freed
		case <-freed:
		case <-timedOut:
			return temporary(TimedOut, "earlier appends are still waiting for the server")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// release returns a share. elapsed is the time from the request to its response.
func (w *appendWindow) release(size int, elapsed time.Duration) {
	if size == 0 {
		return
	}
	w.mu.Lock()
	w.used -= size
	switch {
	case w.used == 0 && w.waiting == 0:
		w.size = windowMin // The link may be slower by the next burst.
	case elapsed > fastResponse:
		w.size = max(w.size-size, windowMin)
	case w.waiting > 0:
		w.size = min(w.size+size, windowMax)
	}
	w.mu.Unlock()
	select {
	case w.freed <- struct{}{}:
	default:
	}
}
