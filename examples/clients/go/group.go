package sidelog

import (
	"context"
	"errors"
	"slices"
)

// CreateGroup creates a group, unless it exists with these settings. If it has others, the error is GroupExists.
func (c *Client) CreateGroup(ctx context.Context, log, group string, s GroupSettings) error {
	if err := s.changes().validate(); err != nil {
		return err
	}
	head := message{}.text(log).text(group).flag(s.ByKey).raw(s.From.encode())
	r := &request{parse: func(r *reader) { r.u8(); r.end() }, acceptsNewCluster: true}
	if !s.isBasic() {
		r.op = opDefineGroup
		r.payload, r.needs = s.changes().appendTo(head, s.From.tlvs())
	} else {
		r.op, r.needs = opCreateGroup, featureGroups
		fields := head.u32(uint32(wholeMs(s.Lease))).u16(s.MaxAttempts).
			u32(uint32(wholeMs(s.Delay))).u32(uint32(wholeMs(s.MaxDelay))).text(s.DeadLog)
		r.payload, r.jobsPayload = slices.Clone(fields).sized(nil), fields.sized(s.From.tlvs())
	}
	return c.call(ctx, r)
}

// EnsureGroup creates a group if it is missing, and otherwise applies the non-zero settings. Any number of
// processes may call it at startup. ByKey cannot be enabled on an existing group: the error is GroupExists.
func (c *Client) EnsureGroup(ctx context.Context, log, group string, s GroupSettings) error {
	// CreateGroup also succeeds if s matches the group's original settings, so the comparison is always needed.
	if err := c.CreateGroup(ctx, log, group, s); err != nil && !errors.Is(err, GroupExists) {
		return err
	}
	current, err := c.groupSettings(ctx, log, group)
	if err != nil {
		return err
	}
	if s.ByKey && !current.ByKey {
		return permanent(GroupExists, "group %s exists without ByKey, which cannot change: use a new group", group)
	}
	if s.isBasic() && s.basicOr(current) == current {
		return nil
	}
	return c.AlterGroup(ctx, log, group, s.changes())
}

// AlterGroup changes the settings of a group. Jobs keep their attempts, leases and delays.
func (c *Client) AlterGroup(ctx context.Context, log, group string, changes GroupChanges) error {
	if err := changes.validate(); err != nil {
		return err
	}
	payload, needs := changes.appendTo(message{}.text(log).text(group), nil)
	return c.call(ctx, &request{op: opAlterGroup, payload: payload, parse: readEmpty, needs: needs})
}

// DeleteGroup deletes a group. The log, the dead letters and the results remain.
func (c *Client) DeleteGroup(ctx context.Context, log, group string) error {
	r := &request{op: opDeleteGroup, parse: readEmpty, needs: featureGroups, isUnsafeToRepeat: true}
	r.payload = message{}.text(log).text(group).sized(nil)
	return c.call(ctx, r)
}

func (c *Client) groupSettings(ctx context.Context, log, group string) (s GroupSettings, err error) {
	r := &request{op: opDescribeGroups, payload: message{}.text(log).text(group).sized(nil), needs: featureGroups}
	r.parse = func(answer *reader) {
		_, _, _ = answer.take(16), answer.u16(), answer.sized() // log_uid, count, group
		s = readBasicSettings(answer)
	}
	err = c.call(ctx, r)
	return s, err
}
