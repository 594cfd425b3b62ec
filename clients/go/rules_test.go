package sidelog_test

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"sidelog"
)

func errorOf[T any](_ T, err error) error { return err }

func wantEqual[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func runCommand(t *testing.T, client *sidelog.Client, args ...string) {
	t.Helper()
	if output, err := command(t, t.TempDir(), append(args, "--to", client.Addresses[0])...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}

func TestJobCallsRefuseARecreatedLog(t *testing.T) {
	client := newClient(t)
	other := connect(t, &sidelog.Client{Addresses: client.Addresses})
	enqueue(t, other, "jobs", 0)
	enqueue(t, client, "jobs", 1)
	runCommand(t, client, "log", "delete", "jobs", "--yes")
	enqueue(t, other, "jobs", 1)
	enqueue(t, client, "jobs", 1) // An append to the new log must not make the old offset valid.
	wantError(t, client.CancelJob(ctx, "jobs", "g", 0), sidelog.LogChanged)
	wantError(t, errorOf(client.DescribeJob(ctx, "jobs", "g", 0)), sidelog.LogChanged)
	wantError(t, errorOf(client.WaitForJob(ctx, "jobs", "g", 0)), sidelog.LogChanged)
	wantError(t, errorOf(client.DescribeScheduled(ctx, "jobs", 1)), sidelog.LogChanged)
	wantError(t, errorOf(client.CancelScheduled(ctx, "jobs", 1)), sidelog.LogChanged)
	wantEqual(t, statusOf(t, other, "jobs", 0).Outcome, "")
}

func TestAClientReadsAtAnyOffsetOfALogThatItHasRecreated(t *testing.T) {
	ignore := func(sidelog.Record) error { return nil }
	client := newClient(t)
	for range 2 {
		enqueue(t, client, "jobs", 2)
		must(t, client.Read(ctx, "jobs", 2, ignore))
		must(t, client.Read(ctx, "jobs", 1, ignore))
		runCommand(t, client, "log", "delete", "jobs", "--yes")
	}
}

func TestJobCallsAcceptOnlyTheNumbersThatTheNewLogReturned(t *testing.T) {
	client := newClient(t)
	other := connect(t, &sidelog.Client{Addresses: client.Addresses})
	enqueue(t, other, "jobs", 0)
	enqueue(t, client, "jobs", 5)
	runCommand(t, client, "log", "delete", "jobs", "--yes")
	for range 2 { // The client gets the offsets 1 and 3.
		enqueue(t, other, "jobs", 1)
		enqueue(t, client, "jobs", 1)
	}
	for _, offset := range []uint64{1, 3} {
		must(t, client.CancelJob(ctx, "jobs", "g", offset))
		status, err := client.WaitForJob(ctx, "jobs", "g", offset)
		must(t, err)
		wantEqual(t, status.Outcome, sidelog.OutcomeCanceled)
	}
	receipt, err := client.Append(ctx, "jobs", job, sidelog.After(time.Hour))
	must(t, err)
	must(t, errorOf(client.CancelScheduled(ctx, "jobs", receipt.ScheduledID)))
	for _, offset := range []uint64{0, 2, 4} {
		wantError(t, client.CancelJob(ctx, "jobs", "g", offset), sidelog.LogChanged)
	}
	wantError(t, client.TrimLog(ctx, "jobs", 3), sidelog.LogChanged)
	must(t, client.FindJobs(ctx, "jobs", "g", sidelog.JobFilter{}, func(uint64, sidelog.JobStatus) error { return nil }))
	for offset, want := range []sidelog.Outcome{"", sidelog.OutcomeCanceled, "", sidelog.OutcomeCanceled} {
		wantEqual(t, statusOf(t, client, "jobs", offset).Outcome, want)
	}
}

func TestJobCallsRefuseTheReceiptOfAScheduledRecord(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 1)
	receipt, err := client.Append(ctx, "jobs", job, sidelog.After(time.Hour))
	must(t, err)
	wantError(t, client.CancelJob(ctx, "jobs", "g", receipt.Offset), sidelog.InvalidArgument)
	wantError(t, errorOf(client.DescribeJob(ctx, "jobs", "g", receipt.Offset)), sidelog.InvalidArgument)
	wantError(t, errorOf(client.WaitForJob(ctx, "jobs", "g", receipt.Offset)), sidelog.InvalidArgument)
}

func TestTraceHeadersDoNotCountInTheFingerprint(t *testing.T) {
	client := newClient(t)
	key := sidelog.IdempotencyKey("k")
	for _, options := range [][]sidelog.AppendOption{{key}, {key, sidelog.After(time.Hour)}} {
		send := func(header string) (sidelog.Receipt, error) {
			record := sidelog.Record{Value: job.Value, Headers: []sidelog.Header{{Name: header, Value: []byte("1")}}}
			return client.Append(ctx, "default", record, options...)
		}
		must(t, errorOf(client.Append(ctx, "default", job, options...)))
		for _, header := range []string{"traceparent", "X-B3-SpanId"} {
			receipt, err := send(header)
			must(t, err)
			wantEqual(t, receipt.Duplicate, true)
		}
		wantError(t, errorOf(send("tenant")), sidelog.IdempotencyKeyReused)
	}
}

func TestWaitsLeaveRoomForOtherRequestsAndEndWithClose(t *testing.T) {
	const waiters = 1000
	admin := newClient(t)
	enqueue(t, admin, "jobs", 2)
	client := &sidelog.Client{Addresses: admin.Addresses, Patience: time.Nanosecond} // A refused request is not retried.
	defer client.Close()
	results := make(chan error, 2*waiters)
	for i := range uint64(2 * waiters) {
		go func() { results <- errorOf(client.WaitForJob(ctx, "jobs", "g", i%2)) }()
	}
	select {
	case err := <-results:
		t.Fatalf("a wait ended before its job: %v", err)
	case <-time.After(time.Second):
	}
	must(t, client.CancelJob(ctx, "jobs", "g", 0))
	for range waiters {
		must(t, <-results)
	}
	client.Close()
	for range waiters {
		wantError(t, <-results, sidelog.ClientClosed)
	}
}

func TestAResultIsStoredWithoutHTMLEscapes(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 1)
	must(t, client.EnsureGroup(ctx, "jobs", "g", sidelog.GroupSettings{Results: time.Hour}))
	handler := sidelog.Returning(func(context.Context, *sidelog.Job) (string, error) { return "<&>é\u2028\\u2028", nil })
	must(t, client.Work(ctx, "jobs", "g", handler, sidelog.WorkOptions{UntilEmpty: true}))
	wantEqual(t, string(statusOf(t, client, "jobs", 0).Result), "\"<&>é\u2028\\\\u2028\"")
}

func TestDecodeResultKeepsLargeIntegers(t *testing.T) {
	status := sidelog.JobStatus{Outcome: sidelog.OutcomeDone, ResultState: sidelog.ResultPresent}
	status.Result = []byte(`{"Any":{"list":[9007199254740993,7,0.5,null]},"Number":1}`)
	var result struct {
		Any    any
		Number json.Number
	}
	must(t, status.DecodeResult(&result))
	wantEqual[any](t, result.Any, map[string]any{"list": []any{json.Number("9007199254740993"), 7.0, 0.5, nil}})
	wantEqual(t, result.Number, "1")
}

func TestErrorsStartWithTheNameOfTheirCode(t *testing.T) {
	client := newClient(t)
	for _, err := range []error{
		errorOf(client.Append(ctx, "missing", job)),
		errorOf(client.Append(ctx, "default", job, sidelog.Replace())),
		&sidelog.ServerError{Code: 999},
		&sidelog.KeyChangedError{},
	} {
		if !strings.HasPrefix(err.Error(), fmt.Sprint(sidelog.CodeOf(err), ": ")) {
			t.Error(err)
		}
	}
}

func TestFetchKeyReadsFromTheEarliestKeptRecord(t *testing.T) {
	client := newClient(t)
	must(t, client.CreateLogWithKeyIndex(ctx, "keys"))
	for range 3 {
		must(t, errorOf(client.Append(ctx, "keys", sidelog.Record{Key: []byte("k")})))
	}
	runCommand(t, client, "log", "trim", "keys", "1")
	wantError(t, errorOf(client.FetchKey(ctx, "keys", "k", sidelog.FetchKeyOptions{})), sidelog.OffsetOutOfRange)
	history, err := client.FetchKey(ctx, "keys", "k", sidelog.FetchKeyOptions{From: sidelog.Earliest})
	must(t, err)
	wantEqual(t, len(history.Records), 2)
}
