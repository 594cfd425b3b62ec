package sidelog

import (
	"context"
	"crypto/rand"
	"errors"
	"time"
)

// A Receipt tells what became of an append.
type Receipt struct {
	Offset      uint64    // of a record that is not scheduled
	ScheduledID uint64    // of one that is
	Due         time.Time // zero unless it is scheduled
	Duplicate   bool      // its idempotency key was known, and this is the first answer
}

// An AppendOption is At, After or IdempotencyKey.
type AppendOption func(*appendOptions) error

type appendOptions struct {
	due message // flags and time, as SCHEDULE has them
	key []byte
}

func (o *appendOptions) setDue(due message) error {
	if o.due != nil {
		return permanent(InvalidArgument, "give At or After, not both")
	}
	o.due = due
	return nil
}

// At makes the record enter its log at this time, by the server's clock. A time in the past means now.
func At(due time.Time) AppendOption {
	ms := max(0, due.Add(time.Millisecond-1).UnixMilli())
	return func(o *appendOptions) error { return o.setDue(message{0}.u64(uint64(ms))) }
}

// After makes the record enter its log so long after the server has accepted it.
func After(delay time.Duration) AppendOption {
	return func(o *appendOptions) error { return o.setDue(message{1}.u64(wholeMs(max(0, delay)))) }
}

// IdempotencyKey makes the call safe to repeat, also by another process: within the log's window it stores nothing
// more. The same key with another record is IdempotencyKeyReused.
func IdempotencyKey(key string) AppendOption {
	return func(o *appendOptions) error {
		if len(key) == 0 || len(key) > 256 {
			return permanent(InvalidArgument, "an idempotency key has 1 to 256 bytes, not %d", len(key))
		}
		o.key = []byte(key)
		return nil
	}
}

// Append stores one record, once, whatever breaks meanwhile.
func (c *Client) Append(ctx context.Context, log string, record Record, options ...AppendOption) (Receipt, error) {
	var o appendOptions
	for _, option := range options {
		if err := option(&o); err != nil {
			return Receipt{}, err
		}
	}
	body, err := record.encode()
	switch {
	case err != nil:
		return Receipt{}, err
	case o.due != nil:
		return c.schedule(ctx, log, body, o)
	case o.key != nil:
		return c.appendOnce(ctx, log, body, o.key)
	}
	offset, err := c.poolOf(log).send(ctx, c, log, body)
	return Receipt{Offset: offset}, err
}

// CancelScheduled returns true if the record will never enter its log, and false if it is not pending, as when it
// has entered.
func (c *Client) CancelScheduled(ctx context.Context, log string, id uint64) (bool, error) {
	const notYours = 2
	var outcome uint8
	payload := message{}.text(log).u8(0).u16(1).u64(id).sized(nil)
	r := &request{op: opCancelScheduled, payload: payload, needs: featureSchedules}
	r.parse = func(answer *reader) { _, outcome = answer.u64(), answer.outcome() }
	switch err := c.call(ctx, r); {
	case err != nil:
		return false, err
	case outcome == notYours:
		return false, permanent(Forbidden, "another identity has scheduled this record")
	case outcome != outcomeOK && r.wasInDoubt:
		return false, inDoubt(permanent(ConnectionLost, "it is not pending, and may have been canceled by this call"))
	}
	return outcome == outcomeOK, nil
}

func (c *Client) schedule(ctx context.Context, log string, body message, o appendOptions) (receipt Receipt, err error) {
	const tlvKey = 6
	key := o.key
	if key == nil {
		key = make([]byte, 16) // one of our own makes it safe to send again
		if _, err := rand.Read(key); err != nil {
			return Receipt{}, err
		}
	}
	ext := critical(tlvKey, message{}.bytes(key))
	payload := message{}.text(log).raw(o.due).sized(ext).raw(encodeBatch(body, 1, sequence{}))
	parse := func(r *reader) {
		flags, id, _, due, _, _ := r.u8(), r.u64(), r.u32(), r.u64(), r.take(16), r.end()
		receipt = Receipt{ScheduledID: id, Due: time.UnixMilli(int64(due)), Duplicate: flags&1 != 0 && o.key != nil}
	}
	err = c.call(ctx, &request{op: opSchedule, payload: payload, parse: parse, needs: featureSchedules})
	return receipt, err
}

func (c *Client) appendOnce(ctx context.Context, log string, body message, key []byte) (receipt Receipt, err error) {
	payload := message{}.text(log).bytes(key).u64(none).u64(noFence).sized(nil).raw(encodeBatch(body, 1, sequence{}))
	parse := func(r *reader) { receipt = readReceipt(r) }
	err = c.call(ctx, &request{op: opAppendOnce, payload: payload, parse: parse, needs: featureKeys})
	return receipt, err
}

func readReceipt(r *reader) Receipt {
	offset := r.u64()
	r.take(26) // next_offset, append_time, term, durability, copies
	flags, _, _ := r.u8(), r.u8(), r.end()
	return Receipt{Offset: offset, Duplicate: flags&1 != 0}
}

// Appends of one client to one log at a time.
const producersMax = 32

// A producerPool has the producers of Append: one for each goroutine that appends at the moment.
type producerPool struct {
	permits chan struct{}
	idle    chan *Producer
}

func (c *Client) poolOf(log string) *producerPool {
	pool, ok := c.pools.Load(log)
	if !ok {
		made := &producerPool{make(chan struct{}, producersMax), make(chan *Producer, producersMax)}
		pool, _ = c.pools.LoadOrStore(log, made)
	}
	return pool.(*producerPool)
}

func (p *producerPool) send(ctx context.Context, c *Client, log string, body message) (uint64, error) {
	timer := time.NewTimer(c.patience())
	defer timer.Stop()
	select {
	case p.permits <- struct{}{}:
		defer func() { <-p.permits }()
	case <-timer.C:
		return 0, temporary(TimedOut, "earlier appends to this log are still waiting for the server")
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	select {
	case idle := <-p.idle:
		// The caller names a log, and means the one that has this name now.
		if offset, err := p.sendBy(ctx, idle, body); !errors.Is(err, LogChanged) || errors.Is(err, ErrOutcomeUnknown) {
			return offset, err
		}
	default:
	}
	made, err := c.NewProducerContext(ctx, log, "")
	if err != nil {
		return 0, err
	}
	return p.sendBy(ctx, made, body)
}

func (p *producerPool) sendBy(ctx context.Context, producer *Producer, body message) (uint64, error) {
	offset, err := producer.send(ctx, body, 1)
	if err == nil {
		p.idle <- producer
	}
	return offset, err
}
