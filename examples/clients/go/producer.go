package sidelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
)

const noFence = 0

// A Producer appends to a log in order. Its batches have numbers, so that one which is sent again is stored once.
// Goroutines that share one take turns.
type Producer struct {
	client    *Client
	log, name string
	isPooled  bool // it belongs to Client.Append

	turn     chan struct{} // a lock for the rest, which a context can stop waiting for
	sameLog  message
	next     sequence
	maxBatch int
	failure  error // of a batch whose outcome is unknown
}

// NewProducerContext shuts out whoever has used this name for this log before. An empty name means a new one.
func (c *Client) NewProducerContext(ctx context.Context, log, name string) (*Producer, error) {
	return (&Producer{client: c, log: log, name: name}).start(ctx)
}

func (p *Producer) start(ctx context.Context) (*Producer, error) {
	p.name = cmp.Or(p.name, fmt.Sprintf("go-%016x%016x", rand.Uint64(), rand.Uint64()))
	p.turn = make(chan struct{}, 1)
	if err := p.begin(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

// AppendContext stores records in order, in as few batches as the server takes. When it returns nil, all are on disk.
// A *PartialError says that some of the first are. After ErrOutcomeUnknown the producer is of no more use.
func (p *Producer) AppendContext(ctx context.Context, records ...Record) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	stored, err := p.sendAll(ctx, records)
	if err != nil && stored > 0 {
		return &PartialError{stored, err}
	}
	return unrepeatable(err)
}

func (p *Producer) sendAll(ctx context.Context, records []Record) (stored int, err error) {
	body := borrowBody()
	defer bodies.Put(body)
	count := 0
	for _, record := range records {
		start := len(*body)
		if *body, err = record.appendTo(*body); err != nil {
			return stored, err
		}
		if count > 0 && (batchHead+len(*body) > p.maxBatch || count == math.MaxUint16) {
			if _, err := p.send(ctx, (*body)[:start], count); err != nil {
				return stored, err
			}
			stored, count, *body = stored+count, 0, append((*body)[:0], (*body)[start:]...)
		}
		count++
	}
	if count > 0 {
		if _, err := p.send(ctx, *body, count); err != nil {
			return stored, err
		}
	}
	return len(records), nil
}

func (p *Producer) begin(ctx context.Context) error {
	r := &request{op: opInitProducer, payload: message{}.text(p.log).text(p.name).sized(p.sameLog)}
	r.acceptsNewCluster = p.isPooled
	var next sequence
	var ext map[uint16][]byte
	r.parse = func(answer *reader) {
		next.producer, next.epoch, next.seq, _, ext = answer.u64(), answer.u16(), answer.u64(), answer.u16(), answer.end()
	}
	if err := p.client.call(ctx, r); err != nil {
		return certainError{err}
	}
	p.next, p.sameLog, p.maxBatch = next, sameLog(ext, p.sameLog), r.connection.maxBatch
	return nil
}

// send stores one batch, and returns the offset of its first record.
func (p *Producer) send(ctx context.Context, body message, count int) (uint64, error) {
	if p.failure != nil {
		return 0, permanent(ProducerFailed, "an earlier batch of this producer has failed: %v", p.failure)
	}
	offset, wasInDoubt, err := p.produce(ctx, body, count)
	// A log remembers only its latest producers. If this was the first sending, it has stored nothing.
	if errors.Is(err, UnknownProducer) && !wasInDoubt {
		if err = p.begin(ctx); err == nil {
			offset, _, err = p.produce(ctx, body, count)
		}
	}
	if errors.Is(err, ErrOutcomeUnknown) {
		p.failure = err
	}
	return offset, err
}

func (p *Producer) produce(ctx context.Context, body message, count int) (offset uint64, wasInDoubt bool, err error) {
	const fixedSize = 26 // of the fields before the batch
	head := make(message, 0, fixedSize+len(p.log)+len(p.sameLog)+batchHead)
	head = head.text(p.log).u16(0).u32(uint32(wholeMs(commitTimeout))).u64(none).u64(noFence).sized(p.sameLog)
	r := &request{op: opProduce, payload: head.batchHeader(body, count, p.next), body: body}
	r.acceptsNewCluster = p.isPooled
	r.parse = func(answer *reader) {
		receipt, _ := readReceipt(answer)
		offset = receipt.Offset
	}
	if err = p.client.call(ctx, r); err == nil {
		p.client.noteReturned(p.log, p.sameLog, kindOffset, offset, count)
		p.next.seq++
		p.maxBatch = r.connection.maxBatch
	}
	return offset, r.wasInDoubt, err
}
