package sidelog

import (
	"context"
	"encoding/hex"
	"errors"
	"time"
)

// A LogStatus is the result of DescribeLog.
type LogStatus struct {
	Name     string
	UID      string // changes when the log is recreated, undeleted or restored; see InLog
	Start    uint64 // the offset of the earliest kept record
	End      uint64 // the offset after the last committed record
	Bytes    uint64 // the stored size
	Created  time.Time
	Leader   string // the name of the leading node, or "" if none is known
	Settings LogSettings
	// IsPartial is true if the server lacks budgets. BudgetBytes, DropRead, KeyIndex and IdempotencyWindow are
	// then unknown.
	IsPartial bool
}

// DescribeLog returns the offsets, size and settings of a log, including every change that was acknowledged before
// the call.
func (c *Client) DescribeLog(ctx context.Context, log string) (status LogStatus, err error) {
	var pin message
	const tlvCurrent = 4 // the leader must confirm the description
	current := message{}.u16(tlvCurrent).sized(nil)
	r := &request{op: opDescribeLog, payload: message{}.text(log).sized(current), acceptsNewCluster: true}
	r.parse = func(answer *reader) {
		status, pin = readLog(answer)
		answer.end()
	}
	if err := c.call(ctx, r); err != nil {
		return LogStatus{}, err
	}
	c.remember(log, pin)
	r = &request{op: opDescribeBudget, payload: message{}.text(log).sized(pin), needs: featureBudget}
	r.parse = func(answer *reader) {
		s := &status.Settings
		s.BudgetBytes, s.DropRead = answer.u64(), answer.flag()
		answer.u64() // bytes
		s.IdempotencyWindow, s.KeyIndex = answer.longMs(), answer.flag()
		answer.take(16) // log_uid
		answer.end()
	}
	if err = c.call(ctx, r); errors.Is(err, UnsupportedFeature) {
		status.IsPartial, err = true, nil
	}
	return status, err
}

// ListLogs returns the names of the logs that start with prefix.
func (c *Client) ListLogs(ctx context.Context, prefix string) (names []string, err error) {
	r := &request{op: opListLogs, payload: message{}.text(prefix).sized(nil), acceptsNewCluster: true}
	r.parse = func(frames *reader) {
		for len(frames.rest) > 0 {
			for range frames.u16() {
				status, _ := readLog(frames)
				names = append(names, status.Name)
			}
			frames.ext()
		}
	}
	if err := c.call(ctx, r); err != nil {
		return nil, err
	}
	return names, nil
}

// TrimLog deletes the records before an offset.
func (c *Client) TrimLog(ctx context.Context, log string, offset uint64) error {
	if err := checkOffset(offset); err != nil {
		return err
	}
	pin, err := c.resolveIdentity(ctx, log)
	if err != nil {
		return certainError{err}
	}
	r := &request{op: opTrim, payload: message{}.text(log).u64(offset).sized(pin)}
	r.parse = func(answer *reader) { _, _ = answer.u64(), answer.end() }
	return c.callPinned(ctx, log, r)
}

// DeleteLog deletes a log with its groups, crons and scheduled records, and then calls Forget.
func (c *Client) DeleteLog(ctx context.Context, log string) error {
	r := &request{op: opDeleteLog, payload: message{}.text(log).sized(nil), parse: readEmpty, isUnsafeToRepeat: true}
	if err := c.call(ctx, r); err != nil {
		return err
	}
	c.Forget(log)
	c.pools.Delete(log)
	return nil
}

func readLog(r *reader) (status LogStatus, pin message) {
	name, uid := r.sized(), r.take(16)
	status.Name, status.UID, pin = string(name), hex.EncodeToString(uid), critical(tlvLogUID, uid)
	status.Start, status.End = r.u64(), r.u64()
	r.u64() // fence
	status.Bytes, status.Created = r.u64(), r.time()
	r.u64() // term
	status.Leader = string(r.sized())
	for range r.u16() {
		_, _ = r.sized(), r.u8() // a replica's node and role
	}
	s := &status.Settings
	r.u8() // durability
	s.Replication = r.u8()
	r.u32() // interval_ms
	s.RetainBytes, s.Retention = r.u64(), r.longMs()
	r.u64() // segment_bytes
	s.Uncompressed = r.u8() == uncompressedOnly
	return status, pin
}
