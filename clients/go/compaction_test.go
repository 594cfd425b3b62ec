package sidelog_test

import (
	"context"
	"log"
	"strings"
	"testing"
	"time"

	"sidelog"
)

var hourly = sidelog.LogSettings{Retention: time.Hour}

// Programs that were written against release 0.10 may have these literals, so the structs cannot get another field.
var (
	_ = struct {
		Key, Value   []byte
		Time, Offset uint64
		Headers      []sidelog.Header
		AppendTime   time.Time
	}(sidelog.Record{})
	_ = struct {
		Retention                        time.Duration
		RetainBytes, BudgetBytes         uint64
		DropRead, KeyIndex, Uncompressed bool
		IdempotencyWindow                time.Duration
		Replication                      uint8
	}(sidelog.LogSettings{})
)

func settingsOf(t *testing.T, client *sidelog.Client, log string) sidelog.LogSettings {
	status, err := client.DescribeLog(ctx, log)
	must(t, err)
	return status.Settings
}

func TestALogGetsItsRetentionOnlyOnceItIsCompacted(t *testing.T) {
	client := newClient(t)
	for _, invalid := range []sidelog.LogSettings{
		{}, {Retention: 3600}, {Retention: time.Hour, RetainBytes: 1}, {Retention: time.Hour, DropRead: true},
	} {
		wantError(t, client.EnsureCompactedLog(ctx, "new", invalid), sidelog.InvalidArgument)
	}
	wantError(t, errorOf(client.DescribeCompaction(ctx, "new")), sidelog.LogNotFound)

	// The caller gives up after the server has executed CREATE_LOG, whose payload begins with these bytes.
	cancelable, cancel := context.WithCancel(ctx)
	interrupted := lossyProxy(t, client.Addresses[0], "\x00\x03new\x01", cancel)
	wantError(t, interrupted.EnsureCompactedLog(cancelable, "new", hourly), context.Canceled)
	wantEqual(t, settingsOf(t, client, "new").Retention, 0)
	enqueue(t, client, "jobs", 0)
	wantError(t, client.EnsureCompactedLog(ctx, "jobs", hourly), sidelog.InvalidArgument)
	wantEqual(t, settingsOf(t, client, "jobs").Retention, 0)

	must(t, client.EnsureCompactedLog(ctx, "new", sidelog.LogSettings{Retention: time.Hour, BudgetBytes: 1 << 30}))
	must(t, client.EnableCompaction(ctx, "new", 0))
	got := settingsOf(t, client, "new")
	wantEqual(t, []any{got.Retention, got.BudgetBytes, got.KeyIndex}, []any{time.Hour, uint64(1 << 30), true})
	for name, want := range map[string]bool{"new": true, "jobs": false} {
		status, err := client.DescribeCompaction(ctx, name)
		must(t, err)
		wantEqual(t, status.Enabled, want)
	}
}

// This test replaces the default logger's output, so it does not run in parallel.
func TestCompactingALogWithPositionsCausesOneWarning(t *testing.T) {
	address, _ := serve(t, "")
	client := connect(t, &sidelog.Client{Addresses: []string{address}})
	var output strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&output)
	position, err := client.OpenPositionContext(ctx, "default", "audit")
	must(t, err)
	must(t, position.StoreContext(ctx, 0))
	for range 2 {
		must(t, client.EnsureCompactedLog(ctx, "default", hourly))
	}
	wantEqual(t, strings.Count(output.String(), "as copies log=default positions=1"), 1)
}

func TestEveryAppendKeepsATombstoneApartFromAnEmptyValue(t *testing.T) {
	client := newClient(t)
	for name, value := range map[string][]byte{"tombstones": nil, "empty": {}} {
		must(t, client.EnsureCompactedLog(ctx, name, hourly))
		record := sidelog.Record{Key: []byte("k"), Value: value}
		must(t, errorOf(client.AppendIf(ctx, name, unchanged("k", 0), record)))
		must(t, errorOf(client.Append(ctx, name, record)))
		must(t, errorOf(client.Append(ctx, name, record, sidelog.IdempotencyKey("once"))))
		must(t, errorOf(client.Append(ctx, name, record, sidelog.After(0))))
		producer, err := client.NewProducerContext(ctx, name, "")
		must(t, err)
		must(t, producer.AppendContext(ctx, record))
		must(t, errorOf(client.SetCron(ctx, name, "cron", sidelog.CronSettings{Every: time.Hour}, record)))
		must(t, errorOf(client.RunCron(ctx, name, "cron")))

		var records []sidelog.Record
		eventually(t, func() bool {
			history, err := client.FetchKey(ctx, name, "k", sidelog.FetchKeyOptions{})
			must(t, err)
			records = history.Records
			return len(records) == 6
		})
		must(t, client.Read(ctx, name, 0, func(record sidelog.Record) error {
			records = append(records, record)
			return nil
		}))
		wantEqual(t, len(records), 12)
		for _, record := range records {
			wantEqual(t, []any{record.Value, record.IsCopy()}, []any{value, false})
		}
	}
}
