package sidelog

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// A connection can have 256 waiting requests. The other half remains available for claims and reads.
	longPollsMax  = 128
	shortPollsMax = 32
	statusWaitMax = 5 * time.Second // the server holds one JOB_STATUS request for at most this long
)

// A waitLimiter bounds the requests of all WaitForJob calls of one client. Close discards it.
type waitLimiter struct {
	longPolls, shortPolls chan struct{} // semaphores
	closed                chan struct{}
	waiters               atomic.Int64
}

func (c *Client) waitLimiter() *waitLimiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waits == nil {
		c.waits = &waitLimiter{
			longPolls:  make(chan struct{}, longPollsMax),
			shortPolls: make(chan struct{}, shortPollsMax),
			closed:     make(chan struct{}),
		}
	}
	return c.waits
}

// WaitForJob returns the status of a job once it has an Outcome, or the context's error if that ends first.
// Any number of goroutines can wait. The server notifies 128 of them immediately, and the others poll.
func (c *Client) WaitForJob(ctx context.Context, log, group string, offset uint64) (JobStatus, error) {
	if err := checkOffset(offset); err != nil {
		return JobStatus{}, err
	}
	limiter, began := c.waitLimiter(), time.Now()
	pin, err := c.resolveIdentity(ctx, log)
	if err != nil {
		return JobStatus{}, err
	}
	if known := c.identityFor(log, kindOffset, offset); known != nil {
		pin = known
	}
	limiter.waiters.Add(1)
	defer limiter.waiters.Add(-1)
	longPolls, pause := limiter.longPolls, time.Duration(0)
	for {
		semaphore, err := limiter.acquire(ctx, longPolls, pause)
		if err != nil {
			return JobStatus{}, err
		}
		var wait time.Duration
		if semaphore == limiter.longPolls {
			wait = statusWaitMax
		}
		status, err := c.jobStatus(ctx, jobRef{log, group, offset, pin}, wait)
		<-semaphore
		longPolls, pause = limiter.longPolls, limiter.pauseAfter(time.Since(began))
		if errors.Is(err, tooManyInflight) {
			longPolls = nil // Reads and claims have used up the connection's limit, so the next poll is short.
		} else if err != nil || status.Outcome != "" {
			return status, err
		}
	}
}

// pauseAfter grows with the number of waiters, so that long waits cost about 2,000 polls per second at most.
func (l *waitLimiter) pauseAfter(waited time.Duration) time.Duration {
	longest := max(time.Second, time.Duration(l.waiters.Load())*time.Millisecond/2)
	return min(max(waited/2, 25*time.Millisecond), longest)
}

// acquire takes a permit, and returns the semaphore that it came from. It accepts a permit of longPolls at any
// time, and a permit for a short poll only after the pause.
func (l *waitLimiter) acquire(ctx context.Context, longPolls chan struct{}, pause time.Duration) (chan struct{}, error) {
	select {
	case longPolls <- struct{}{}:
		return longPolls, l.err()
	default:
	}
	pauseEnded := time.After(pause)
	var shortPolls chan struct{}
	for {
		select {
		case longPolls <- struct{}{}:
			return longPolls, l.err()
		case shortPolls <- struct{}{}:
			return shortPolls, l.err()
		case <-pauseEnded:
			shortPolls = l.shortPolls
		case <-l.closed:
			return nil, errClosed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (l *waitLimiter) err() error {
	select {
	case <-l.closed:
		return errClosed
	default:
		return nil
	}
}
