package sidelog

import "context"

// A JobFilter selects the jobs that meet all of its conditions. An empty field is no condition.
type JobFilter struct {
	State JobState // any state except JobFinished; JobWaiting includes JobNotReached
	Key   string   // the record's key
	Task  string   // the value of the record's header "task"
	Error string   // text in the job's last error or in the reason for its death, in upper or lower case
}

// FindJobs calls each for the dead and then the unfinished jobs that match a filter, up to the first error. It
// needs the permission read, but no key index. It never lists a job that was appended after its first response.
func (c *Client) FindJobs(
	ctx context.Context, log, group string, filter JobFilter, each func(offset uint64, status JobStatus) error,
) error {
	const oldestFirst, defaultPageSize = 0, 0
	head, err := filter.appendTo(message{}.text(log).text(group))
	if err != nil {
		return err
	}
	pin, err := c.resolveLatest(ctx, log)
	if err != nil {
		return err
	}
	c.remember(log, pin)
	var cursor []byte
	for {
		var offsets []uint64
		var statuses []JobStatus
		r := &request{op: opFindJobs, needs: featureJobSearch}
		r.payload = message{}.raw(head).bytes(cursor).u8(oldestFirst).u16(defaultPageSize).sized(pin)
		r.parse = func(answer *reader) {
			for range answer.u16() {
				offset, status := readJob(answer)
				offsets, statuses = append(offsets, offset), append(statuses, status)
				_, _, _, _ = answer.u8(), answer.bytes(), answer.sized(), answer.u64() // flags, key, task, append_time
			}
			_, _ = answer.u32(), answer.bytes() // scanned, selection
			cursor, _ = answer.bytes(), answer.end()
		}
		if err := c.callPinned(ctx, log, r); err != nil {
			return err
		}
		for i, offset := range offsets {
			c.noteReturned(log, pin, kindOffset, offset, 1)
			if err := each(offset, statuses[i]); err != nil {
				return err
			}
		}
		if len(cursor) == 0 {
			return nil
		}
	}
}

func (f JobFilter) appendTo(m message) (message, error) {
	var states uint8
	for code, state := range jobStates {
		isSelected := f.State == "" || f.State.canonical() == state || f.State == JobWaiting && state == JobNotReached
		if isSelected && state != JobFinished {
			states |= 1 << (code - 1)
		}
	}
	if states == 0 {
		return nil, permanent(InvalidArgument, "State must be that of an unfinished or dead job, not %q", f.State)
	}
	m = appendOptional(m.u8(states), unlessZero(f.Key), func(m message, key string) message { return m.bytes([]byte(key)) })
	m = appendOptional(m, unlessZero(f.Task), message.text)
	m = appendOptional(m, unlessZero(f.Error), message.text)
	return m.flag(false), nil // no cause
}
