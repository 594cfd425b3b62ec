package sidelog

import (
	"context"
	"sync"
	"time"
)

const (
	outcomeOK, outcomeAlreadySettled, outcomeTakenOver, outcomeExpired = 0, 1, 2, 3

	leaseAfterDisconnect = 5 * time.Second // what the server leaves of a lease whose connection has ended
	// From this attempt on, a job whose lease has run out runs with nothing beside it, so that one which kills the
	// process uses up no attempts but its own.
	isolatedFromAttempt = 3
)

// A lease is a worker's hold on one job.
type lease struct {
	job           Job
	token         []byte
	length        time.Duration
	timeout       time.Duration // the group's, for one attempt; 0 = none
	claimedAt     time.Time
	isSuspect     bool
	resultSizeMax int // 0 if the group keeps no results

	mu         sync.Mutex
	renewedAt  time.Time
	connection *connection // the server ties a lease to the one that renewed it last
}

func readClaim(r *reader) (leases []*lease, backlog uint64) {
	const flagAlone, tlvTimeout, tlvResultSizeMax = 1, 0x10, 0x11
	length, maxAttempts, backlog := milliseconds(r.u32()), int(r.u16()), r.u64()
	for range r.u16() {
		token, offset, appendTime := r.take(40), r.u64(), r.time()
		r.u64() // term
		attempt, flags := int(r.u16()), r.u8()
		record, err := decodeRecord((&reader{rest: r.bytes()}).bytes(), offset)
		if err != nil || length == 0 {
			r.fail()
			return nil, 0
		}
		record.AppendTime = appendTime
		fence := (&reader{rest: token[20:]}).u64()
		leases = append(leases, &lease{
			job:       Job{Record: record, Attempt: attempt, MaxAttempts: maxAttempts, Fence: fence},
			token:     token,
			length:    length,
			isSuspect: flags&flagAlone != 0 && attempt >= min(isolatedFromAttempt, maxAttempts),
		})
	}
	ext := r.end()
	timeout := milliseconds((&reader{rest: ext[tlvTimeout]}).u32())
	resultSizeMax := int((&reader{rest: ext[tlvResultSizeMax]}).u32())
	for _, l := range leases {
		l.timeout, l.claimedAt, l.resultSizeMax = timeout, time.Now(), resultSizeMax
	}
	return leases, backlog
}

// timeoutError is that of an attempt which has run into the group's timeout.
func (l *lease) timeoutError() error {
	return permanent(TimedOut, "the attempt did not finish in the group's timeout of %v", l.timeout)
}

// isLate allows for the server's timeout having begun a little before the worker's.
func (l *lease) isLate() bool {
	return l.timeout > 0 && time.Since(l.claimedAt)+time.Second/10 >= l.timeout
}

func (l *lease) renew(at time.Time, on *connection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewedAt, l.connection = at, on
}

func (l *lease) age() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.renewedAt)
}

// left is the time for which the lease surely runs.
func (l *lease) left(c *Client) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	left := l.length - time.Since(l.renewedAt)
	_, cutAt := l.connection.state()
	if cutAt.IsZero() {
		return left
	}
	// While all addresses refuse connections, no server runs that could cut the lease short.
	if refusedAt := c.refusedAt.Load(); refusedAt != nil && refusedAt.After(cutAt) {
		cutAt = *refusedAt
	}
	return min(left, leaseAfterDisconnect-time.Since(cutAt))
}

// watch reports a lease that may have run out. A server that the worker cannot reach cannot say so.
func (w *worker) watch(running context.Context, l *lease, lose func(why string)) {
	for left := l.left(w.client); left > 0; left = l.left(w.client) {
		if !sleep(running, min(left, time.Second/2)) {
			return
		}
	}
	lose("the lease could not be extended in time")
}

// keep extends a lease while its handler runs. Two extensions in a row may be late, also after an end of the
// connection that the worker has not seen.
func (w *worker) keep(running context.Context, l *lease, lose func(why string)) {
	interval := min(l.length, leaseAfterDisconnect) / 3
	for pause := interval - l.age(); sleep(running, pause); {
		switch outcome, err := w.extend(running, l); {
		case running.Err() != nil:
			return
		case err != nil && !IsRetriable(err):
			w.fail(err)
			pause = time.Second
		case err != nil:
			pause = time.Second / 10
		case outcome != outcomeOK:
			lose(lossOf(outcome))
			return
		default:
			pause = interval - l.age()
		}
	}
}

func (w *worker) extend(ctx context.Context, l *lease) (outcome uint8, err error) {
	r := &request{op: opExtend, needs: featureGroups, timeout: silence, patience: quietPatience}
	w.sign(r, w.names(l.job.Log).u16(1).raw(l.token))
	r.parse = func(answer *reader) { outcome = answer.outcome() }
	sentAt := time.Now()
	if err = w.client.call(ctx, r); err == nil && outcome == outcomeOK {
		l.renew(sentAt, r.connection)
	}
	return outcome, err
}

// isHeld tells whether a job may be begun. A lease begins at some time after its claim has left. If that is long ago,
// the answer may have lain in the socket while this process was frozen, and only the server knows.
func (w *worker) isHeld(l *lease) bool {
	if l.age() > l.length/3 {
		if outcome, err := w.extend(w.claiming, l); err != nil || outcome != outcomeOK {
			return false
		}
	}
	return l.left(w.client) > 0
}

func lossOf(outcome uint8) string {
	switch outcome {
	case outcomeAlreadySettled:
		return "the job was canceled, or is finished"
	case outcomeTakenOver:
		return "another worker has the job"
	case outcomeExpired:
		return "the lease has expired"
	}
	return "the group does not know the job"
}
