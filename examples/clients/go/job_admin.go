package sidelog

import (
	"context"
	"math"
)

const changeRun, changeCancel, changeRetry, changeDiscard = 1, 2, 3, 4

// CancelJob prevents further attempts of a job, and cancels the context of its running handler. The error is
// WrongState if the job is already finished or dead.
func (c *Client) CancelJob(ctx context.Context, log, group string, offset uint64) error {
	return c.changeJob(ctx, log, group, offset, changeCancel)
}

// RunJob ends the delay before a job's next attempt. The error is WrongState if the job is running or has ended.
func (c *Client) RunJob(ctx context.Context, log, group string, offset uint64) error {
	return c.changeJob(ctx, log, group, offset, changeRun)
}

// RetryJob gives a dead job a new set of attempts. The error is WrongState if the job is not dead.
func (c *Client) RetryJob(ctx context.Context, log, group string, offset uint64) error {
	return c.changeJob(ctx, log, group, offset, changeRetry)
}

// DiscardJob finishes a dead job without running it. The error is WrongState if the job is not dead.
func (c *Client) DiscardJob(ctx context.Context, log, group string, offset uint64) error {
	return c.changeJob(ctx, log, group, offset, changeDiscard)
}

func (c *Client) changeJob(ctx context.Context, log, group string, offset uint64, action uint8) error {
	if err := checkOffset(offset); err != nil {
		return err
	}
	job := jobRef{log, group, offset, c.identityFor(log, kindOffset, offset)}
	r := &request{op: opChangeJob, payload: job.head().u8(action).sized(job.pin), parse: readEmpty, needs: featureJobs}
	r.isUnsafeToRepeat = action != changeCancel // The job may have failed again in the meantime.
	return c.callPinned(ctx, log, r)
}

// ListJobs calls each for the jobs in a state, up to the first error. The state must be JobWaiting, JobRunning,
// JobRetrying, JobDying or JobDead. Dead jobs are listed in the order of their deaths, and others by offset.
func (c *Client) ListJobs(
	ctx context.Context, log, group string, state JobState, each func(offset uint64, status JobStatus) error,
) error {
	const defaultPageSize = 0
	var code uint8
	for number, name := range jobStates {
		if name == state.canonical() && state != JobNotReached && state != JobFinished {
			code = number
		}
	}
	if code == 0 {
		return permanent(InvalidArgument, "the state must be waiting, running, retrying, dying or dead, not %q", state)
	}
	pin, err := c.resolveLatest(ctx, log)
	if err != nil {
		return err
	}
	c.remember(log, pin)
	for next := uint64(0); next != none; {
		var offsets []uint64
		var statuses []JobStatus
		r := &request{op: opListJobs, needs: featureJobs}
		r.payload = message{}.text(log).text(group).u8(code).u64(next).u16(defaultPageSize).sized(pin)
		r.parse = func(answer *reader) {
			for range answer.u16() {
				offset, status := readJob(answer)
				offsets, statuses = append(offsets, offset), append(statuses, status)
			}
			next, _ = answer.u64(), answer.end()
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
	}
	return nil
}

// RetryDead gives the dead jobs of a group a new set of attempts, and returns their number. If the group cannot
// take them all at once, left is above 0; call RetryDead again after the workers have made progress.
func (c *Client) RetryDead(ctx context.Context, log, group string) (retried, left uint64, err error) {
	return c.processDead(ctx, log, group, opRetryDead)
}

// DiscardDead finishes the dead jobs of a group without running them, and returns their number. Their dead
// letters stay in the dead-letter log.
func (c *Client) DiscardDead(ctx context.Context, log, group string) (uint64, error) {
	discarded, _, err := c.processDead(ctx, log, group, opDiscardDead)
	return discarded, err
}

// processDead repeats a request for as many dead letters as the first response left, so it ends even if retried
// jobs keep dying.
func (c *Client) processDead(ctx context.Context, log, group string, op uint8) (total, left uint64, err error) {
	for left = math.MaxUint32; left > 0; {
		var count, skipped, reported uint64
		r := &request{op: op, needs: featureJobs, isUnsafeToRepeat: true}
		r.payload = message{}.text(log).text(group).u32(uint32(left)).sized(nil)
		r.parse = func(answer *reader) {
			if count = uint64(answer.u32()); op == opRetryDead {
				skipped = uint64(answer.u32())
			}
			reported, _ = answer.u64(), answer.end()
		}
		if err := c.call(ctx, r); err != nil {
			return total, 0, err
		}
		if count+skipped == 0 && reported >= left {
			break
		}
		total, left = total+count, min(reported, left-min(left, count+skipped))
	}
	return total, left, nil
}

// PurgeGroup cancels all jobs of a group that have not ended, and returns their number.
func (c *Client) PurgeGroup(ctx context.Context, log, group string) (canceled uint64, err error) {
	r := &request{op: opPurgeGroup, needs: featureJobs, isUnsafeToRepeat: true}
	r.payload = message{}.text(log).text(group).sized(nil)
	r.parse = func(answer *reader) { canceled, _ = answer.u64(), answer.end() }
	err = c.call(ctx, r)
	return canceled, err
}
