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
	warningPause  = 30 * time.Second // between two warnings of a server that is unreachable
	stopPatience  = 10 * time.Second // how long a worker that stops tries to settle
)

// WorkOptions may be left at their zero values.
type WorkOptions struct {
	Parallel   int           // handlers at a time; 0 = 1
	Lease      time.Duration // 0 = the group's
	Name       string        // for the group's list of workers; "" = HOST:PID
	UntilEmpty bool          // stop when the group has no backlog
	Logger     *slog.Logger  // for failed jobs, lost leases and a server that is unreachable; nil = slog.Default()

	// ShutdownTimeout is how long running handlers may continue after the worker starts to stop; 0 means no
	// limit. Their contexts are then canceled, and the job of a handler that stops is snoozed, which uses no
	// attempt. If a handler is still running ten seconds later, Work returns TimedOut and the lease expires.
	ShutdownTimeout time.Duration
}

// Work calls handler for the jobs of a group, and extends their leases meanwhile. It waits for a server that is unreachable.
//
// When ctx ends it claims no more, lets the handlers finish, gives back what it has not begun, and returns nil.
// An error that will not pass, such as GroupNotFound, stops it in the same way and is returned.
func (c *Client) Work(ctx context.Context, log, group string, handler Handler, options WorkOptions) error {
	return c.WorkByPriority(ctx, []string{log}, group, handler, options)
}

// WorkByPriority is Work for several logs that each have the group. A free handler gets a job from the first
// log that has one ready, so a log that is never empty starves the logs after it.
func (c *Client) WorkByPriority(
	ctx context.Context, logs []string, group string, handler Handler, options WorkOptions,
) error {
	if len(logs) == 0 || options.ShutdownTimeout < 0 {
		return permanent(InvalidArgument, "a worker needs at least one log, and a ShutdownTimeout of 0 or more")
	}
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
	options.Logger = cmp.Or(options.Logger, slog.Default()).With("group", group)
	w := &worker{WorkOptions: options, client: c, handler: handler, group: group, wake: make(chan struct{}, 1)}
	w.changed.L = &w.mu
	w.claiming, w.stop = context.WithCancel(ctx)
	defer w.stop()
	defer w.enforceShutdownTimeout()()
	if len(logs) == 1 {
		w.claimUntilStopped(logs[0])
	} else {
		w.claimByPriority(logs)
	}
	w.awaitRoom(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failure
}

type worker struct {
	WorkOptions
	client      *Client
	handler     Handler
	group       string
	wake        chan struct{}   // signals a change of running or unsettled
	interrupted context.Context // ends at the ShutdownTimeout
	abandoned   chan struct{}   // closed timeoutGrace after that
	claiming    context.Context // ends when the worker stops
	stop        context.CancelFunc

	mu        sync.Mutex
	changed   sync.Cond
	running   int // handlers
	unsettled int // jobs, the running ones too
	failure   error
	warnedAt  time.Time
}

// enforceShutdownTimeout starts the shutdown timers when the worker stops. The returned function cancels them.
func (w *worker) enforceShutdownTimeout() context.CancelFunc {
	active, cancel := context.WithCancel(context.Background())
	interrupted, interrupt := context.WithCancel(context.Background())
	w.interrupted, w.abandoned = interrupted, make(chan struct{})
	go func() {
		<-w.claiming.Done()
		if w.ShutdownTimeout > 0 && sleep(active, w.ShutdownTimeout) {
			interrupt()
			if sleep(active, timeoutGrace) {
				close(w.abandoned)
			}
		}
	}()
	return func() { cancel(); interrupt() }
}

// names returns the fields that every group request begins with.
func (w *worker) names(log string) message { return message{}.text(log).text(w.group) }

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
	select {
	case w.wake <- struct{}{}:
	default:
	}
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

func (w *worker) pauseAfter(log string, err error) {
	w.mu.Lock()
	if time.Since(w.warnedAt) >= warningPause {
		w.warnedAt = time.Now()
		w.Logger.Warn("sidelog: trying again", "log", log, "error", err)
	}
	w.mu.Unlock()
	pause := time.Second / 2
	if refusal, ok := errors.AsType[*ServerError](err); ok {
		pause = cmp.Or(refusal.RetryAfter, pause)
	}
	sleep(w.claiming, pause)
}

func (w *worker) claimUntilStopped(log string) {
	wait := w.pollTime()
	for isolates := false; w.claiming.Err() == nil; {
		limit, _ := w.awaitRoom(isolates)
		leases, isDrained := w.claim(w.claiming, log, limit, wait)
		if w.UntilEmpty && isDrained {
			w.stop()
		}
		isolates = false
		for _, l := range leases {
			_, isIdle := w.awaitRoom(false)
			isolates = isolates || l.isSuspect
			w.dispatch(l, !l.isSuspect || isIdle)
		}
	}
}

// pollTime is short with UntilEmpty, because only a response shows that other workers have finished.
func (w *worker) pollTime() time.Duration {
	if w.UntilEmpty {
		return time.Second / 10
	}
	return longPoll
}

// dispatch starts a job, or releases it without using an attempt.
func (w *worker) dispatch(l *lease, mayStart bool) {
	if mayStart && w.claiming.Err() == nil {
		w.count(1, 1)
		go w.run(l)
	} else {
		w.count(0, 1)
		go w.release(l)
	}
}

// claim asks one log for jobs. isDrained is true if the group has no backlog there.
func (w *worker) claim(ctx context.Context, log string, limit int, wait time.Duration) (_ []*lease, isDrained bool) {
	var leases []*lease
	var backlog uint64
	r := &request{op: opClaim, needs: featureGroups, wait: wait, patience: quietPatience, needsAnswer: true}
	waitMs, leaseMs := uint32(wholeMs(r.wait)), uint32(wholeMs(w.Lease))
	w.sign(r, w.names(log).u16(uint16(limit)).u32(0).u32(waitMs).u32(leaseMs))
	r.parse = func(answer *reader) { leases, backlog = readClaim(answer) }
	sentAt := time.Now()
	if err := w.client.call(ctx, r); err != nil {
		switch {
		case ctx.Err() != nil:
		case IsRetriable(err):
			w.pauseAfter(log, err)
		default:
			w.fail(err)
		}
		return nil, false
	}
	for _, l := range leases {
		l.job.Log = log
		l.renew(sentAt, r.connection)
	}
	return leases, backlog == 0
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
	slot := &resultSlot{sizeMax: l.resultSizeMax}
	held, cancel := context.WithCancelCause(context.WithValue(running, resultSlotKey{}, slot))
	if l.timeout > 0 {
		var stopTimer context.CancelFunc
		held, stopTimer = context.WithDeadlineCause(held, l.claimedAt.Add(l.timeout), l.timeoutError())
		defer stopTimer()
	}
	lose := w.lossReporter(l, cancel)
	go w.watch(running, l, lose)
	go w.keep(running, l, lose)
	interrupt := func() { cancel(permanent(ShuttingDown, "the worker's ShutdownTimeout has passed")) }
	defer context.AfterFunc(w.interrupted, interrupt)()
	job := l.job
	result, finished := attempt(held, w.handler, &job, w.abandoned)
	if !finished {
		// The handler is still running, so the job must not be handed to another worker before its lease expires.
		end()
		w.fail(permanent(TimedOut, "the handler of job %d in %s ignored its canceled context", l.job.Offset, l.job.Log))
		w.count(-1, -1)
		return
	}
	// What a handler returns after its timeout only says that it has given up.
	isFinal := result.action == actionDone || result.action == actionDead
	if cause := context.Cause(held); errors.Is(cause, TimedOut) && !isFinal {
		result = settlementOf(cause)
		result.trace = handlerTrace(held, w.handler)
	} else if errors.Is(cause, ShuttingDown) && !isFinal {
		result = settlement{action: actionSnooze}
	}
	end()
	if result.cause != nil {
		w.loggerOf(l).Warn("sidelog: the job has failed", "error", result.cause, "stack", result.trace)
	}
	// The next claim leaves beside the settlement, and they share a sync.
	w.count(-1, 0)
	w.settle(l, result, lose)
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
	return w.Logger.With("log", l.job.Log, "offset", l.job.Offset, "attempt", l.job.Attempt)
}

func (w *worker) settle(l *lease, s settlement, lose func(why string)) {
	defer w.count(0, -1)
	err := w.sendSettlement(l, s, lose)
	if s.result != nil && errors.Is(err, BatchTooLarge) {
		s.result = missingResult("the result does not fit the server's --max-frame")
		err = w.sendSettlement(l, s, lose)
	}
	if s.result != nil && errors.Is(err, UnsupportedFeature) {
		s.result = missingResult("%v", err)
		err = w.sendSettlement(l, settlement{action: actionDone, delayMs: none}, lose)
	}
	if s.result != nil && s.result.kind == resultMissing {
		w.loggerOf(l).Warn("sidelog: the job's result is not stored", "reason", string(s.result.data))
	}
	if s.action == actionSnooze && errors.Is(err, UnsupportedFeature) {
		w.loggerOf(l).Warn("sidelog: a snooze counts as a failed attempt", "error", err)
		err = w.sendSettlement(l, settlement{action: actionAgain, delayMs: s.delayMs, text: "snoozed"}, lose)
	}
	if err != nil {
		w.fail(err)
	}
}

func (w *worker) sendSettlement(l *lease, s settlement, lose func(why string)) error {
	var outcome uint8
	r := &request{op: opSettle, needs: featureGroups, patience: stopPatience}
	if l.resultSizeMax > 0 {
		r.timeout = resultTimeout
	}
	if s.action == actionSnooze {
		r.needs |= featureJobs
	}
	if head := w.names(l.job.Log).u16(1).raw(l.token); s.result != nil {
		r.op, r.needs, r.payload = opComplete, featureOutcomes, head.u8(s.result.kind).bytes(s.result.data).sized(nil)
	} else {
		r.payload = head.u8(s.action).u64(s.delayMs).text(s.report()).sized(nil)
	}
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
		w.pauseAfter(l.job.Log, err)
	}
	if outcome != outcomeOK && !(outcome == outcomeAlreadySettled && r.wasInDoubt) {
		lose(lossOf(outcome))
	}
	return nil
}
