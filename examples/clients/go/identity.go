package sidelog

import (
	"context"
	"errors"
	"fmt"
	"math"
)

// NoOffset stands for an offset that does not exist yet: that of a scheduled record that has not been appended, or of
// a cron that has never run. Calls that need an offset refuse it.
const NoOffset uint64 = math.MaxInt64

func checkOffset(offset uint64) error {
	const offsetMax = 1<<53 - 1
	if offset == NoOffset {
		const advice = "DescribeScheduled or ListCrons returns its offset once it has been appended"
		return permanent(InvalidArgument, "a scheduled record or a cron that has not run has no offset: %s", advice)
	}
	if offset > offsetMax {
		return permanent(InvalidArgument, "an offset must be below 2^53, not %d", offset)
	}
	return nil
}

// Forget makes the client accept the log that now has this name. Discard the offsets and IDs of the old log first.
//
// A recreated or restored log reuses offsets and scheduled IDs. The client therefore remembers the first log that
// it sees under each name, and calls about single jobs or scheduled records fail with LogChanged in any other,
// unless the new log has returned their offset or ID to this client.
func (c *Client) Forget(log string) {
	c.identities.Delete(log)
	c.replacements.Delete(log)
	c.keyedPins.Delete(log)
	c.lastBatches.Delete(log)
	c.readClusters.Store(log, clusterID{})
}

// isForgotten reports whether Forget has allowed requests for the log to go to a new cluster.
func (c *Client) isForgotten(log string) bool {
	cluster, _ := c.readClusters.Load(log)
	return cluster == clusterID{}
}

// remember stores a log_uid field, unless the client already has one for this name.
func (c *Client) remember(log string, pin message) {
	if pin != nil && c.identityOf(log) == nil {
		c.identities.LoadOrStore(log, pin)
	}
}

// identityOf returns the log_uid field of the remembered log, or nil.
func (c *Client) identityOf(log string) message {
	stored, _ := c.identities.Load(log)
	pin, _ := stored.(message)
	return pin
}

// callPinned is call for a request whose payload has an offset or ID, and the log's identity if that is known.
func (c *Client) callPinned(ctx context.Context, log string, r *request) error {
	r.acceptsNewCluster = c.isForgotten(log)
	err := c.call(ctx, r)
	if errors.Is(err, LogChanged) {
		return fmt.Errorf("%w; discard the old log's offsets and IDs, then call Forget(%q)", err, log)
	}
	return err
}

// An identityLookup is a DESCRIBE_LOG request that concurrent callers share.
type identityLookup struct {
	done chan struct{}
	pin  message
	err  error
}

// resolveIdentity returns the remembered identity of a log, or else the current one, which it does not remember.
func (c *Client) resolveIdentity(ctx context.Context, log string) (message, error) {
	if pin := c.identityOf(log); pin != nil || ctx.Err() != nil {
		return pin, ctx.Err()
	}
	stored, isRunning := c.lookups.LoadOrStore(log, &identityLookup{done: make(chan struct{})})
	lookup := stored.(*identityLookup)
	if !isRunning {
		go func() {
			r := &request{op: opDescribeLog, payload: message{}.text(log).sized(nil)}
			r.parse = func(answer *reader) { _, lookup.pin = readLog(answer) }
			lookup.err = c.callPinned(context.Background(), log, r)
			c.lookups.Delete(log)
			close(lookup.done)
		}()
	}
	select {
	case <-lookup.done:
		return lookup.pin, lookup.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
