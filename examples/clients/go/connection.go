package sidelog

import (
	"bufio"
	"io"
	"math"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// A server that is silent for so long while answers are due gets a PING, and after as long again counts as dead.
const silence = 5 * time.Second

// A frame that takes slowFrame indicates a slow link. Faster ones do not extend timeouts.
const slowFrame = 250 * time.Millisecond

// A connection carries the requests of any number of goroutines. One goroutine reads and another writes,
// so no caller is ever stuck in a write, and the server's answers are taken whatever the callers do.
type connection struct {
	// The handshake sets these.
	cluster            clusterID
	features           uint64
	maxFrame, maxBatch int

	mayLeave func() bool // asks the client whether it moves to its next address now

	socket net.Conn
	idle   atomic.Int64  // the time.Duration after which the server ends a silent connection
	heard  atomic.Bool   // since the last look
	wake   chan struct{} // there is output
	ended  chan struct{}
	window *appendWindow

	frameEdges atomic.Uint64 // counts the starts and ends of frames, so it is odd while one is arriving

	mu       sync.Mutex
	slots    map[uint32]*slot
	lastID   uint32
	output   outputQueue
	hasSent  bool // since the last tick of watchSilence
	draining bool // it takes no new requests, and ends with its last answer
	endedAt  time.Time

	leaderlessSince time.Time // when the node first reported that it has no leader
}

// A slot is where the answer to one request arrives.
type slot struct {
	op      uint8
	id      uint32
	share   int // of the append window
	sentAt  time.Time
	filled  chan struct{}
	payload []byte
	err     error
}

func newConnection(socket net.Conn, mayLeave func() bool) *connection {
	c := &connection{
		maxFrame: 72 << 10,
		mayLeave: mayLeave,
		socket:   socket,
		wake:     make(chan struct{}, 1),
		ended:    make(chan struct{}),
		window:   newAppendWindow(),
		slots:    map[uint32]*slot{},
	}
	c.idle.Store(int64(30 * time.Second))
	go func() { c.end(c.readFrames()) }()
	go c.writeFrames()
	go c.watchSilence()
	return c
}

// send queues a request. For an append, the caller must have acquired its share of the window.
func (c *connection) send(op uint8, payload, body message) (*slot, error) {
	share := windowShare(op, len(payload)+len(body))
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.endedAt.IsZero() || c.draining && share > 0 {
		c.window.release(share, 0)
		return nil, temporary(ConnectionLost, "the connection has ended")
	}
	c.lastID = c.lastID%math.MaxUint32 + 1
	s := &slot{op: op, id: c.lastID, share: share, sentAt: time.Now(), filled: make(chan struct{})}
	c.slots[s.id] = s
	c.queue(op, 0, s.id, payload, body)
	return s, nil
}

func (c *connection) cancel(s *slot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots[s.id] == s {
		c.queue(opCancel, 0, s.id, message{}.sized(nil), nil)
	}
}

// queue needs the lock.
func (c *connection) queue(op, flags uint8, id uint32, payload, body message) {
	c.output.add(make(message, 0, 12).u32(uint32(8 + len(payload) + len(body))).u8(op).u8(flags).u16(0).u32(id))
	c.output.add(payload)
	c.output.add(body)
	c.hasSent = true
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// state returns whether it takes new requests, and when it has ended, if it has.
func (c *connection) state() (usable bool, endedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.draining, c.endedAt
}

func (c *connection) drain() {
	c.mu.Lock()
	c.draining = true
	c.mu.Unlock()
	c.endIfDrained()
}

func (c *connection) endIfDrained() {
	c.mu.Lock()
	drained := c.draining && len(c.slots) == 0
	c.mu.Unlock()
	if drained {
		c.end(temporary(ConnectionLost, "the connection has ended"))
	}
}

// end gives what is unanswered an unknown outcome.
func (c *connection) end(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.endedAt.IsZero() {
		return
	}
	c.draining, c.endedAt = true, time.Now()
	for _, s := range c.slots {
		s.err = inDoubt(why)
		c.window.release(s.share, time.Since(s.sentAt))
		close(s.filled)
	}
	c.slots, c.output = nil, nil
	close(c.ended)
}

func (c *connection) writeFrames() {
	go func() {
		<-c.ended
		c.socket.Close()
	}()
	var output outputQueue
	for {
		select {
		case <-c.ended:
			return
		case <-c.wake:
		}
		// The scheduler runs this goroutine right after the first sender. Yielding lets the other runnable senders
		// queue their requests, which then share one system call, and usually one sync on the server.
		runtime.Gosched()
		c.mu.Lock()
		output, c.output = c.output, output
		c.mu.Unlock()
		if err := output.flush(c.socket); err != nil {
			return // the reader meets the end too, and may first find the server's reason
		}
	}
}

// watchSilence counts ticks and reads no clock, so a pause of this process is not held against the server.
func (c *connection) watchSilence() {
	const tick = time.Second
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var silent, sincePing, sinceSent time.Duration
	for {
		select {
		case <-c.ended:
			return
		case <-ticker.C:
		}
		silent += tick
		if c.heard.Swap(false) {
			silent, sincePing = 0, 0
		}
		c.mu.Lock()
		awaitsAnswers := len(c.slots) > 0
		sinceSent += tick
		if c.hasSent {
			c.hasSent, sinceSent = false, 0
		}
		c.mu.Unlock()
		// On a slow link, the server's PING waits behind its other output, so a client that only receives sends one.
		seemsIdle := max(silent, sinceSent) >= time.Duration(c.idle.Load())/2
		switch {
		case sincePing >= silence:
			c.end(temporary(ConnectionLost, "the server does not answer a PING"))
		case sincePing > 0:
			sincePing += tick
		case seemsIdle || awaitsAnswers && silent >= silence:
			sincePing = tick
			c.send(opPing, message{}.bytes(nil).sized(nil), nil)
		}
	}
}

// Read notes that the server is alive, also in the middle of a long frame.
func (c *connection) Read(buffer []byte) (int, error) {
	size, err := c.socket.Read(buffer)
	c.heard.Store(true)
	return size, err
}

func (c *connection) readFrames() error {
	in, head := bufio.NewReaderSize(c, 1<<16), make([]byte, 12)
	for {
		if _, err := io.ReadFull(in, head); err != nil {
			return temporary(ConnectionLost, "no answer from the server: %w", err)
		}
		r := &reader{rest: head}
		length, op, flags, status, id := r.u32(), r.u8(), r.u8(), r.u16(), r.u32()
		if length < 8 || length > maxFrame {
			return violation("a frame of %d bytes", length)
		}
		payload := make([]byte, length-8)
		c.frameEdges.Add(1)
		if _, err := io.ReadFull(in, payload); err != nil {
			return temporary(ConnectionLost, "no answer from the server: %w", err)
		}
		c.frameEdges.Add(1)
		var err error
		if flags&flagResponse != 0 {
			err = c.takeAnswer(op, flags, status, id, payload)
		} else {
			err = c.takeRequest(op, id, &reader{rest: payload})
		}
		if err != nil {
			return err
		}
		c.endIfDrained()
	}
}

func (c *connection) takeAnswer(op, flags uint8, status uint16, id uint32, payload []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.slots[id]
	if s == nil || s.op != op {
		return violation("an answer to request %d, which is not open", id)
	}
	if status != 0 {
		body := &reader{rest: payload}
		refusal := readError(status, body)
		if body.err != nil {
			return violation("an error answer: %w", body.err)
		}
		s.err, c.draining = refusal, c.draining || refusal.Class&classFatal != 0
		c.draining = c.draining || c.suspectsNode(refusal) && c.mayLeave()
	}
	if op != opListLogs {
		s.payload = payload
	} else if s.payload = append(s.payload, payload...); flags&flagMore != 0 && status == 0 {
		return nil // More frames of the list follow.
	}
	delete(c.slots, id)
	c.window.release(s.share, time.Since(s.sentAt))
	close(s.filled)
	return nil
}

func (c *connection) takeRequest(op uint8, id uint32, payload *reader) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch op {
	case opPing:
		c.queue(opPing, flagResponse, id, message{}.bytes(payload.bytes()).sized(nil), nil)
	case opGoAway:
		if why := readError(payload.u16(), payload); why.Class&classFatal != 0 {
			return why
		}
		c.draining = true
	}
	return nil
}
