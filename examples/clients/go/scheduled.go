package sidelog

import (
	"context"
	"time"
)

// A ScheduledState is the stage that a scheduled record has reached.
type ScheduledState string

// The states of a scheduled record.
const (
	ScheduledPending  ScheduledState = "pending"
	ScheduledAppended ScheduledState = "appended"
	ScheduledCanceled ScheduledState = "canceled" // canceled or replaced
	ScheduledUnknown  ScheduledState = "unknown"  // the ID was never issued, or the server has forgotten it
)

// A ScheduledStatus is the result of DescribeScheduled.
type ScheduledStatus struct {
	State  ScheduledState
	Offset uint64 // NoOffset unless the state is ScheduledAppended; it also identifies the record's job
}

// DescribeScheduled returns the state of a scheduled record.
func (c *Client) DescribeScheduled(ctx context.Context, log string, id uint64) (s ScheduledStatus, err error) {
	const pending, appended, canceled = 1, 2, 3
	s.Offset = NoOffset
	r := &request{op: opDescribeScheduled, needs: featureScheduleIDs}
	pin := c.identityFor(log, kindID, id)
	r.payload = message{}.text(log).u64(id).sized(pin)
	r.parse = func(answer *reader) {
		switch state, offset, _ := answer.u8(), answer.u64(), answer.end(); state {
		case pending:
			s.State = ScheduledPending
		case appended:
			s.State, s.Offset = ScheduledAppended, offset
		case canceled:
			s.State = ScheduledCanceled
		default:
			s.State = ScheduledUnknown
		}
	}
	if err = c.callPinned(ctx, log, r); err == nil && s.State == ScheduledAppended {
		c.noteReturned(log, pin, kindOffset, s.Offset, 1)
	}
	return s, err
}

// CancelScheduled returns true if the record will never be appended, and false if it is no longer pending.
func (c *Client) CancelScheduled(ctx context.Context, log string, id uint64) (bool, error) {
	payload := message{}.text(log).u8(0).u16(1).u64(id).sized(c.identityFor(log, kindID, id))
	return c.changeScheduled(ctx, log, &request{op: opCancelScheduled, payload: payload, needs: featureSchedules})
}

// CancelScheduledByKey is CancelScheduled for the record that was scheduled with this IdempotencyKey.
func (c *Client) CancelScheduledByKey(ctx context.Context, log, idempotencyKey string) (bool, error) {
	// A resent request could cancel a record that was scheduled under this key in the meantime.
	r := &request{op: opCancelScheduledKey, needs: featureScheduleIDs, isUnsafeToRepeat: true}
	r.payload = message{}.text(log).bytes([]byte(idempotencyKey)).sized(nil)
	return c.changeScheduled(ctx, log, r)
}

// RunScheduled appends a scheduled record without waiting for its due time. It returns false if the record is no
// longer pending.
func (c *Client) RunScheduled(ctx context.Context, log string, id uint64) (bool, error) {
	payload := message{}.text(log).u16(1).u64(id).sized(c.identityFor(log, kindID, id))
	return c.changeScheduled(ctx, log, &request{op: opRunScheduled, payload: payload, needs: featureSchedules})
}

func (c *Client) changeScheduled(ctx context.Context, log string, r *request) (bool, error) {
	const notYours = 2
	var outcome uint8
	r.parse = func(answer *reader) { _, outcome = answer.u64(), answer.outcome() }
	switch err := c.callPinned(ctx, log, r); {
	case err != nil:
		return false, err
	case outcome == notYours:
		return false, permanent(Forbidden, "another identity has scheduled this record")
	case outcome != outcomeOK && r.wasInDoubt:
		return false, inDoubt(permanent(ConnectionLost, "the record is not pending, possibly because of this call"))
	}
	return outcome == outcomeOK, nil
}

// A ScheduledRecord is a record that waits for its due time.
type ScheduledRecord struct {
	ID          uint64
	Due         time.Time
	ScheduledBy string  // the identity that scheduled the record
	Record      *Record // nil if the stored record is corrupt
}

// ListScheduled calls each for the pending records of a log in the order of their due times, up to the first error.
func (c *Client) ListScheduled(ctx context.Context, log string, each func(ScheduledRecord) error) error {
	const flagHasMore, pageSize = 1, 1000
	var afterDue, afterID uint64
	for pin, hasMore := c.latestIdentity(log), true; hasMore; {
		var page []ScheduledRecord
		r := &request{op: opListScheduled, needs: featureSchedules}
		r.payload = message{}.text(log).u64(afterDue).u64(afterID).u16(pageSize).sized(pin)
		r.parse = func(answer *reader) {
			flags := answer.u8()
			_, _ = answer.take(24), answer.sized() // pending, next_due, late_ms, blocked
			for range answer.u16() {
				page = append(page, readScheduled(answer))
			}
			hasMore = flags&flagHasMore != 0 && len(page) > 0
			pin, _ = critical(tlvLogUID, answer.take(16)), answer.end()
		}
		if err := c.callPinned(ctx, log, r); err != nil {
			return err
		}
		c.remember(log, pin)
		for _, scheduled := range page {
			c.noteReturned(log, pin, kindID, scheduled.ID, 1)
			if err := each(scheduled); err != nil {
				return err
			}
			afterDue, afterID = uint64(scheduled.Due.UnixMilli()), scheduled.ID
		}
	}
	return nil
}

func readScheduled(r *reader) ScheduledRecord {
	scheduled := ScheduledRecord{ID: r.u64(), Due: r.time(), ScheduledBy: string(r.sized())}
	if record, err := decodeRecord((&reader{rest: r.bytes()}).bytes(), NoOffset); err == nil {
		scheduled.Record = &record
	}
	return scheduled
}
