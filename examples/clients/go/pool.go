package sidelog

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"
)

// producersMax limits the concurrent appends of one client to one log.
const producersMax = 64

// A producerPool is the state of Client.Append for one log name: a producer for each concurrent call, and the
// identity of the log. Requests carry that identity, so a retry cannot be stored in a replacement log.
type producerPool struct {
	client  *Client
	log     string
	permits chan struct{}
	idle    chan *Producer

	mu               sync.Mutex
	current, retired message // log_uid fields; current is nil until a response provides it
}

func (c *Client) poolOf(log string) *producerPool {
	pool, ok := c.pools.Load(log)
	if !ok {
		permits, idle := make(chan struct{}, producersMax), make(chan *Producer, producersMax)
		pool, _ = c.pools.LoadOrStore(log, &producerPool{client: c, log: log, permits: permits, idle: idle})
	}
	return pool.(*producerPool)
}

func (p *producerPool) pin() message {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current
}

// pinFor looks up the log's identity before the first append that needs no producer, whose registration would
// provide it. The result is nil if the server does not describe the log; the append then reports why.
func (p *producerPool) pinFor(ctx context.Context, o appendOptions) (message, error) {
	if pin := p.pin(); pin != nil || o.due == nil && o.key == nil {
		return pin, nil
	}
	r := &request{op: opDescribeLog, payload: message{}.text(p.log).sized(nil), acceptsNewCluster: true}
	var uid []byte
	r.parse = func(answer *reader) { _, uid = answer.sized(), answer.take(16) }
	if err := p.client.call(ctx, r); err == nil {
		p.learn(critical(tlvLogUID, uid))
	} else if !errors.Is(err, LogNotFound) && !errors.Is(err, Forbidden) {
		return nil, certainError{err}
	}
	return p.pin(), nil
}

// learn records the log's identity. It ignores a late response from the previous log.
func (p *producerPool) learn(pin message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == nil && !bytes.Equal(pin, p.retired) {
		p.current = pin
	}
}

// retire forgets a log that was replaced. Of several concurrent callers, only the first notifies the application.
func (p *producerPool) retire(pin message) {
	p.mu.Lock()
	isFirst := bytes.Equal(p.current, pin)
	if isFirst {
		p.current, p.retired = nil, pin
	}
	p.mu.Unlock()
	if isFirst && p.client.OnLogReplaced != nil {
		p.client.OnLogReplaced(p.log)
	} else if isFirst {
		slog.Warn("sidelog: the log was replaced; appends continue in the new log", "log", p.log)
	}
}

// acquire takes a permit. It starts a timer only if it has to wait.
func (p *producerPool) acquire(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case p.permits <- struct{}{}:
		return nil
	default:
	}
	select {
	case p.permits <- struct{}{}:
		return nil
	case <-time.After(p.client.patience()):
		return temporary(TimedOut, "earlier appends to this log are still waiting for the server")
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *producerPool) send(ctx context.Context, pin, body message) (uint64, error) {
	if err := p.acquire(ctx); err != nil {
		return 0, err
	}
	defer func() { <-p.permits }()
	producer, err := p.producerFor(ctx, pin)
	if err != nil {
		return 0, err
	}
	p.learn(producer.sameLog)
	offset, err := producer.send(ctx, body, 1)
	if err == nil {
		p.idle <- producer
	}
	return offset, err
}

// producerFor returns an idle or new producer, and drops the idle producers of other logs.
func (p *producerPool) producerFor(ctx context.Context, pin message) (*Producer, error) {
	for {
		select {
		case producer := <-p.idle:
			if bytes.Equal(producer.sameLog, pin) {
				return producer, nil
			}
		default:
			return (&Producer{client: p.client, log: p.log, sameLog: pin, isPooled: true}).start(ctx)
		}
	}
}
