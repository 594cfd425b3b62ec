package sidelog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"
)

// Earliest makes a read begin with the first record that is left.
const Earliest uint64 = math.MaxUint64

const fromOffset, fromEarliest, fromEnd, fromTime = 0, 1, 2, 3

// A ReadOption is Follow or OnDamage.
type ReadOption func(*reading)

// Follow makes a read wait for new records at the end, and for a server that is unreachable, until its context ends.
func Follow() ReadOption { return func(r *reading) { r.follows = true } }

// OnDamage is told of each batch that cannot be read. If it returns nil, the read goes on after that batch.
// Without it the read ends with that error, CorruptBatch or UnsupportedCompression.
func OnDamage(report func(error) error) ReadOption { return func(r *reading) { r.onDamage = report } }

// Consume is Read without a context.
//
// Deprecated: Use Client.Read.
func (c *Client) Consume(log string, from uint64, each func(Record) error) error {
	return c.Read(context.Background(), log, from, each)
}

// Read calls each for the records from an offset on, or from Earliest, up to the end or the first error.
// The error is LogChanged if the log is replaced, or if a rollback has removed records that were read. That includes
// the records of the previous call, if from continues where it stopped.
func (c *Client) Read(ctx context.Context, log string, from uint64, each func(Record) error, with ...ReadOption) error {
	if err := checkOffset(from); err != nil {
		return err
	}
	r := &reading{client: c, log: log, next: from}
	if from != Earliest {
		r.cluster = c.clusterOfOffsets(log)
	}
	if stored, ok := c.lastBatches.Load(log); ok && stored.(lastBatch).termBefore(from) != 0 {
		r.term, r.sameLog = stored.(lastBatch).term, stored.(lastBatch).pin
	}
	r.onRead = func(records termRange) { c.lastBatches.Store(log, lastBatch{records, r.sameLog}) }
	err := r.run(ctx, each, with)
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
	client      *Client
	log         string
	next        uint64
	sameLog     message
	cluster     clusterID
	follows     bool
	onDamage    func(error) error
	term        uint64          // of the record before next
	onRead      func(termRange) // nil for a read that only identifies the log
	hasResponse bool
	canRollBack bool
}

func (r *reading) note(records termRange) {
	r.term = records.term
	if r.onRead != nil {
		r.onRead(records)
	}
}

func (r *reading) run(ctx context.Context, each func(Record) error, options []ReadOption) error {
	for _, option := range options {
		option(r)
	}
	for {
		origin, offset := uint8(fromOffset), r.next
		if r.next == Earliest {
			origin, offset = fromEarliest, 0
		}
		batches, err := r.fetch(ctx, origin, offset)
		if err != nil || len(batches.rest) == 0 && !r.follows {
			return err
		}
		for len(batches.rest) > 0 {
			if err := r.deliver(ctx, batches, each); err != nil {
				return err
			}
		}
	}
}

// fetch returns batches, and notes the offset to begin with and which log it is.
func (r *reading) fetch(ctx context.Context, origin uint8, offset uint64) (*reader, error) {
	q, batches := &request{op: opFetch, cluster: r.cluster}, &reader{}
	q.acceptsNewCluster = r.client.isForgotten(r.log)
	if r.follows {
		q.patience = math.MaxInt64
	}
	// A long wait needs the log's identity and term, or a retry could miss a replacement or a rollback.
	if r.follows && r.hasResponse {
		q.wait = longPoll
	}
	q.payload = fetchPayload(r.log, origin, offset, q.wait, withPrevTerm(r.sameLog, r.term))
	q.parse = func(answer *reader) {
		r.next = answer.u64()
		answer.take(16) // log_start, committed_end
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
	return batches, r.client.call(ctx, q)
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
		if err := each(record); err != nil {
			return err
		}
		r.next = record.Offset + 1
	}
	return nil
}

// A Position is a reader's next offset, stored in the log under a name. Its methods are safe for many goroutines.
type Position struct {
	Offset uint64 // Earliest until one is stored; Store changes it

	client      *Client
	log, name   string
	canRollBack bool // a server that reports this also accepts a term with a position
	sameLog     message
	mu          sync.Mutex
	termsMu     sync.Mutex // separate from mu, so that a read does not wait for a slow Store
	terms       termRange  // of the records that Read has read
}

// OpenPosition is OpenPositionContext without a context.
//
// Deprecated: Use OpenPositionContext.
func (c *Client) OpenPosition(log, name string) (*Position, error) {
	return c.OpenPositionContext(context.Background(), log, name)
}

// OpenPositionContext reads the position of this name.
func (c *Client) OpenPositionContext(ctx context.Context, log, name string) (*Position, error) {
	// An empty read at the end tells which log this is. An offset means nothing in another one.
	probe := &reading{client: c, log: log}
	_, err := probe.fetch(ctx, fromEnd, 0)
	if err != nil {
		return nil, err
	}
	p := &Position{client: c, log: log, name: name, sameLog: probe.sameLog, canRollBack: probe.canRollBack}
	if p.Offset, err = p.stored(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

// Consume is Read without a context.
//
// Deprecated: Use Position.Read.
func (p *Position) Consume(each func(Record) error) error { return p.Read(context.Background(), each) }

// Read calls each for the records from here up to the end or the first error. It stores nothing.
func (p *Position) Read(ctx context.Context, each func(Record) error, with ...ReadOption) error {
	p.mu.Lock()
	r := &reading{client: p.client, log: p.log, next: p.Offset, sameLog: p.sameLog, term: p.termBefore(p.Offset)}
	p.mu.Unlock()
	r.onRead = func(records termRange) {
		p.termsMu.Lock()
		defer p.termsMu.Unlock()
		p.terms = p.terms.followedBy(records)
	}
	return r.run(ctx, each, with)
}

func (p *Position) termBefore(offset uint64) uint64 {
	p.termsMu.Lock()
	defer p.termsMu.Unlock()
	return p.terms.termBefore(offset)
}

// Store is StoreContext without a context.
//
// Deprecated: Use Position.StoreContext.
func (p *Position) Store(offset uint64) error { return p.StoreContext(context.Background(), offset) }

// StoreContext is called after the work is done, with the last record's offset + 1.
// It fails with PositionMismatch if another reader has moved the position, and with LogChanged if a rollback has
// removed the record that Read delivered before that offset.
func (p *Position) StoreContext(ctx context.Context, offset uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	expected := p.Offset
	if expected == Earliest {
		expected = 0 // what a position that does not exist is compared as
	}
	ext := p.sameLog
	if p.canRollBack {
		ext = withPrevTerm(ext, p.termBefore(offset))
	}
	payload := message{}.text(p.log).text(p.name).u64(offset).u64(expected).sized(ext)
	err := p.client.call(ctx, &request{op: opPutPosition, payload: payload, parse: func(r *reader) { r.u64(); r.end() }})
	if errors.Is(err, PositionMismatch) {
		// After a lost answer, the repeated request finds its own change.
		if present, readErr := p.stored(ctx); readErr != nil || present == offset {
			err = readErr
		}
	}
	if err == nil {
		p.Offset = offset
	}
	return err
}

func (p *Position) stored(ctx context.Context) (offset uint64, err error) {
	payload := message{}.text(p.log).text(p.name).sized(p.sameLog)
	parse := func(r *reader) { offset, _ = r.u64(), r.end() }
	err = p.client.call(ctx, &request{op: opGetPosition, payload: payload, parse: parse})
	if errors.Is(err, PositionNotFound) {
		return Earliest, nil
	}
	return offset, err
}
