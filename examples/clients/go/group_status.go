package sidelog

import (
	"context"
	"time"
)

// A GroupStatus is the result of DescribeGroup and ListGroups.
type GroupStatus struct {
	Name     string
	Settings GroupSettings     // From is always zero
	Labels   map[string]string // only from DescribeGroup

	Backlog       uint64        // jobs that have not ended
	Held, Delayed int           // jobs that are running, and jobs that wait for their next attempt
	DeadWaiting   uint64        // dead jobs that were neither retried nor discarded
	OldestAge     time.Duration // the age of the oldest job in the backlog
	Workers       int           // workers that were active recently

	// These fields are set if the group is fair, ordered by key or limited per key.
	LaneCount       int    // keys with unfinished jobs
	Lanes           []Lane // the ten largest; only from DescribeGroup, and only with the permission read
	ReadAheadPaused string // "lanes", "jobs" or "memory" while that limit keeps later jobs in log order

	// These totals count from the creation of the group.
	Attempts, Done, Dead, Lost, Retried, Snoozed, Canceled, Discarded uint64
}

// DescribeGroup returns the settings and statistics of a group.
func (c *Client) DescribeGroup(ctx context.Context, log, group string) (GroupStatus, error) {
	if group == "" {
		return GroupStatus{}, permanent(InvalidArgument, "the name of the group must not be empty")
	}
	groups, err := c.inspectGroups(ctx, log, group)
	if err != nil {
		return GroupStatus{}, err
	}
	if len(groups) != 1 {
		return GroupStatus{}, violation("it described %d groups instead of one", len(groups))
	}
	return groups[0], nil
}

// ListGroups returns the groups of a log.
func (c *Client) ListGroups(ctx context.Context, log string) ([]GroupStatus, error) {
	return c.inspectGroups(ctx, log, "")
}

func (c *Client) inspectGroups(ctx context.Context, log, group string) (groups []GroupStatus, err error) {
	r := &request{op: opInspectGroups, payload: message{}.text(log).text(group).sized(nil), needs: featureJobs}
	r.parse = func(answer *reader) {
		answer.take(16) // log_uid
		for range answer.u16() {
			groups = append(groups, readGroup(answer))
		}
		ext := answer.end()
		readFairness(groups, ext)
		results := &reader{rest: ext[tlvResults]}
		for i := range min(int(results.u16()), len(groups)) {
			groups[i].Settings.Results = results.ms()
		}
	}
	if err := c.call(ctx, r); err != nil {
		return nil, err
	}
	return groups, nil
}

func readGroup(r *reader) (g GroupStatus) {
	g.Name, g.Settings = string(r.sized()), readBasicSettings(r)
	r.take(16) // lowest_offset, next_offset
	g.Backlog = r.u64()
	r.u32() // waiting
	g.Held, g.Delayed = int(r.u32()), int(r.u32())
	r.take(8) // dying, waiting_claims
	g.OldestAge, g.Attempts = r.longMs(), r.u64()
	r.take(16) // redeliveries, expired_leases
	g.Done, g.Dead, g.Lost, g.Retried = r.u64(), r.u64(), r.u64(), r.u64()
	_, _ = r.u8(), r.sized() // blocked, blocked_reason
	for range r.u16() {
		_, _ = r.take(19), r.sized() // an open record
	}
	s := &g.Settings
	s.Paused, s.MaxHeld, s.RateLimit, s.RatePer = r.flag(), r.u32(), r.u32(), r.ms()
	s.Timeout, s.NoIsolation, s.SharesDeadLog = r.ms(), !r.flag(), r.flag()
	g.Snoozed, g.Canceled, g.Discarded, g.DeadWaiting = r.u64(), r.u64(), r.u64(), r.u64()
	r.take(16) // wait_ms, unattended_ms
	g.Workers = int(r.u32())
	for range r.u16() {
		_, _, _ = r.sized(), r.sized(), r.take(12) // a worker
	}
	g.Labels = map[string]string{}
	for range r.u16() {
		key := string(r.sized())
		g.Labels[key] = string(r.sized())
	}
	return g
}
