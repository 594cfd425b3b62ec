package sidelog_test

import (
	"context"
	"errors"
	"testing"

	"sidelog"
)

// The test libraries/follow-key covers restarts, failovers and servers without the feature.
func TestAFollowerEndsWithTheOffsetAtWhichToContinue(t *testing.T) {
	client := newClient(t)
	must(t, client.CreateLogWithKeyIndex(ctx, "chat"))
	add := func(keys ...string) {
		for _, key := range keys {
			must(t, errorOf(client.Append(ctx, "chat", keyed(key, "text"))))
		}
	}
	// follow expects exactly one record, at offset, and runs action for it.
	follow := func(ctx context.Context, from, offset, wantNext uint64, wantErr error, action func() error) {
		t.Helper()
		next, err := client.FollowKey(ctx, "chat", "k", from, func(record sidelog.Record) error {
			if record.Offset != offset {
				t.Fatalf("got the offset %d, want %d", record.Offset, offset)
			}
			return action()
		})
		wantError(t, err, wantErr)
		wantEqual(t, next, wantNext)
	}
	add("other", "k", "k", "other")

	failure := errors.New("the handler failed")
	follow(ctx, sidelog.Earliest, 1, 1, failure, func() error { return failure })
	cancelable, cancel := context.WithCancel(ctx)
	follow(cancelable, 1, 1, 2, context.Canceled, func() error { cancel(); return nil })
	follow(ctx, 2, 2, 4, sidelog.ClientClosed, func() error { client.Close(); return nil })

	must(t, client.TrimLog(ctx, "chat", 2))
	follow(ctx, sidelog.Earliest, 2, 4, sidelog.OffsetOutOfRange, func() error {
		add("k", "k")
		return client.TrimLog(ctx, "chat", 5)
	})
	follow(ctx, 5, 5, 6, sidelog.LogChanged, func() error {
		must(t, client.DeleteLog(ctx, "chat"))
		must(t, client.CreateLogWithKeyIndex(ctx, "chat"))
		add("k", "k", "k", "k", "k", "k", "k")
		return nil
	})
}
