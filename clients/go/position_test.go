package sidelog_test

import (
	"context"
	"testing"

	"sidelog"
)

func openPosition(t *testing.T, client *sidelog.Client, name string) *sidelog.Position {
	position, err := client.OpenPositionContext(ctx, "orders", name)
	must(t, err)
	return position
}

func skipRecord(sidelog.Record) error { return nil }

func TestAPositionKnowsWhoMovedIt(t *testing.T) {
	direct := newClient(t)
	enqueue(t, direct, "orders", 0)

	t.Run("a second reader is refused at the same offset", func(t *testing.T) {
		first, second := openPosition(t, direct, "shared"), openPosition(t, direct, "shared")
		must(t, first.StoreContext(ctx, 1))
		wantError(t, second.StoreContext(ctx, 1), sidelog.PositionMismatch)
	})
	t.Run("a resent store finds its own change", func(t *testing.T) {
		position := openPosition(t, lossyProxy(t, direct.Addresses[0], "resent"+encoded(1), func() {}), "resent")
		must(t, position.StoreContext(ctx, 1))
		must(t, position.StoreContext(ctx, 2))
	})
	t.Run("a lone reader continues after two stores with an unknown outcome", func(t *testing.T) {
		first, cancelFirst := context.WithCancel(ctx)
		second, cancelSecond := context.WithCancel(ctx)
		inner := lossyProxy(t, direct.Addresses[0], "lone"+encoded(1), cancelFirst)
		client := lossyProxy(t, inner.Addresses[0], "lone"+encoded(2), cancelSecond)
		position := openPosition(t, client, "lone")
		wantError(t, position.StoreContext(first, 1), sidelog.ErrOutcomeUnknown)
		openPosition(t, client, "other") // This waits for a new connection.
		wantError(t, position.StoreContext(second, 2), sidelog.ErrOutcomeUnknown)
		wantEqual(t, openPosition(t, direct, "lone").Offset, 1)
		must(t, position.StoreContext(ctx, 3))
		other := openPosition(t, direct, "lone")
		wantEqual(t, other.Offset, 3)

		must(t, other.StoreContext(ctx, 2)) // This offset is no longer in doubt.
		wantError(t, position.StoreContext(ctx, 4), sidelog.PositionMismatch)
	})
}

// encoded returns a small offset as it appears in a request.
func encoded(offset byte) string { return string([]byte{7: offset}) }

func TestANewPositionIsAtTheStartOfItsLog(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "orders", 2)
	must(t, client.TrimLog(ctx, "orders", 1))
	position := openPosition(t, client, "audit")
	wantEqual(t, position.Offset, 1)
	wantEqual(t, openPosition(t, client, "audit").IsStored(), false)

	must(t, client.TrimLog(ctx, "orders", 2))
	following, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- position.Read(following, skipRecord, sidelog.Follow()) }()
	eventually(t, func() bool { return openPosition(t, client, "audit").IsStored() })
	stop()
	wantError(t, <-ended, context.Canceled)
	wantEqual(t, openPosition(t, client, "audit").Offset, 2)

	must(t, openPosition(t, client, "polling").Read(ctx, skipRecord))
	wantEqual(t, openPosition(t, client, "polling").IsStored(), true)
}

func TestAReadChecksTheUIDAndTermOfAnOffset(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "orders", 2)
	status, err := client.DescribeLog(ctx, "orders")
	must(t, err)
	var term uint64
	must(t, client.Read(ctx, "orders", 0, skipRecord, sidelog.TrackTerm(&term)))
	resume := func(uid string, term uint64) error {
		restarted := connect(t, &sidelog.Client{Addresses: client.Addresses})
		return restarted.Read(ctx, "orders", 1, skipRecord, sidelog.InLog(uid), sidelog.TrackTerm(&term))
	}
	must(t, resume(status.UID, term))
	wantError(t, resume(status.UID, term+1), sidelog.LogChanged)
	wantError(t, resume("", term), sidelog.InvalidArgument)
	wantError(t, openPosition(t, client, "p").Read(ctx, skipRecord, sidelog.InLog(status.UID)), sidelog.InvalidArgument)

	must(t, client.DeleteLog(ctx, "orders"))
	enqueue(t, client, "orders", 2)
	wantError(t, resume(status.UID, 0), sidelog.LogChanged)
}
