package sidelog

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"
)

// EnsureCompactedLog is EnsureLog for a log that keeps the latest record of each key beyond s.Retention, which must
// be set. A record with a key and a nil Value is a tombstone, and deletes the key. Compaction implies KeyIndex and
// Uncompressed, and cannot be turned off.
func (c *Client) EnsureCompactedLog(ctx context.Context, log string, s LogSettings) error {
	switch {
	case s.Retention == 0:
		return permanent(InvalidArgument, "a compacted log must have a Retention, for example 7 days")
	case s.RetainBytes != 0:
		return permanent(InvalidArgument, "a compacted log cannot have RetainBytes, which deletes current values: use BudgetBytes")
	case s.DropRead:
		return permanent(InvalidArgument, "a compacted log cannot have DropRead, which deletes current values")
	}
	if err := s.changes().validate(); err != nil {
		return err
	}
	// This check comes first, so that a server without compaction is not left with a new log.
	if _, err := c.DescribeCompaction(ctx, log); err != nil && !errors.Is(err, LogNotFound) {
		return certainError{err}
	}
	// The log gets its retention last, so that a failure leaves no log that deletes current values.
	retention := s.Retention
	s.Retention, s.KeyIndex, s.Uncompressed = 0, false, true
	if err := c.EnsureLog(ctx, log, s); err != nil {
		return err
	}
	return c.EnableCompaction(ctx, log, retention)
}

// EnableCompaction permanently turns an existing Uncompressed log into a compacted one, and then applies the
// retention. A retention of 0 keeps the log's own, which must be set. If the log has positions, a warning is logged
// with slog, because their readers will receive copies.
func (c *Client) EnableCompaction(ctx context.Context, log string, retention time.Duration) error {
	if err := checkRetention(retention); err != nil {
		return err
	}
	var positions uint32
	r := &request{op: opEnableCompaction, needs: featureCompaction}
	r.payload = message{}.text(log).u64(wholeMs(retention)).sized(nil)
	r.parse = func(answer *reader) { positions, _ = answer.u32(), answer.end() }
	if err := c.call(ctx, r); err != nil {
		return err
	}
	if positions > 0 {
		const text = "sidelog: the log is now compacted: readers of its positions will get unchanged values again, as copies"
		slog.Warn(text, "log", log, "positions", positions)
	}
	return nil
}

// A CompactionStatus is the result of DescribeCompaction.
type CompactionStatus struct {
	Enabled        bool      // the log is compacted; otherwise all other fields are zero
	Counted        time.Time // when the leader counted the next three fields; zero before the first count
	LiveKeys       uint64    // the number of keys that have a value
	LiveBytes      uint64    // the size of the latest records of those keys
	GarbageBytes   uint64    // the size of all other retained records
	KeylessExpired uint64    // the number of records that compaction has deleted because they had no key
	OverdueNodes   []string  // the nodes that may still have erased values after the deadline
	Failure        string    // why compaction cannot continue, or "" if it can

	TableStart      uint64 // the offset below which no record is a key's current value
	KeylessRetained uint64 // the number of records without a key that the log still has
}

// DescribeCompaction reports whether a log is compacted, its live keys and garbage, and any overdue erasure.
func (c *Client) DescribeCompaction(ctx context.Context, log string) (status CompactionStatus, err error) {
	if err := c.call(ctx, compactionRequest(log, nil, &status)); err != nil {
		return CompactionStatus{}, err
	}
	return status, nil
}

// compactionRequest returns a DESCRIBE_COMPACTION that stores its response in status.
func compactionRequest(log string, pin message, status *CompactionStatus) *request {
	const tlvTableStart, tlvKeylessRetained = 1, 2
	r := &request{op: opDescribeCompaction, needs: featureCompaction, acceptsNewCluster: true}
	r.payload = message{}.text(log).sized(pin)
	r.parse = func(answer *reader) {
		status.Enabled, status.Counted = answer.flag(), answer.time()
		status.LiveKeys, status.LiveBytes, status.GarbageBytes = answer.u64(), answer.u64(), answer.u64()
		status.KeylessExpired = answer.u64()
		for range answer.u16() {
			status.OverdueNodes = append(status.OverdueNodes, string(answer.sized()))
		}
		status.Failure = string(answer.sized())
		ext := answer.end()
		status.TableStart = (&reader{rest: ext[tlvTableStart]}).u64()
		status.KeylessRetained = (&reader{rest: ext[tlvKeylessRetained]}).u64()
	}
	return r
}

// IsCopy reports whether compaction has appended this unchanged record again. Time then has the original's time.
// The mark is lost if you replace AppendTime or serialize the record.
func (r Record) IsCopy() bool { return r.AppendTime.Location() == copyLocation() }

func (r *Record) markAsCopy() { r.AppendTime = r.AppendTime.In(copyLocation()) }

// copyLocation returns a clone of time.Local, whose address marks the AppendTime of a copy. The mark is not a field
// of Record, because programs with unkeyed Record literals would no longer compile.
var copyLocation = sync.OnceValue(func() *time.Location {
	_ = time.Local.String() // The time package loads the local zone at its first use.
	location := *time.Local
	return &location
})

// isCopy reports whether the batch with this sequence holds copies. No client can store such a batch.
func (s sequence) isCopy() bool { return s.producer == 1<<53-3 && s.epoch == 2 }
