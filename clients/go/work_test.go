package sidelog_test

import (
	"context"
	"errors"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"sidelog"
)

var untilEmpty = sidelog.WorkOptions{UntilEmpty: true, Logger: quiet}

type cyclicError struct{}

func (e cyclicError) Error() string   { return "cyclic" }
func (e cyclicError) Unwrap() []error { return []error{e, e} }

func TestEveryFailureHasAMessageAndATraceAndSparesTheProcess(t *testing.T) {
	client := newClient(t)
	failures := []struct {
		message string
		run     func() error
	}{
		{"plain", func() error { return errors.New("plain") }},
		{"hopeless", func() error { return sidelog.Dead(errors.New("hopeless")) }},
		{"panic: boom", func() error { panic("boom") }},
		{"invalid *url.Error", func() error { return (*url.Error)(nil) }},
		{"panic", func() error { return sidelog.Dead((*url.Error)(nil)) }},
		{"cyclic", func() error { return cyclicError{} }},
		{"Goexit", func() error { runtime.Goexit(); return nil }},
		{"root", func() error { return errors.New(strings.Repeat("ä", 5000) + "root") }},
	}
	enqueue(t, client, "jobs", len(failures))
	handler := func(_ context.Context, job *sidelog.Job) error { return failures[job.Offset].run() }
	must(t, client.Work(ctx, "jobs", "g", handler, untilEmpty))
	for offset, failure := range failures {
		status := statusOf(t, client, "jobs", offset)
		message, trace, _ := strings.Cut(status.LastError, "\n")
		hasText := strings.Contains(message, failure.message) && strings.Contains(trace, "work_test.go:")
		if status.State != sidelog.JobDead || !hasText {
			t.Errorf("%s: %+v", failure.message, status)
		}
	}
}

func TestAnUrgentJobOvertakesTheBacklog(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "urgent", 1)
	enqueue(t, client, "bulk", 3)
	var order []string
	handler := func(ctx context.Context, running *sidelog.Job) (err error) {
		if order = append(order, running.Log); running.Log == "bulk" && running.Offset != 1 {
			_, err = client.Append(ctx, "urgent", job)
		}
		return err
	}
	must(t, client.WorkByPriority(ctx, []string{"urgent", "bulk"}, "g", handler, untilEmpty))
	if got := strings.Join(order, " "); got != "urgent bulk urgent bulk bulk urgent" {
		t.Error(got)
	}
}

func TestShutdownUsesNoAttempt(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 1)
	working, stop := context.WithCancel(ctx)
	defer stop()
	var cause error
	must(t, client.Work(working, "jobs", "g", func(ctx context.Context, _ *sidelog.Job) error {
		stop()
		<-ctx.Done()
		cause = context.Cause(ctx)
		return ctx.Err()
	}, sidelog.WorkOptions{ShutdownTimeout: 50 * time.Millisecond}))
	wantError(t, cause, sidelog.ShuttingDown)
	attempt := 0
	handler := func(_ context.Context, job *sidelog.Job) error { attempt = job.Attempt; return nil }
	if must(t, client.Work(ctx, "jobs", "g", handler, untilEmpty)); attempt != 1 {
		t.Errorf("the next worker got attempt %d", attempt)
	}
}

func TestAHandlerThatReturnsAtItsContextIsNotDone(t *testing.T) {
	polling := func(look func(context.Context) error) func(context.Context) {
		return func(ctx context.Context) {
			for look(ctx) == nil {
				time.Sleep(time.Millisecond)
			}
		}
	}
	for name, wait := range map[string]func(context.Context){
		"Done":    func(ctx context.Context) { <-ctx.Done() },
		"Err":     polling(context.Context.Err),
		"Cause":   polling(context.Cause),
		"derived": func(ctx context.Context) { child, cancel := context.WithCancel(ctx); <-child.Done(); cancel() },
		"ignored": func(context.Context) { time.Sleep(50 * time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			client := newClient(t)
			enqueue(t, client, "jobs", 1)
			working, stop := context.WithCancel(ctx)
			handler := func(ctx context.Context, _ *sidelog.Job) error { stop(); wait(ctx); return nil }
			must(t, client.Work(working, "jobs", "g", handler, sidelog.WorkOptions{ShutdownTimeout: time.Millisecond}))
			if status := statusOf(t, client, "jobs", 0); (status.State == sidelog.JobFinished) != (name == "ignored") {
				t.Errorf("%s: %+v", name, status)
			}
		})
	}
}

func TestAResultThatJSONEmptiesIsMissing(t *testing.T) {
	type report struct {
		Failure error
		Seen    map[string]struct{}
		At      time.Time
		Hidden  error `json:"-"`
	}
	lost, seen := errors.New("lost"), map[string]struct{}{"a": {}}
	values := []any{report{Seen: seen, At: time.Now(), Hidden: lost}, []report{{Failure: lost}}}
	client := newClient(t)
	must(t, client.EnsureGroup(ctx, "default", "r", sidelog.GroupSettings{Results: time.Minute}))
	for range values {
		_, err := client.Append(ctx, "default", sidelog.Record{})
		must(t, err)
	}
	handler := sidelog.Returning(func(_ context.Context, job *sidelog.Job) (any, error) { return values[job.Offset], nil })
	must(t, client.Work(ctx, "default", "r", handler, untilEmpty))
	for offset, want := range []sidelog.ResultState{sidelog.ResultPresent, sidelog.ResultMissing} {
		status, err := client.DescribeJob(ctx, "default", "r", uint64(offset))
		if must(t, err); status.ResultState != want {
			t.Errorf("%+v", status)
		}
	}
}

func TestShutdownDoesNotSnoozeAJobThatIsStillRunning(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 1)
	working, stop := context.WithCancel(ctx)
	defer stop()
	handler := func(context.Context, *sidelog.Job) error { stop(); select {} }
	err := client.Work(working, "jobs", "g", handler, sidelog.WorkOptions{ShutdownTimeout: time.Millisecond})
	wantError(t, err, sidelog.TimedOut)
	if status := statusOf(t, client, "jobs", 0); status.State != sidelog.JobHeld {
		t.Errorf("%+v", status)
	}
}

func TestCancelJob(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 1)
	must(t, client.CancelJob(ctx, "jobs", "g", 0))
	if status := statusOf(t, client, "jobs", 0); status.State != sidelog.JobFinished {
		t.Errorf("%+v", status)
	}
	wantError(t, client.CancelJob(ctx, "jobs", "g", 0), sidelog.WrongState)
}

func TestEnsureGroupChangesOnlyTheGivenSettings(t *testing.T) {
	client := newClient(t)
	type settings = sidelog.GroupSettings
	original := settings{MaxAttempts: 3, Lease: time.Minute}
	must(t, client.EnsureGroup(ctx, "default", "g", original))
	must(t, client.EnsureGroup(ctx, "default", "g", settings{MaxAttempts: 5}))
	// CreateGroup fails unless these are the group's settings.
	changed := settings{MaxAttempts: 5, Lease: time.Minute}
	must(t, client.CreateGroup(ctx, "default", "g", changed))
	must(t, client.EnsureGroup(ctx, "default", "g", original))
	wantError(t, client.CreateGroup(ctx, "default", "g", changed), sidelog.GroupExists)
	wantError(t, client.EnsureGroup(ctx, "default", "g", settings{ByKey: true}), sidelog.GroupExists)
}
