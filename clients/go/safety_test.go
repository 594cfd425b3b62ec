package sidelog_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sidelog"
)

func TestTheEncoderRefusesWhatAReaderWould(t *testing.T) {
	client := newClient(t)
	must(t, client.CreateLogWithKeyIndex(ctx, "records"))
	producer, err := client.NewProducerContext(ctx, "records", "")
	must(t, err)
	longest := strings.Repeat("x", 65535)
	header := func(name, value string) []sidelog.Header { return []sidelog.Header{{Name: name, Value: []byte(value)}} }
	for _, record := range []sidelog.Record{
		{Time: 1 << 53},
		{Time: uint64(time.Now().UnixNano())},
		{Time: uint64(time.Time{}.UnixMilli())},
		{Key: []byte(longest + "x")},
		{Headers: header("\xff", "")},
		{Headers: header("\xed\xa0\x80", "")}, // a surrogate
		{Headers: header(longest+"x", "")},
		{Headers: header("h", longest+"x")},
		{Headers: make([]sidelog.Header, 65536)},
	} {
		_, plainErr := client.Append(ctx, "records", record)
		_, laterErr := client.Append(ctx, "records", record, sidelog.After(time.Hour))
		_, conditionalErr := client.AppendIf(ctx, "records", unchanged("", 0), record)
		_, cronErr := client.SetCron(ctx, "records", "c", sidelog.CronSettings{Expression: "@yearly"}, record)
		for _, err := range []error{plainErr, laterErr, conditionalErr, cronErr, producer.AppendContext(ctx, record)} {
			wantError(t, err, sidelog.InvalidArgument)
		}
	}

	atLimits := []sidelog.Record{
		{Time: 1<<53 - 1},
		{Key: []byte(longest)},
		{Headers: slices.Concat(header(longest, longest), header("größe", "\xff"))},
		{Headers: make([]sidelog.Header, 65535)},
	}
	must(t, producer.AppendContext(ctx, atLimits...))
	count := 0
	must(t, client.Read(ctx, "records", 0, func(sidelog.Record) error { count++; return nil }))
	wantEqual(t, count, len(atLimits))
	// The command has the TypeScript decoder, which also checks the names of headers.
	must(t, command(t, t.TempDir(), "consume", "records", "--to", client.Addresses[0]).Run())
}

func TestAnUnknownOutcomeIsRetriableOnlyIfARepeatIsSafe(t *testing.T) {
	direct := newClient(t)
	record := keyed("a", "lost")
	appendWith := func(options ...sidelog.AppendOption) func(*sidelog.Client, string) error {
		return func(client *sidelog.Client, log string) error {
			_, err := client.Append(ctx, log, record, options...)
			return err
		}
	}
	appendIf := func(id uint64) func(*sidelog.Client, string) error {
		return func(client *sidelog.Client, log string) error {
			when := unchanged("a", 0)
			when.AppendID = id
			_, err := client.AppendIf(ctx, log, when, record)
			return err
		}
	}
	later, key := sidelog.After(time.Hour), sidelog.IdempotencyKey("k")
	for log, write := range map[string]func(*sidelog.Client, string) error{
		"plain":            appendWith(),
		"scheduled":        appendWith(later),
		"conditional":      appendIf(0),
		"safe-keyed":       appendWith(key),
		"safe-scheduled":   appendWith(later, key),
		"safe-replacement": appendWith(later, key, sidelog.Replace()),
		"safe-conditional": appendIf(7),
		"producer": func(client *sidelog.Client, log string) error {
			producer, err := client.NewProducerContext(ctx, log, "")
			must(t, err)
			return producer.AppendContext(ctx, record)
		},
		"cron": func(client *sidelog.Client, log string) error {
			_, err := direct.SetCron(ctx, log, "lost", sidelog.CronSettings{Expression: "@yearly"}, job)
			must(t, err)
			_, err = client.RunCron(ctx, log, "lost")
			return err
		},
	} {
		t.Run(log, func(t *testing.T) {
			must(t, direct.CreateLogWithKeyIndex(ctx, log))
			client := lossyProxy(t, direct.Addresses[0], "lost", func() {})
			client.Patience = time.Nanosecond
			err := write(client, log)
			wantError(t, err, sidelog.ErrOutcomeUnknown)
			wantEqual(t, sidelog.IsRetriable(err), strings.HasPrefix(log, "safe-"))
		})
	}
}

func TestAnOffsetThatDoesNotExistYetIsRefused(t *testing.T) {
	client := newClient(t)
	must(t, client.CreateLogWithKeyIndex(ctx, "orders"))
	enqueue(t, client, "orders", 1)
	receipt, err := client.Append(ctx, "orders", job, sidelog.After(time.Hour))
	must(t, err)
	pending, err := client.DescribeScheduled(ctx, "orders", receipt.ScheduledID)
	must(t, err)
	cron, err := client.SetCron(ctx, "orders", "c", sidelog.CronSettings{Expression: "@yearly"}, job)
	must(t, err)
	wantEqual(t, pending.Offset, sidelog.NoOffset)
	wantEqual(t, cron.LastOffset, sidelog.NoOffset)

	for _, offset := range []uint64{sidelog.NoOffset, sidelog.NoOffset + 1} {
		_, jobErr := client.DescribeJob(ctx, "orders", "g", offset)
		_, keyErr := client.FetchKey(ctx, "orders", "k", sidelog.FetchKeyOptions{From: offset})
		_, conditionErr := client.AppendIf(ctx, "orders", unchanged("a", offset), keyed("a", ""))
		for _, err := range []error{
			jobErr, keyErr, conditionErr,
			client.TrimLog(ctx, "orders", offset),
			client.Read(ctx, "orders", offset, skipRecord),
			client.EnsureGroup(ctx, "orders", "late", sidelog.GroupSettings{From: sidelog.FromOffset(offset)}),
			openPosition(t, client, "p").StoreContext(ctx, offset),
		} {
			wantError(t, err, sidelog.InvalidArgument)
		}
	}
	wantError(t, client.TrimLog(ctx, "orders", sidelog.Earliest), sidelog.InvalidArgument)
}
