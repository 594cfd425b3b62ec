package sidelog

import (
	"context"
	"errors"
	"time"
)

// The masks of the compressions that a log accepts.
const uncompressedOnly, defaultCompressions = 1, 3

// LogSettings configures a log. A zero field means the default in a new log, and no change in an existing one.
// For a compacted log, pass the settings to EnsureCompactedLog.
type LogSettings struct {
	Retention         time.Duration // older records are deleted; the default is no limit
	RetainBytes       uint64        // the oldest records are deleted above this size; the default is no limit
	BudgetBytes       uint64        // appends fail with StorageFull above this size; at least 1 MiB
	DropRead          bool          // records are deleted once all groups and positions have passed them
	KeyIndex          bool          // enables FetchKey and AppendIf; an existing log also needs Uncompressed
	Uncompressed      bool          // the log refuses compressed batches
	IdempotencyWindow time.Duration // how long the log remembers an IdempotencyKey; the default is ten minutes
	Replication       uint8         // 1, 3 or 5 replicas; the default follows the number of servers
}

// LogChanges has the fields of LogSettings. A nil field is unchanged, and a pointer to zero removes a limit.
type LogChanges struct {
	Retention         *time.Duration
	RetainBytes       *uint64
	BudgetBytes       *uint64
	DropRead          *bool
	KeyIndex          *bool
	Uncompressed      *bool
	IdempotencyWindow *time.Duration
	Replication       *uint8
}

// CreateLog creates a log with the server's default settings, unless a log of that name exists.
func (c *Client) CreateLog(ctx context.Context, log string) error {
	return c.createLog(ctx, log, LogSettings{})
}

// EnsureLog creates a log if it is missing, and applies the non-zero settings. Any number of processes may call it
// at startup.
func (c *Client) EnsureLog(ctx context.Context, log string, s LogSettings) error {
	if err := s.changes().validate(); err != nil {
		return err
	}
	if err := c.createLog(ctx, log, s); err != nil {
		return err
	}
	return c.AlterLog(ctx, log, s.changes())
}

// AlterLog changes the settings of a log. After an error, some changes may have been applied; the call is safe to
// repeat.
func (c *Client) AlterLog(ctx context.Context, log string, changes LogChanges) error {
	if err := changes.validate(); err != nil {
		return err
	}
	for _, r := range changes.requests() {
		r.payload, r.parse, r.needs = message{}.text(log).raw(r.payload).sized(nil), readEmpty, changes.features()
		if err := c.call(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// createLog applies only the settings that CREATE_LOG carries, but requires a server that supports all of them.
func (c *Client) createLog(ctx context.Context, log string, s LogSettings) error {
	const fsync, syncInterval, segmentBytes = 1, 0, 0
	var compressions uint8
	if s.KeyIndex || s.Uncompressed {
		compressions = uncompressedOnly
	}
	r := &request{op: opCreateLog, needs: s.changes().features(), acceptsNewCluster: true}
	r.payload = message{}.text(log).u8(fsync).u8(s.Replication).u32(syncInterval).
		u64(s.RetainBytes).u64(wholeMs(s.Retention)).u64(segmentBytes).u8(compressions).sized(nil)
	var uid []byte
	r.parse = func(answer *reader) { uid, _ = answer.take(16), answer.end() }
	err := c.call(ctx, r)
	if err == nil {
		c.identities.Store(log, critical(tlvLogUID, uid))
		c.replacements.Delete(log)
		c.lastBatches.Delete(log)
	} else if !errors.Is(err, LogExists) {
		return err
	}
	return nil
}

func (s LogSettings) changes() LogChanges {
	return LogChanges{
		Retention:         unlessZero(s.Retention),
		RetainBytes:       unlessZero(s.RetainBytes),
		BudgetBytes:       unlessZero(s.BudgetBytes),
		DropRead:          unlessZero(s.DropRead),
		KeyIndex:          unlessZero(s.KeyIndex),
		Uncompressed:      unlessZero(s.Uncompressed),
		IdempotencyWindow: unlessZero(s.IdempotencyWindow),
		Replication:       unlessZero(s.Replication),
	}
}

func (l LogChanges) validate() error {
	budget, window := valueOr(l.BudgetBytes, 0), valueOr(l.IdempotencyWindow, time.Second)
	switch replication := valueOr(l.Replication, 1); {
	case budget != 0 && budget < 1<<20:
		return permanent(InvalidArgument, "BudgetBytes must be 0 or at least 1 MiB, not %d", budget)
	case max(budget, valueOr(l.RetainBytes, 0)) >= 1<<53:
		return permanent(InvalidArgument, "BudgetBytes and RetainBytes must be below 2^53; 0 means no limit")
	case window < time.Second || window > 30*24*time.Hour:
		return permanent(InvalidArgument, "IdempotencyWindow must be from one second to 30 days, not %v", window)
	case replication != 1 && replication != 3 && replication != 5:
		return permanent(InvalidArgument, "Replication must be 1, 3 or 5, not %d", replication)
	}
	return checkRetention(valueOr(l.Retention, 0))
}

// checkRetention refuses a number without a unit, which Go reads as nanoseconds and which would delete all records.
func checkRetention(retention time.Duration) error {
	if retention != 0 && retention < time.Second {
		return permanent(InvalidArgument, "Retention must be 0 or at least one second, not %v", retention)
	}
	return nil
}

func (l LogChanges) features() (needs uint64) {
	if l.BudgetBytes != nil || l.DropRead != nil {
		needs |= featureBudget
	}
	if l.KeyIndex != nil {
		needs |= featureKeys
	}
	if l.IdempotencyWindow != nil {
		needs |= featureIdempotency
	}
	return needs
}

// requests returns the ops to send, with the fields that follow the log's name. A key index excludes compression,
// so the index is disabled before ALTER_LOG and enabled after it.
func (l LogChanges) requests() (requests []*request) {
	const dropReadUnchanged = 2
	add := func(op uint8, fields message) { requests = append(requests, &request{op: op, payload: fields}) }
	if l.KeyIndex != nil && !*l.KeyIndex {
		add(opSetKeyIndex, message{}.flag(false))
	}
	if l.Retention != nil || l.RetainBytes != nil || l.Replication != nil || l.Uncompressed != nil {
		add(opAlterLog, l.alterLogFields())
	}
	if l.KeyIndex != nil && *l.KeyIndex {
		add(opSetKeyIndex, message{}.flag(true))
	}
	if l.IdempotencyWindow != nil {
		add(opSetKeyWindow, message{}.u64(wholeMs(*l.IdempotencyWindow)))
	}
	if l.DropRead != nil {
		add(opSetBudget, message{}.u64(valueOr(l.BudgetBytes, none)).flag(*l.DropRead))
	} else if l.BudgetBytes != nil {
		add(opSetBudget, message{}.u64(*l.BudgetBytes).u8(dropReadUnchanged))
	}
	return requests
}

func (l LogChanges) alterLogFields() message {
	retainMs, compressions := uint64(none), uint8(0)
	if l.Retention != nil {
		retainMs = wholeMs(*l.Retention)
	}
	if valueOr(l.Uncompressed, false) {
		compressions = uncompressedOnly
	} else if l.Uncompressed != nil {
		compressions = defaultCompressions
	}
	return message{}.u64(valueOr(l.RetainBytes, none)).u64(retainMs).u8(valueOr(l.Replication, 0)).u8(compressions)
}
