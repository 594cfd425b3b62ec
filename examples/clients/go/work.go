package sidelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

const (
	quietPatience = 2 * time.Second  // a failover or a quick restart is not worth a warning
	warningPause  = 30 * time.Second // between two warnings of a server that is away
	stopPatience  = 10 * time.Second // how long a worker that stops tries to settle
)

// WorkOptions may be left at their zero values.
type WorkOptions struct {
	Parallel   int           // handlers at a time; 0 = 1
	Lease      time.Duration // 0 = the group's
	Name       string        // for the group's list of workers; "" = HOST:PID
	UntilEmpty bool          // stop when the group has no backlog
	Logger     *slog.Logger  // for failed jobs, lost leases and a server that is away; nil = slog.Default()
}

// Work calls handler for the jobs of a group, and extends their leases meanwhile. It waits for a server that is away.
//
// When ctx ends it claims no more, lets the handlers finish, gives back what it has not begun, and returns nil.
// An error that will not pass, such as GroupNotFound, stops it in the same way and is returned.
func (c *Client) Work(ctx context.Context, log, group string, handler Handler, options WorkOptions) error {
	if handler == nil || options.Parallel < 0 || options.Parallel > 1000 {
		return permanent(InvalidArgument, "Work needs a handler, and a Parallel of at most 1,000")
	}
	if err := checkDuration("Lease", options.Lease, leaseMax); err != nil {
		return err
	}
	if len(options.Name) > 200 {
		return permanent(InvalidArgument, "the Name of a worker has at most 200 bytes")
	}
	host, _ := os.Hostname()
	options.Name = cmp.Or(options.Name, fmt.Sprintf("%.64s:%d", host, os.Getpid()))
	options.Parallel = cmp.Or(options.Parallel, 1)
	options.Logger = cmp.Or(options.Logger, slog.Default()).With("log", log, "group", group)
	w := &worker{WorkOptions: options, client: c, handler: handler, names: message{}.text(log).text(group)}
	w.changed.L = &w.mu
	w.claiming, w.stop = context.WithCancel(ctx)
	defer w.stop()
	w.claimUntilStopped()
	w.awaitRoom(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failure
}

type worker struct {
	WorkOptions
	client   *Client
	handler  Handler
	names    message
	claiming context.Context // ends when the worker stops
	stop     context.CancelFunc

	mu        sync.Mutex
	changed   sync.Cond
	running   int // handlers
	unsettled int // jobs, the running ones too
	failure   error
	warnedAt  time.Time
}

// sign ends a request with the worker's name, for a server that knows of names.
func (w *worker) sign(r *request, head message) {
	const tlvWorkerName = 0x10
	r.payload = message{}.raw(head).sized(nil)
	r.jobsPayload = head.sized(message{}.u16(tlvWorkerName).sized(message{}.text(w.Name)))
}

func (w *worker) count(running, unsettled int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running, w.unsettled = w.running+running, w.unsettled+unsettled
	w.changed.Broadcast()
}

// awaitRoom returns the number of free handlers, once there is one or, if wanted, once all jobs are settled.
func (w *worker) awaitRoom(wantsIdle bool) (free int, isIdle bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.running == w.Parallel || wantsIdle && w.unsettled > 0 {
		w.changed.Wait()
	}
	return w.Parallel - w.running, w.unsettled == 0
}

func (w *worker) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failure = cmp.Or(w.failure, err)
	w.stop()
}

func (w *worker) pauseAfter(err error) {
	w.mu.Lock()
	if time.Since(w.warnedAt) >= warningPause {
		w.warnedAt = time.Now()
		w.Logger.Warn("sidelog: trying again", "error", err)
	}
	w.mu.Unlock()
	pause := time.Second / 2
	if refusal := (*ServerError)(nil); errors.As(err, &refusal) {
		pause = cmp.Or(refusal.RetryAfter, pause)
	}
	sleep(w.claiming, pause)
}

func (w *worker) claimUntilStopped() {
	for isolates := false; w.claiming.Err() == nil; {
		limit, _ := w.awaitRoom(isolates)
		leases := w.claim(limit)
		isolates = false
		for _, l := range leases {
			_, isIdle := w.awaitRoom(false)
			isolates = isolates || l.isSuspect
			if w.claiming.Err() != nil || l.isSuspect && !isIdle {
				w.count(0, 1)
				go w.release(l)
			} else {
				w.count(1, 1)
				go w.run(l)
			}
		}
	}
}

func (w *worker) claim(limit int) (leases []*lease) {
	var backlog uint64
	r := &request{op: opClaim, needs: featureGroups, wait: longPoll, patience: quietPatience, needsAnswer: true}
	if w.UntilEmpty {
		r.wait = time.Second / 10 // only an answer tells that the others have finished
	}
	waitMs, leaseMs := uint32(wholeMs(r.wait)), uint32(wholeMs(w.Lease))
	w.sign(r, message{}.raw(w.names).u16(uint16(limit)).u32(0).u32(waitMs).u32(leaseMs))
	r.parse = func(answer *reader) { leases, backlog = readClaim(answer) }
	sentAt := time.Now()
	if err := w.client.call(w.claiming, r); err != nil {
		switch {
		case w.claiming.Err() != nil:
		case IsRetriable(err):
			w.pauseAfter(err)
		default:
			w.fail(err)
		}
		return nil
	}
	for _, l := range leases {
		l.renew(sentAt, r.connection)
	}
	if w.UntilEmpty && backlog == 0 {
		w.stop()
	}
	return leases
}

func (w *worker) release(l *lease) {
	w.settle(l, settlement{action: actionRelease, delayMs: none}, func(string) {})
}

func (w *worker) run(l *lease) {
	if !w.isHeld(l) {
		w.count(-1, 0)
		w.release(l)
		return
	}
	running, end := context.WithCancel(context.WithoutCancel(w.claiming))
	held, cancel := context.WithCancelCause(running)
	if l.timeout > 0 {
		var stopTimer context.CancelFunc
		held, stopTimer = context.WithDeadlineCause(held, l.claimedAt.Add(l.timeout), l.timeoutError())
		defer stopTimer()
	}
	lose := w.lossReporter(l, cancel)
	go w.watch(running, l, lose)
	go w.keep(running, l, lose)
	job := l.job
	result := settlementOf(attempt(held, w.handler, &job))
	// What a handler returns after its timeout only says that it has given up.
	isFinal := result.action == actionDone || result.action == actionDead
	if cause := context.Cause(held); errors.Is(cause, TimedOut) && !isFinal {
		result = settlementOf(cause)
	}
	end()
	w.reportFailure(l, result.cause)
	// The next claim leaves beside the settlement, and they share a sync.
	w.count(-1, 0)
	w.settle(l, result, lose)
}

func (w *worker) reportFailure(l *lease, err error) {
	if crash := (*panicError)(nil); errors.As(err, &crash) {
		w.loggerOf(l).Warn("sidelog: the job has failed", "error", err, "stack", string(crash.stack))
	} else if err != nil {
		w.loggerOf(l).Warn("sidelog: the job has failed", "error", err)
	}
}

// lossReporter returns a function that reports the first reason why a lease is lost.
func (w *worker) lossReporter(l *lease, cancel func(error)) func(why string) {
	var once sync.Once
	return func(why string) {
		once.Do(func() {
			loss := permanent(LeaseLost, "%s", why)
			if l.isLate() {
				loss = l.timeoutError()
			}
			cancel(loss)
			w.loggerOf(l).Warn("sidelog: " + loss.Error())
		})
	}
}

func (w *worker) loggerOf(l *lease) *slog.Logger {
	return w.Logger.With("offset", l.job.Offset, "attempt", l.job.Attempt)
}

func (w *worker) settle(l *lease, s settlement, lose func(why string)) {
	defer w.count(0, -1)
	err := w.sendSettlement(l, s, lose)
	if s.action == actionSnooze && errors.Is(err, UnsupportedFeature) {
		w.loggerOf(l).Warn("sidelog: a snooze counts as a failed attempt", "error", err)
		err = w.sendSettlement(l, settlement{actionAgain, s.delayMs, errors.New("snoozed")}, lose)
	}
	if err != nil {
		w.fail(err)
	}
}

func (w *worker) sendSettlement(l *lease, s settlement, lose func(why string)) error {
	var outcome uint8
	r := &request{op: opSettle, needs: featureGroups, patience: stopPatience}
	if s.action == actionSnooze {
		r.needs |= featureJobs
	}
	r.payload = message{}.raw(w.names).u16(1).raw(l.token).u8(s.action).u64(s.delayMs).text(errorText(s.cause)).sized(nil)
	r.parse = func(answer *reader) { outcome = answer.outcome() }
	for {
		err := w.client.call(context.Background(), r)
		if err == nil {
			break
		}
		if !IsRetriable(err) || w.claiming.Err() != nil {
			return err
		}
		r.wasInDoubt = errors.Is(err, ErrOutcomeUnknown)
		w.pauseAfter(err)
	}
	if outcome != outcomeOK && !(outcome == outcomeAlreadySettled && r.wasInDoubt) {
		lose(lossOf(outcome))
	}
	return nil
}
