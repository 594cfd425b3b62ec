package sidelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

const (
	actionDone, actionAgain, actionRelease, actionDead, actionSnooze = 1, 2, 3, 4, 5

	leaseMax, delayMax = 12 * time.Hour, 7 * 24 * time.Hour
	errorBytesMax      = 1024
	timeoutGrace       = 10 * time.Second // from the group's timeout until the worker goes on without the handler
)

// A Job is a record that a worker holds. It may have been handed out before.
type Job struct {
	Record
	Log                  string // the log that holds the record
	Attempt, MaxAttempts int    // from 1
	Fence                uint64 // rises with every claim, so another system can refuse a worker that was replaced
}

// A Handler does a job. With nil it is done. After an error or a panic it is retried; see also RetryAfter, Snooze
// and Dead. The context ends when another worker may have the job, with the cause LeaseLost, and at the group's
// timeout, with TimedOut, and at the ShutdownTimeout, with ShuttingDown. A handler that has used
// its context and returns nil after that may have stopped early, so the cause counts as its error. Use Returning for
// a job with a result.
type Handler func(context.Context, *Job) error

// RetryAfter is for a Handler to return: the attempt has failed, and the next one is due after the delay.
func RetryAfter(delay time.Duration, err error) error {
	return newSettlement(actionAgain, delay, err)
}

// Snooze is for a Handler to return: the job is retried after the delay, and uses up no attempt.
func Snooze(delay time.Duration) error { return newSettlement(actionSnooze, delay, nil) }

// Dead is for a Handler to return: no further attempt can help, so the job becomes a dead letter now.
func Dead(err error) error {
	return &settlement{action: actionDead, delayMs: none, cause: err, trace: callerTrace()}
}

// A settlement says what is to become of a job.
type settlement struct {
	action      uint8
	delayMs     uint64
	cause       error
	text, trace string     // the message of cause, and a stack trace
	result      *jobResult // only with actionDone
}

func newSettlement(action uint8, delay time.Duration, cause error) error {
	if err := checkDuration("the delay", max(0, delay), delayMax); err != nil {
		return errors.Join(err, cause)
	}
	return &settlement{action: action, delayMs: wholeMs(max(0, delay)), cause: cause, trace: callerTrace()}
}

func (s *settlement) Unwrap() error { return s.cause }

func (s *settlement) Error() string {
	if s.cause == nil {
		return "the job is not done"
	}
	return fmt.Sprint(s.cause)
}

// settlementOf interprets a handler's result. It calls the error's methods, which may panic.
func settlementOf(err error) settlement {
	if err == nil {
		return settlement{action: actionDone, delayMs: none}
	}
	if budget := errorTreeMax; !fitsBudget(err, &budget) {
		err = fmt.Errorf("%v (its causes form a cycle or are too many)", err)
	}
	chosen := &settlement{action: actionAgain, delayMs: none}
	if errors.As(err, &chosen) && chosen.action == actionSnooze {
		return *chosen
	}
	trace := cmp.Or(recordedTrace(err), chosen.trace)
	return settlement{action: chosen.action, delayMs: chosen.delayMs, cause: err, text: errorText(err), trace: trace}
}

// A watchedContext notes that a handler, or a context derived from it, has looked at its cancellation.
type watchedContext struct {
	context.Context
	wasUsed atomic.Bool
}

func (c *watchedContext) Done() <-chan struct{} {
	c.wasUsed.Store(true)
	return c.Context.Done()
}

func (c *watchedContext) Err() error {
	c.wasUsed.Store(true)
	return c.Context.Err()
}

// Value is how context.Cause finds the canceled context.
func (c *watchedContext) Value(key any) any {
	value := c.Context.Value(key)
	if _, isContext := value.(context.Context); isContext {
		c.wasUsed.Store(true)
	}
	return value
}

// runHandler sends exactly one result, even if the handler or a method of its error panics or calls
// runtime.Goexit. The result is safe to use without calling into the handler's code again.
func runHandler(ctx context.Context, handler Handler, job *Job, results chan<- settlement) {
	result := settlementOf(errors.New("the handler called runtime.Goexit"))
	defer func() {
		recover() // Formatting the value of a panic can panic too.
		result.trace = cmp.Or(result.trace, handlerTrace(ctx, handler))
		results <- result
	}()
	var err error
	defer func() {
		thrown := recover()
		if thrown == nil {
			return
		}
		result.cause, result.trace = fmt.Errorf("panic with a value of type %T", thrown), callerTrace()
		result.text = result.cause.Error()
		result.text = fmt.Sprintf("panic: %v", thrown)
		if err != nil {
			result.text = fmt.Sprintf("the handler returned a nil or invalid %T: %s", err, result.text)
			// The handler has already returned, so the stack of the panic does not include it.
			result.trace = strings.TrimSpace(result.trace + "\n" + handlerTrace(ctx, handler))
		}
		result.cause = errors.New(result.text)
	}()
	watched := &watchedContext{Context: ctx}
	err = handler(watched, job)
	if err == nil && watched.wasUsed.Load() {
		err = context.Cause(ctx)
	}
	result = settlementOf(err)
	if err == nil {
		_, result.result = resultSlotOf(ctx).contents()
	}
}

// attempt runs the handler in its own goroutine. It abandons a handler that is still running timeoutGrace after
// the group's timeout, or when abandon is closed; finished is false in the second case.
func attempt(ctx context.Context, handler Handler, job *Job, abandon <-chan struct{}) (s settlement, finished bool) {
	results := make(chan settlement, 1)
	go runHandler(ctx, handler, job, results)
	var timedOut <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		timedOut = time.After(time.Until(deadline) + timeoutGrace)
	}
	select {
	case result := <-results:
		return result, true
	case <-timedOut:
		if cause := context.Cause(ctx); !errors.Is(cause, ShuttingDown) {
			return settlementOf(cause), true
		}
	case <-abandon:
	}
	return settlement{}, false
}
