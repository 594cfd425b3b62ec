package sidelog

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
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
	Attempt, MaxAttempts int    // from 1
	Fence                uint64 // rises with every claim, so another system can refuse a worker that was replaced
}

// A Handler does a job. With nil it is done. After an error or a panic it comes again; see also RetryAfter, Snooze
// and Dead. The context ends when another worker may have the job, with the cause LeaseLost, and at the group's
// timeout, with TimedOut.
type Handler func(context.Context, *Job) error

// RetryAfter is for a Handler to return: the attempt has failed, and the next one is due after the delay.
func RetryAfter(delay time.Duration, err error) error { return newSettlement(actionAgain, delay, err) }

// Snooze is for a Handler to return: the job comes again after the delay, and uses up no attempt.
func Snooze(delay time.Duration) error { return newSettlement(actionSnooze, delay, nil) }

// Dead is for a Handler to return: no further attempt can help, so the job becomes a dead letter now.
func Dead(err error) error { return &settlement{actionDead, none, err} }

// A settlement says what is to become of a job.
type settlement struct {
	action  uint8
	delayMs uint64
	cause   error
}

func newSettlement(action uint8, delay time.Duration, cause error) error {
	if err := checkDuration("the delay", max(0, delay), delayMax); err != nil {
		return errors.Join(err, cause)
	}
	return &settlement{action, wholeMs(max(0, delay)), cause}
}

func (s *settlement) Unwrap() error { return s.cause }

func (s *settlement) Error() string {
	if s.cause == nil {
		return "the job is not done"
	}
	return fmt.Sprint(s.cause)
}

func settlementOf(err error) settlement {
	chosen := &settlement{action: actionAgain, delayMs: none}
	switch {
	case err == nil:
		return settlement{action: actionDone, delayMs: none}
	case errors.As(err, &chosen) && chosen.action == actionSnooze:
		return *chosen
	}
	return settlement{chosen.action, chosen.delayMs, err}
}

// A panicError keeps the stack for the worker's log, and out of the job's error.
type panicError struct {
	thrown any
	stack  []byte
}

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v", e.thrown) }

// attempt calls the handler in a goroutine of its own, which it may also leave by a panic or runtime.Goexit.
// A handler that is still there long after its deadline is left behind, or it would keep its place for ever.
func attempt(ctx context.Context, handler Handler, job *Job) error {
	result := make(chan error, 1)
	go func() {
		err := errors.New("the handler has ended its goroutine")
		defer func() {
			if thrown := recover(); thrown != nil {
				err = &panicError{thrown, debug.Stack()}
			}
			result <- err
		}()
		err = handler(ctx, job)
	}()
	var givenUp <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		timer := time.NewTimer(time.Until(deadline) + timeoutGrace)
		defer timer.Stop()
		givenUp = timer.C
	}
	select {
	case err := <-result:
		return err
	case <-givenUp:
		return context.Cause(ctx)
	}
}

// errorText has the error, and those of its causes that it does not mention.
// Of a long text it keeps the beginning and the end, where the first cause is.
func errorText(err error) string {
	var text string
	for depth := 0; err != nil && depth < 10; err, depth = errors.Unwrap(err), depth+1 {
		if own := fmt.Sprint(err); depth == 0 {
			text = own
		} else if !strings.Contains(text, own) {
			text += "; caused by " + own
		}
	}
	if half := errorBytesMax/2 - 2; len(text) > errorBytesMax {
		text = text[:half] + "…" + text[len(text)-half:]
	}
	return strings.ToValidUTF8(text, "?")
}
