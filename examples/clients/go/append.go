package sidelog

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"
)

// A Receipt tells what became of an append.
type Receipt struct {
	Offset      uint64    // NoOffset if the record is scheduled
	ScheduledID uint64    // identifies a scheduled record; see DescribeScheduled
	Due         time.Time // zero unless it is scheduled
	Duplicate   bool      // its idempotency key was known, and this is the first answer
	Canceled    bool      // it duplicates a scheduled record that was canceled, so nothing is scheduled
	Replaced    bool      // Replace has canceled a pending record
}

// An AppendOption is At, After, IdempotencyKey or Replace.
type AppendOption func(*appendOptions) error

type appendOptions struct {
	due         message // flags and time, as SCHEDULE has them
	key         []byte
	replaces    bool
	fingerprint message // an optional field, or nil for the server's default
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
// more. The same key with another record is IdempotencyKeyReused. Trace headers such as traceparent may differ.
func IdempotencyKey(key string) AppendOption {
	return func(o *appendOptions) error {
		if len(key) == 0 || len(key) > 256 {
			return permanent(InvalidArgument, "an idempotency key has 1 to 256 bytes, not %d", len(key))
		}
		o.key = []byte(key)
		return nil
	}
}

// Replace atomically cancels the pending record that has the same IdempotencyKey, if there is one. It also needs
// At or After. The error is WrongState if that record has already been appended.
func Replace() AppendOption {
	return func(o *appendOptions) error {
		o.replaces = true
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
	if o.replaces && (o.key == nil || o.due == nil) {
		return Receipt{}, permanent(InvalidArgument, "Replace needs an IdempotencyKey, and At or After")
	}
	body := borrowBody()
	defer bodies.Put(body)
	var err error
	if *body, err = record.appendTo(*body); err != nil {
		return Receipt{}, err
	}
	o.fingerprint = fingerprintField(record, o)
	pool := c.poolOf(log)
	for {
		pin, err := pool.pinFor(ctx, o)
		if err != nil {
			return Receipt{}, err
		}
		receipt, err := pool.appendTo(ctx, pin, *body, o)
		if pin == nil || !errors.Is(err, LogChanged) || errors.Is(err, ErrOutcomeUnknown) {
			if o.key == nil {
				err = unrepeatable(err)
			}
			return receipt, err
		}
		// The server stored nothing, and the caller means whichever log has this name now.
		pool.retire(pin)
	}
}

func (p *producerPool) appendTo(ctx context.Context, pin, body message, o appendOptions) (Receipt, error) {
	switch {
	case o.due != nil:
		return p.schedule(ctx, pin, body, o)
	case o.key != nil:
		return p.appendOnce(ctx, pin, body, o)
	}
	offset, err := p.send(ctx, pin, body)
	return Receipt{Offset: offset}, err
}

func (p *producerPool) schedule(ctx context.Context, pin, body message, o appendOptions) (receipt Receipt, err error) {
	const tlvKey, tlvAcceptsCanceled = 6, 9
	const flagReplace = 2
	const flagDuplicate, flagCanceled, flagReplaced = 1, 2, 4 // in the response
	key := o.key
	if key == nil {
		key = make([]byte, 16) // one of our own makes it safe to send again
		rand.Read(key)
	}
	ext := message{}.raw(pin).raw(critical(tlvKey, message{}.bytes(key))).raw(o.fingerprint)
	if o.key != nil {
		ext = ext.u16(tlvAcceptsCanceled).sized([]byte{1})
	}
	r := &request{op: opSchedule, needs: featureSchedules, acceptsNewCluster: true, isUnsafeToRepeat: pin == nil}
	r.hasCallerKey = o.key != nil
	due := message{}.raw(o.due)
	if o.replaces { // a resent request could undo a later replacement
		due[0], r.needs, r.isUnsafeToRepeat = due[0]|flagReplace, r.needs|featureScheduleIDs, true
	}
	r.payload, r.body = message{}.text(p.log).raw(due).sized(ext).batchHeader(body, 1, sequence{}), body
	var uid []byte
	r.parse = func(answer *reader) {
		flags, id, _, dueMs := answer.u8(), answer.u64(), answer.u32(), answer.u64()
		uid, _ = answer.take(16), answer.end()
		receipt = Receipt{
			Offset:      NoOffset,
			ScheduledID: id,
			Due:         time.UnixMilli(int64(dueMs)),
			Duplicate:   flags&flagDuplicate != 0 && o.key != nil,
			Canceled:    flags&flagCanceled != 0,
			Replaced:    flags&flagReplaced != 0,
		}
	}
	if err = p.client.call(ctx, r); err == nil {
		pin = critical(tlvLogUID, uid)
		p.learn(pin)
		p.client.noteReturned(p.log, pin, kindID, receipt.ScheduledID, 1)
	}
	return receipt, err
}

func (p *producerPool) appendOnce(ctx context.Context, pin, body message, o appendOptions) (receipt Receipt, err error) {
	r := &request{op: opAppendOnce, needs: featureIdempotency, acceptsNewCluster: true, isUnsafeToRepeat: pin == nil}
	r.hasCallerKey, r.body = true, body
	r.payload = message{}.text(p.log).bytes(o.key).u64(none).u64(noFence).
		sized(append(slices.Clip(pin), o.fingerprint...)).batchHeader(body, 1, sequence{})
	var ext map[uint16][]byte
	r.parse = func(answer *reader) { receipt, ext = readReceipt(answer) }
	if err = p.client.call(ctx, r); err == nil {
		pin = sameLog(ext, pin)
		p.learn(pin)
		p.client.noteReturned(p.log, pin, kindOffset, receipt.Offset, 1)
	}
	return receipt, err
}

func readReceipt(r *reader) (Receipt, map[uint16][]byte) {
	offset := r.u64()
	r.take(26) // next_offset, append_time, term, durability, copies
	flags, _, ext := r.u8(), r.u8(), r.end()
	return Receipt{Offset: offset, Duplicate: flags&1 != 0}, ext
}
