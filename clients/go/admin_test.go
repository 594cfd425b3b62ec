package sidelog_test

import (
	"context"
	"errors"
	"log"
	"strings"
	"testing"
	"time"

	"sidelog"
)

func TestLogSettingsAreAppliedAndRemoved(t *testing.T) {
	client := newClient(t)
	want := sidelog.LogSettings{
		Retention: time.Hour, RetainBytes: 1 << 30, BudgetBytes: 1 << 31, DropRead: true,
		KeyIndex: true, Uncompressed: true, IdempotencyWindow: time.Minute, Replication: 1,
	}
	check := func(name string) {
		t.Helper()
		status, err := client.DescribeLog(ctx, name)
		must(t, err)
		wantEqual(t, status.Settings, want)
	}
	wantError(t, client.EnsureLog(ctx, "new", sidelog.LogSettings{Retention: 3600}), sidelog.InvalidArgument)
	wantError(t, errorOf(client.DescribeLog(ctx, "new")), sidelog.LogNotFound)
	for _, name := range []string{"new", "default"} {
		must(t, client.EnsureLog(ctx, name, want))
		must(t, client.EnsureLog(ctx, name, sidelog.LogSettings{}))
		check(name)
	}
	off := sidelog.Ptr(false)
	changes := sidelog.LogChanges{Retention: new(time.Duration), DropRead: off, KeyIndex: off, Uncompressed: off}
	must(t, client.AlterLog(ctx, "new", changes))
	want.Retention, want.DropRead, want.KeyIndex, want.Uncompressed = 0, false, false, false
	check("new")
}

func TestGroupSettingsAreAppliedAndRemoved(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 3)
	want := sidelog.GroupSettings{
		Lease: time.Minute, MaxAttempts: 3, Delay: 2 * time.Second, MaxDelay: time.Hour, DeadLog: "dead",
		Results: 2 * time.Hour, Timeout: 3 * time.Hour, MaxHeld: 4, RateLimit: 5, RatePer: 6 * time.Second,
		Paused: true, NoIsolation: true, SharesDeadLog: true, Fair: true, MaxHeldPerKey: 2,
	}
	given := want
	given.From = sidelog.FromOffset(2)
	for name, backlog := range map[string]uint64{"g": 3, "new": 1} {
		must(t, client.EnsureGroup(ctx, "jobs", name, given))
		group, err := client.DescribeGroup(ctx, "jobs", name)
		must(t, err)
		wantEqual(t, group.Settings, want)
		wantEqual(t, group.Backlog, backlog)
	}
	labels := map[string]*string{"team": sidelog.Ptr("mail"), "old": nil}
	changes := sidelog.GroupChanges{Delay: new(time.Duration), Paused: new(bool), Labels: labels}
	must(t, client.AlterGroup(ctx, "jobs", "g", changes))
	want.Delay, want.Paused = 0, false
	group, err := client.DescribeGroup(ctx, "jobs", "g")
	must(t, err)
	wantEqual(t, group.Settings, want)
	wantEqual(t, group.Labels, map[string]string{"team": "mail"})
}

func TestDeadJobsAreListedAndRetriedBeyondOnePage(t *testing.T) {
	const count = 1200
	client := newClient(t)
	enqueue(t, client, "jobs", 0)
	producer, err := client.NewProducerContext(ctx, "jobs", "")
	must(t, err)
	must(t, producer.AppendContext(ctx, make([]sidelog.Record, count)...))
	fail := func(context.Context, *sidelog.Job) error { return errors.New("failed") }
	must(t, client.Work(ctx, "jobs", "g", fail, sidelog.WorkOptions{Parallel: 200, UntilEmpty: true, Logger: quiet}))
	must(t, client.DiscardJob(ctx, "jobs", "g", 7))
	listed := map[uint64]bool{}
	must(t, client.ListJobs(ctx, "jobs", "g", sidelog.JobDead, func(offset uint64, _ sidelog.JobStatus) error {
		listed[offset] = true
		return nil
	}))
	retried, left, err := client.RetryDead(ctx, "jobs", "g")
	must(t, err)
	group, err := client.DescribeGroup(ctx, "jobs", "g")
	must(t, err)
	wantEqual(t, []uint64{uint64(len(listed)), retried, group.Backlog, left}, []uint64{count - 1, count - 1, count - 1, 0})
}

func TestAJobHasItsAppendClaimAndSettlementTimes(t *testing.T) {
	client := newClient(t)
	times := []time.Time{time.Now()}
	enqueue(t, client, "jobs", 1)
	must(t, client.EnsureGroup(ctx, "jobs", "g", sidelog.GroupSettings{Results: time.Hour}))
	handler := func(_ context.Context, job *sidelog.Job) error {
		times = append(times, job.AppendTime)
		return nil
	}
	must(t, client.Work(ctx, "jobs", "g", handler, sidelog.WorkOptions{UntilEmpty: true}))
	status := statusOf(t, client, "jobs", 0)
	times = append(times, status.ClaimedAt, status.SettledAt, time.Now())
	for i, later := range times[1:] {
		if later.Before(times[i].Add(-time.Second)) {
			t.Fatalf("the times are out of order: %v", times)
		}
	}
}

func TestForgetAcceptsTheLogOfAReplacedServer(t *testing.T) {
	t.Parallel()
	address, stop := serve(t, privateAddress())
	client := connect(t, &sidelog.Client{Addresses: []string{address}})
	enqueue(t, client, "jobs", 1)
	stop()
	serve(t, address)
	enqueue(t, connect(t, &sidelog.Client{Addresses: []string{address}}), "jobs", 1)
	wantError(t, client.CancelJob(ctx, "jobs", "g", 0), sidelog.WrongCluster)
	client.Forget("jobs")
	must(t, client.CancelJob(ctx, "jobs", "g", 0))
}

func TestACertificateWithoutItsKeyCausesAWarning(t *testing.T) {
	var output strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&output)
	t.Setenv("SIDELOG_TLS_CERT", "cert.pem")
	must(t, errorOf(sidelog.FromEnv()))
	wantEqual(t, strings.Count(output.String(), "SIDELOG_TLS_CERT is ignored because SIDELOG_TLS_KEY is not set"), 1)
}

func TestGroupThatIsCreatedAgainSkipsFinishedJobs(t *testing.T) {
	client := newClient(t)
	must(t, errorOf(client.Append(ctx, "default", sidelog.Record{Value: []byte("finished")})))
	must(t, client.CreateGroup(ctx, "default", "again", sidelog.GroupSettings{From: sidelog.FromLatest()}))
	backlogs := []uint64{0, 0, 1}
	for i, settings := range []sidelog.GroupSettings{{}, {MaxHeld: 1}, {From: sidelog.FromEarliest()}} {
		must(t, client.DeleteGroup(ctx, "default", "again"))
		must(t, client.CreateGroup(ctx, "default", "again", settings))
		status, err := client.DescribeGroup(ctx, "default", "again")
		must(t, err)
		wantEqual(t, status.Backlog, backlogs[i])
	}
}
