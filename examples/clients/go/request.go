package sidelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	commitTimeout = 5 * time.Second
	answerTimeout = commitTimeout + 10*time.Second
	resultTimeout = answerTimeout + 20*time.Second // the server can wait 20 s to store a result
	longPoll      = 20 * time.Second               // of a read at the end, and of a claim
)

// A request holds a payload and the rules for sending it again.
type request struct {
	op       uint8
	payload  message
	body     message // the records of an append, which follow payload
	parse    func(*reader)
	needs    uint64        // feature bits
	wait     time.Duration // for how long it asks the server to wait
	timeout  time.Duration // for each answer, beyond wait; 0 = answerTimeout
	patience time.Duration // for how long it is repeated; 0 = the client's
	// In place of payload, for a server with featureJobs.
	jobsPayload message
	// When the context ends, the answer may be on its way. It is then still awaited for a moment.
	needsAnswer bool
	// The request is not resent after an attempt with an unknown outcome.
	isUnsafeToRepeat bool
	// The request has the caller's idempotency key, so the caller may repeat it even if the client does not.
	hasCallerKey bool
	// The caller handles TOO_MANY_INFLIGHT itself.
	handlesWaitLimit bool
	// The request refers to no offset or ID, so it may go to a cluster that has replaced the known one.
	acceptsNewCluster bool
	cluster           clusterID // the only cluster that may receive the request; zero means any

	connection *connection // the one that it was sent on last
	wasInDoubt bool        // an earlier sending may have had its effect
}

// call sends a request until it is answered or refused permanently, or the context or the patience ends.
func (c *Client) call(ctx context.Context, r *request) error {
	began, closings, pause := time.Now(), c.closings.Load(), 25*time.Millisecond
	patience := cmp.Or(r.patience, c.patience())
	var failingSince time.Time
	for {
		var err error
		if c.closings.Load() != closings {
			err = errClosed
		} else if r.connection, err = c.connection(ctx); err == nil {
			err = r.sendOnce(ctx, r.connection, patience)
		}
		if err == nil {
			return nil
		}
		replaced, ok := errors.AsType[*newClusterError](err)
		if ok && r.acceptsNewCluster && !r.wasInDoubt && replaced.expected != (clusterID{}) {
			c.forgetCluster(replaced.expected)
			continue
		}
		if r.wasInDoubt {
			err = inDoubt(err)
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		wait := rand.N(pause)
		if refusal, ok := errors.AsType[*ServerError](err); ok {
			c.moveOnAfter(refusal, r.connection, time.Since(failingSince))
			wait = cmp.Or(refusal.RetryAfter, wait)
		}
		spent, wasThere := max(time.Since(failingSince), time.Since(began)-r.wait), c.present.Load() != nil
		if r.isUnsafeToRepeat && !r.hasCallerKey {
			err = unrepeatable(err)
		}
		if !IsRetriable(err) || !wasThere || spent+wait > patience {
			return err
		}
		if r.isUnsafeToRepeat && errors.Is(err, ErrOutcomeUnknown) {
			return err
		}
		if r.handlesWaitLimit && errors.Is(err, tooManyInflight) {
			return err
		}
		if !sleep(ctx, wait) {
			return fmt.Errorf("%w, after: %w", ctx.Err(), err)
		}
		r.wasInDoubt, pause = errors.Is(err, ErrOutcomeUnknown), min(2*pause, 2*time.Second)
	}
}

func (c *Client) patience() time.Duration { return cmp.Or(c.Patience, time.Minute) }

// moveOnAfter leaves a node that stops, names a better one, or cannot reach a leader.
func (c *Client) moveOnAfter(refusal *ServerError, used *connection, failingFor time.Duration) {
	const codeNotLeader, codeLeadershipLost = 400, 403
	if used == nil {
		return
	}
	if usable, _ := used.state(); !usable {
		return
	}
	namesLeader := refusal.Class&classRedirect != 0 && refusal.leader != ""
	if namesLeader {
		c.leader.Store(&refusal.leader)
	}
	isCutOff := codeNotLeader <= refusal.Code && refusal.Code <= codeLeadershipLost
	if namesLeader || errors.Is(refusal, ShuttingDown) {
		used.drain()
	} else if isCutOff && failingFor >= leaderlessMax {
		used.leaveIfAllowed()
	}
}

func (r *request) sendOnce(ctx context.Context, on *connection, patience time.Duration) error {
	payload := r.payload
	if r.jobsPayload != nil && on.features&featureJobs != 0 {
		payload = r.jobsPayload
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case r.cluster != clusterID{} && r.cluster != on.cluster && (r.wasInDoubt || !r.acceptsNewCluster):
		return permanent(WrongCluster, "the server was replaced by one with different data")
	case r.needs&^on.features != 0:
		return permanent(UnsupportedFeature, "the server is too old for this request: upgrade it")
	case len(payload)+len(r.body)+8 > on.maxFrame:
		return permanent(BatchTooLarge, "the server takes at most %d bytes at once", on.maxBatch)
	}
	share := windowShare(r.op, len(payload)+len(r.body))
	if err := on.window.acquire(ctx, share, max(patience, answerTimeout)); err != nil {
		return err
	}
	r.cluster = on.cluster
	s, err := on.send(r.op, payload, r.body)
	if err != nil {
		return err
	}
	giveUp := func() { on.timeOut(ctx, s) }
	timer := time.AfterFunc(r.wait+cmp.Or(r.timeout, answerTimeout), giveUp)
	defer timer.Stop()
	select {
	case <-s.filled:
	case <-ctx.Done():
		if r.wait > 0 {
			on.cancel(s)
		}
		if !r.needsAnswer {
			return inDoubt(ctx.Err())
		}
		timer.Reset(silence)
		<-s.filled
	}
	if s.err != nil {
		return s.err
	}
	return r.accept(on, s.payload)
}

// accept parses a successful response. A malformed one ends its connection.
func (r *request) accept(on *connection, response []byte) error {
	answer := &reader{rest: response}
	if r.parse(answer); answer.err != nil {
		err := violation("its answer to op %02x: %w", r.op, answer.err)
		on.end(err)
		return inDoubt(err)
	}
	return nil
}

// timeOut ends the connection because a response is overdue. It first waits while slow frames are arriving, which are
// that response or those before it.
func (c *connection) timeOut(ctx context.Context, s *slot) {
	const edgesPerFrame = 2
	for edges := c.frameEdges.Load(); edges%edgesPerFrame == 1 && ctx.Err() == nil; {
		select {
		case <-s.filled:
			return
		case <-ctx.Done():
			return // sendOnce restarts the timer if it still needs the response.
		case <-time.After(silence):
		}
		before := edges
		edges = c.frameEdges.Load()
		if (edges-before)/edgesPerFrame > uint64(silence/slowFrame) {
			break
		}
	}
	c.end(temporary(TimedOut, "no answer from the server in time"))
}

// sleep returns false if the context has ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
