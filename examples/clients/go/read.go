package sidelog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"time"
)

// Earliest makes a read begin with the first record that is left.
const Earliest uint64 = math.MaxUint64

const fromOffset, fromEarliest, fromEnd, fromTime = 0, 1, 2, 3

// A ReadOption is Follow, OnDamage, InLog or TrackTerm.
type ReadOption func(*reading)

// Follow makes a read wait for new records at the end, and for a server that is unreachable, until its context ends.
func Follow() ReadOption { return func(r *reading) { r.follows = true } }

// OnDamage is told of each batch that cannot be read. If it returns nil, the read goes on after that batch.
// Without it the read ends with that error, CorruptBatch or UnsupportedCompression.
func OnDamage(report func(error) error) ReadOption { return func(r *reading) { r.onDamage = report } }

// InLog makes Client.Read fail with LogChanged unless the log has this LogStatus.UID. Use it with an offset that is
// stored outside the log, because a recreated or restored log reuses offsets.
func InLog(uid string) ReadOption {
	return func(r *reading) {
		const uidSize = 16
		decoded, err := hex.DecodeString(uid)
		if err != nil || len(decoded) != uidSize {
			r.optionErr = permanent(InvalidArgument, "a log's UID must have 32 hexadecimal digits, not %q", uid)
			return
		}
		r.sameLog = critical(tlvLogUID, decoded)
	}
}

// TrackTerm detects a rollback of a log without fsync. Client.Read sets *term to the term of each record before it
// delivers the record. Store it with the offset. A read that starts with *term other than 0 fails with LogChanged
// unless the record before its start still has that term.
func TrackTerm(term *uint64) ReadOption {
	return func(r *reading) { r.term, r.trackedTerm = valueOr(term, 0), term }
}

// Read calls each for the records from an offset on, or from Earliest, up to the end or the first error.
// The error is LogChanged if the log is replaced, or if a rollback has removed records that were read. That includes
// the records of the previous call, if from continues where it stopped.
func (c *Client) Read(ctx context.Context, log string, from uint64, each func(Record) error, with ...ReadOption) error {
	r, err := newReading(c, log, with)
	if err != nil {
		return err
	}
	if r.next = from; from == Earliest {
		r.term = 0
	} else if err := checkOffset(from); err != nil {
		return err
	} else {
		r.cluster = c.clusterOfOffsets(log)
	}
	stored, _ := c.lastBatches.Load(log)
	last, _ := stored.(lastBatch)
	if last.termBefore(from) != 0 && (r.sameLog == nil || bytes.Equal(r.sameLog, last.pin)) {
		r.term, r.sameLog = cmp.Or(r.term, last.term), last.pin
	}
	r.onRead = func(records termRange) { c.lastBatches.Store(log, lastBatch{records, r.sameLog}) }
	err = r.run(ctx, each)
	if errors.Is(err, LogChanged) { // The caller knows now, and may read at any offset.
		c.lastBatches.Delete(log)
	}
	return err
}

// clusterOfOffsets returns the cluster that the caller's offsets are assumed to come from. An append that has
// moved to a new cluster does not change it.
func (c *Client) clusterOfOffsets(log string) clusterID {
	if cluster, ok := c.readClusters.Load(log); ok {
		return cluster.(clusterID)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.firstCluster
}

type reading struct {
	client       *Client
	log          string
	next         uint64
	sameLog      message
	cluster      clusterID
	follows      bool
	onDamage     func(error) error
	term         uint64          // of the record before next
	onRead       func(termRange) // nil for a read that only identifies the log
	hasResponse  bool
	canRollBack  bool
	logStart     uint64 // from the latest response
	committedEnd uint64 // from the latest response
	early        *earlyRead
	trackedTerm  *uint64
	optionErr    error
}

func newReading(client *Client, log string, options []ReadOption) (*reading, error) {
	r := &reading{client: client, log: log}
	for _, option := range options {
		option(r)
	}
	return r, r.optionErr
}

// patience returns the patience of the read's requests. A follower waits for the server without a limit.
func (r *reading) patience() time.Duration {
	if r.follows {
		return math.MaxInt64
	}
	return 0
}

func (r *reading) note(records termRange) {
	r.term = records.term
	if r.onRead != nil {
		r.onRead(records)
	}
}

func (r *reading) run(ctx context.Context, each func(Record) error) error {
	readingAhead, stop := context.WithCancel(ctx)
	defer r.finishEarlyRead()
	defer stop()
	// Many readers stop within their first page.
	for isFirst := true; ; isFirst = false {
		origin, offset := uint8(fromOffset), r.next
		if r.next == Earliest {
			origin, offset = fromEarliest, 0
		}
		batches, err := r.fetch(ctx, origin, offset)
		if err != nil || len(batches.rest) == 0 && !r.follows {
			return err
		}
		if !isFirst {
			r.readAhead(readingAhead, batches.rest)
		}
		for len(batches.rest) > 0 {
			if err := r.deliver(ctx, batches, each); err != nil {
				return err
			}
		}
	}
}

func (r *reading) fetchRequest(origin uint8, offset, prevTerm uint64) *request {
	q := &request{op: opFetch, cluster: r.cluster, patience: r.patience()}
	q.acceptsNewCluster = r.client.isForgotten(r.log)
	// A long wait needs the log's identity and term, or a retry could miss a replacement or a rollback.
	if r.follows && r.hasResponse {
		q.wait = longPoll
	}
	q.payload = fetchPayload(r.log, origin, offset, q.wait, withPrevTerm(r.sameLog, prevTerm))
	return q
}

// fetch returns batches, and notes the offset to begin with and which log it is.
func (r *reading) fetch(ctx context.Context, origin uint8, offset uint64) (*reader, error) {
	q, batches := r.fetchRequest(origin, offset, r.term), &reader{}
	q.parse = func(answer *reader) {
		r.next, r.logStart, r.committedEnd = answer.u64(), answer.u64(), answer.u64()
		ext := answer.ext()
		r.sameLog, r.hasResponse = sameLog(ext, r.sameLog), true
		var term uint64
		if term, r.canRollBack = reportedTerm(ext); term != 0 && r.term == 0 {
			r.note(termRange{r.next - 1, r.next, term})
		}
		batches.rest = answer.rest
		r.client.readClusters.Store(r.log, q.cluster)
		r.client.remember(r.log, r.sameLog)
	}
	return batches, r.send(ctx, q)
}

func fetchPayload(log string, origin uint8, offset uint64, wait time.Duration, pin message) message {
	const linearizable = 1 // answer with all that was acknowledged before, whichever node it is
	const minBytes, maxBytes = 1, 1 << 20
	return message{}.text(log).u8(origin).u8(linearizable).u64(offset).text("").
		u32(minBytes).u32(maxBytes).ms(wait).sized(pin)
}

// deliver hands out the next batch.
func (r *reading) deliver(ctx context.Context, batches *reader, each func(Record) error) error {
	batch := batches.rest
	records, next, err := readBatch(batches)
	if next != 0 {
		r.note(rangeOfBatch(batch))
	}
	if err != nil {
		err = fmt.Errorf("the batch of offset %d: %w", r.next, err)
		if r.onDamage == nil || next <= r.next {
			return err
		}
		r.next = next
		return r.onDamage(err)
	}
	for _, record := range records {
		if record.Offset < r.next {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if r.trackedTerm != nil {
			*r.trackedTerm = r.term
		}
		if err := each(record); err != nil {
			return err
		}
		r.next = record.Offset + 1
	}
	return nil
}
