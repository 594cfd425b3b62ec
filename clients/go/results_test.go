package sidelog_test

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"strings"
	"testing"
	"time"

	"sidelog"
)

type panicsInJSON struct{}

func (panicsInJSON) MarshalJSON() ([]byte, error) { panic("boom") }

func TestACallerAwaitsWhatTheHandlerReturns(t *testing.T) {
	type total struct{ Sum int }
	client := newClient(t)
	values := []any{total{3}, []byte{0xff, 0}, make(chan int), make([]byte, 300_000), panicsInJSON{}}
	enqueue(t, client, "jobs", len(values)+1)
	must(t, client.EnsureGroup(ctx, "jobs", "g", sidelog.GroupSettings{Results: time.Minute}))
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	_, err := client.WaitForJob(short, "jobs", "g", 0)
	wantError(t, err, context.DeadlineExceeded)

	handler := sidelog.Returning(func(_ context.Context, job *sidelog.Job) (any, error) {
		if int(job.Offset) == len(values) {
			return "ignored", errors.New("no such address")
		}
		return values[job.Offset], nil
	})
	stopped := make(chan error)
	go func() { stopped <- client.Work(ctx, "jobs", "g", handler, untilEmpty) }()
	status, err := client.WaitForJob(ctx, "jobs", "g", 0)
	must(t, err)
	must(t, <-stopped)

	var decoded total
	var raw []byte
	must(t, status.DecodeResult(&decoded))
	must(t, statusOf(t, client, "jobs", 1).DecodeResult(&raw))
	if decoded.Sum != 3 || string(raw) != "\xff\x00" {
		t.Errorf("the results are %v and %x", decoded, raw)
	}
	for offset, reason := range map[int]string{2: "not JSON", 3: "too large", 4: "boom"} {
		status := statusOf(t, client, "jobs", offset)
		wantError(t, status.DecodeResult(&raw), sidelog.NoResult)
		if status.Outcome != sidelog.OutcomeDone || !strings.Contains(status.ResultError, reason) {
			t.Errorf("%s: %+v", reason, status)
		}
	}
	dead := statusOf(t, client, "jobs", len(values))
	wantError(t, dead.DecodeResult(&raw), sidelog.NoResult)
	if dead.Outcome != sidelog.OutcomeDead || !strings.Contains(dead.LastError, "results_test.go:") {
		t.Errorf("the failed job: %+v", dead)
	}
}

func TestResultsNeedAGroupThatKeepsThemAndAHandlerThatReturnsThem(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 2)
	must(t, client.CreateGroup(ctx, "jobs", "keeps", sidelog.GroupSettings{Results: time.Minute}))
	must(t, client.CancelJob(ctx, "jobs", "g", 1))
	returnsOne := sidelog.Returning(func(context.Context, *sidelog.Job) (int, error) { return 1, nil })
	must(t, client.Work(ctx, "jobs", "g", returnsOne, untilEmpty))
	must(t, client.Work(ctx, "jobs", "keeps", func(context.Context, *sidelog.Job) error { return nil }, untilEmpty))

	done, canceled := statusOf(t, client, "jobs", 0), statusOf(t, client, "jobs", 1)
	wantError(t, done.DecodeResult(new(int)), sidelog.NoResult)
	empty, err := client.DescribeJob(ctx, "jobs", "keeps", 0)
	must(t, err)
	if done.Outcome != sidelog.OutcomeDone || canceled.Outcome != sidelog.OutcomeCanceled ||
		empty.ResultState != sidelog.ResultEmpty {
		t.Errorf("%+v, %+v, %+v", done, canceled, empty)
	}
}

type streamsJSON struct{ text string }

func (s streamsJSON) MarshalJSONTo(encoder *jsontext.Encoder) error {
	return encoder.WriteToken(jsontext.String(s.text))
}

type appendsText struct{ text string }

func (a appendsText) AppendText(to []byte) ([]byte, error) { return append(to, a.text...), nil }

func TestAResultCanEncodeItselfWithoutExportedFields(t *testing.T) {
	client := newClient(t)
	values := []any{streamsJSON{"a"}, appendsText{"a"}}
	enqueue(t, client, "jobs", len(values))
	must(t, client.EnsureGroup(ctx, "jobs", "g", sidelog.GroupSettings{Results: time.Minute}))
	handler := sidelog.Returning(func(_ context.Context, job *sidelog.Job) ([]any, error) {
		// The empty object makes the library search the result for content that JSON has omitted.
		return []any{values[job.Offset], struct{}{}}, nil
	})
	must(t, client.Work(ctx, "jobs", "g", handler, untilEmpty))
	for offset, value := range values {
		if status := statusOf(t, client, "jobs", offset); string(status.Result) != `["a",{}]` {
			t.Errorf("%T: the result is %q, and its error is %q", value, status.Result, status.ResultError)
		}
	}
}
