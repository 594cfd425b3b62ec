package sidelog

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// A Position is a reader's next offset, stored in the log under a name. Its methods are safe for many goroutines.
type Position struct {
	// Offset is the next offset to read. For a position that is not stored yet, it is the start of the log.
	// Read and StoreContext change it.
	Offset uint64

	client      *Client
	log, name   string
	canRollBack bool // a server that reports this also accepts a term with a position
	sameLog     message
	mu          sync.Mutex
	isStored    bool
	inDoubt     []uint64   // the offsets of the stores with an unknown outcome that may still replace Offset
	termsMu     sync.Mutex // separate from mu, so that a read does not wait for a slow store
	terms       termRange  // of the records that Read has read
}

// OpenPositionContext reads the position of this name. It stores nothing.
func (c *Client) OpenPositionContext(ctx context.Context, log, name string) (*Position, error) {
	// An empty read at the end tells which log this is. An offset means nothing in another one.
	probe := &reading{client: c, log: log}
	if _, err := probe.fetch(ctx, fromEnd, 0); err != nil {
		return nil, err
	}
	p := &Position{client: c, log: log, name: name, sameLog: probe.sameLog, canRollBack: probe.canRollBack}
	payload := message{}.text(log).text(name).sized(p.sameLog)
	parse := func(r *reader) { p.Offset, _ = r.u64(), r.end() }
	switch err := c.call(ctx, &request{op: opGetPosition, payload: payload, parse: parse}); {
	case err == nil:
		p.isStored = true
	case errors.Is(err, PositionNotFound):
		p.Offset = probe.logStart
	default:
		return nil, err
	}
	return p, nil
}

// IsStored reports whether the position existed when it was opened, or has been stored since.
func (p *Position) IsStored() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isStored
}

// Read calls each for the records from here up to the end or the first error. It does not advance the position.
// It first stores a new position at the start of the log, so that a drop-read log keeps records for this reader.
func (p *Position) Read(ctx context.Context, each func(Record) error, with ...ReadOption) error {
	r, err := newReading(p.client, p.log, with)
	if err != nil {
		return err
	}
	if r.sameLog != nil || r.trackedTerm != nil {
		return permanent(InvalidArgument, "a position knows its log and term, so it accepts neither InLog nor TrackTerm")
	}
	if r.next, err = p.start(ctx, r.follows); err != nil {
		return err
	}
	r.sameLog, r.term = p.sameLog, p.termBefore(r.next)
	r.onRead = func(records termRange) {
		p.termsMu.Lock()
		defer p.termsMu.Unlock()
		p.terms = p.terms.followedBy(records)
	}
	return r.run(ctx, each)
}

// start returns the offset at which a read begins, and stores it if the position is new.
func (p *Position) start(ctx context.Context, follows bool) (uint64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isStored {
		return p.Offset, nil
	}
	// The log can be trimmed before the position arrives, so its start is read again after each store.
	for {
		probe := &reading{client: p.client, log: p.log, sameLog: p.sameLog, follows: follows}
		if _, err := probe.fetch(ctx, fromEnd, 0); err != nil {
			return 0, err
		}
		if p.isStored && probe.logStart <= p.Offset {
			return p.Offset, nil
		}
		if err := p.store(ctx, probe.logStart, probe.patience()); err != nil {
			return 0, err
		}
	}
}

func (p *Position) termBefore(offset uint64) uint64 {
	p.termsMu.Lock()
	defer p.termsMu.Unlock()
	return p.terms.termBefore(offset)
}

// StoreContext is called after the work is done, with the last record's offset + 1.
// It fails with PositionMismatch if another reader has moved the position, even to the same offset, and with
// LogChanged if a rollback has removed the record that Read delivered before that offset.
// After an error with ErrOutcomeUnknown, the position remains usable.
func (p *Position) StoreContext(ctx context.Context, offset uint64) error {
	if err := checkOffset(offset); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.store(ctx, offset, 0)
}

func (p *Position) store(ctx context.Context, offset uint64, patience time.Duration) error {
	for {
		err := p.compareAndSet(ctx, offset, patience)
		if err == nil {
			p.moveTo(offset)
			return nil
		}
		if errors.Is(err, ErrOutcomeUnknown) && !slices.Contains(p.inDoubt, offset) {
			p.inDoubt = append(p.inDoubt, offset)
		}
		refusal, ok := errors.AsType[*ServerError](err)
		if !ok || !errors.Is(refusal, PositionMismatch) {
			return err
		}
		isOwn := slices.Contains(p.inDoubt, refusal.nextOffset)
		p.inDoubt = nil
		if !isOwn {
			return err
		}
		p.moveTo(refusal.nextOffset)
	}
}

// expected returns the offset that the server should have. It compares a missing position as 0.
func (p *Position) expected() uint64 {
	if p.isStored {
		return p.Offset
	}
	return 0
}

// moveTo records the server's offset. If that has changed, the server will refuse the stores that are in doubt.
func (p *Position) moveTo(offset uint64) {
	if offset != p.expected() {
		p.inDoubt = nil
	}
	p.Offset, p.isStored = offset, true
}

func (p *Position) compareAndSet(ctx context.Context, offset uint64, patience time.Duration) error {
	ext := p.sameLog
	if p.canRollBack {
		ext = withPrevTerm(ext, p.termBefore(offset))
	}
	r := &request{op: opPutPosition, patience: patience, parse: func(answer *reader) { answer.u64(); answer.end() }}
	r.payload = message{}.text(p.log).text(p.name).u64(offset).u64(p.expected()).sized(ext)
	return p.client.call(ctx, r)
}
