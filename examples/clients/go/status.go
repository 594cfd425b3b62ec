package sidelog

import (
	"context"
	"errors"
	"time"
)

// A JobState is the stage that a job has reached in a group.
type JobState string

// The states of a job.
const (
	JobWaiting    JobState = "waiting"     // ready to be claimed
	JobHeld       JobState = "held"        // running
	JobDelayed    JobState = "delayed"     // waiting for its next attempt
	JobDying      JobState = "dying"       // its dead letter is being written
	JobDead       JobState = "dead"        // a dead letter
	JobNotReached JobState = "not-reached" // queued behind the jobs that the group has looked at
	JobFinished   JobState = "finished"    // done, canceled, discarded or lost
)

// The names that the dashboard and the command use for two of the states. [Client.ListJobs] and [JobFilter] also
// accept the strings "running" and "retrying".
const (
	JobRunning  = JobHeld
	JobRetrying = JobDelayed
)

// canonical converts a displayed name to the state that a JobStatus reports.
func (s JobState) canonical() JobState {
	switch s {
	case "running":
		return JobRunning
	case "retrying":
		return JobRetrying
	}
	return s
}

var jobStates = map[uint8]JobState{
	1: JobWaiting, 2: JobHeld, 3: JobDelayed, 4: JobDying, 5: JobDead, 6: JobNotReached, 7: JobFinished,
}

// An Outcome tells how a job has ended. It is empty until then.
type Outcome string

// The outcomes of a job.
const (
	OutcomeDone      Outcome = "done"
	OutcomeDead      Outcome = "dead"
	OutcomeCanceled  Outcome = "canceled"
	OutcomeDiscarded Outcome = "discarded" // it was dead, and its dead letter was discarded
	OutcomeLost      Outcome = "lost"      // its record was trimmed before an attempt succeeded
	OutcomeUnknown   Outcome = "unknown"   // the group has no record of how it ended
)

var jobOutcomes = []Outcome{"", OutcomeDone, OutcomeDead, OutcomeCanceled, OutcomeDiscarded, OutcomeLost, OutcomeUnknown}

// A JobStatus is the result of DescribeJob and WaitForJob.
type JobStatus struct {
	State     JobState
	Attempts  int           // for a finished job, 0 means unknown
	Remaining time.Duration // of the lease or the delay
	Worker    string        // the worker that holds the job
	Time      time.Time     // when the job was claimed, is due, or died; zero if unknown
	Reason    string        // why the job became a dead letter
	LastError string        // the error of the latest attempt

	Outcome     Outcome
	Result      []byte // see DecodeResult
	ResultState ResultState
	ResultError string // why the result is missing

	// The times of the attempt that succeeded. They are zero unless the group has kept the job's result.
	ClaimedAt, SettledAt time.Time

	SnoozeReason string // why the worker snoozed the job, until the job runs again
}

// A jobRef names a job. pin is the log_uid field, or nil for whichever log has the name.
type jobRef struct {
	log, group string
	offset     uint64
	pin        message
}

// head returns the fields that every request about one job begins with.
func (j jobRef) head() message { return message{}.text(j.log).text(j.group).u64(j.offset).u64(none) }

// DescribeJob returns the status of the job at an offset.
func (c *Client) DescribeJob(ctx context.Context, log, group string, offset uint64) (JobStatus, error) {
	if err := checkOffset(offset); err != nil {
		return JobStatus{}, err
	}
	job := jobRef{log, group, offset, c.identityFor(log, kindOffset, offset)}
	s, err := c.jobStatus(ctx, job, 0)
	if !errors.Is(err, UnsupportedFeature) {
		return s, err
	}
	r := &request{op: opDescribeJob, payload: job.head().sized(job.pin), needs: featureJobs}
	r.parse = func(answer *reader) {
		_, s = readJob(answer)
		answer.end()
	}
	err = c.callPinned(ctx, log, r)
	return s, err
}

func (c *Client) jobStatus(ctx context.Context, job jobRef, wait time.Duration) (s JobStatus, err error) {
	const tlvCompletion, tlvSnoozeReason = 0x10, 0x11
	r := &request{op: opJobStatus, needs: featureJobs | featureOutcomes, wait: wait, handlesWaitLimit: wait > 0}
	r.payload = job.head().ms(wait).sized(job.pin)
	r.parse = func(answer *reader) {
		_, s = readJob(answer)
		s.Outcome = jobOutcomes[min(int(answer.u8()), len(jobOutcomes)-1)]
		s.readResult(answer)
		ext := answer.end()
		s.SnoozeReason = string((&reader{rest: ext[tlvSnoozeReason]}).sized())
		completion := &reader{rest: ext[tlvCompletion]}
		completion.u16() // attempts
		s.ClaimedAt, s.SettledAt = completion.time(), completion.time()
	}
	err = c.callPinned(ctx, job.log, r)
	return s, err
}

// readJob sets the outcome that follows from the state alone.
func readJob(r *reader) (offset uint64, s JobStatus) {
	offset = r.u64()
	s.State, s.Attempts, s.Remaining, _ = jobStates[r.u8()], int(r.u16()), r.ms(), r.u32()
	s.Worker, s.Time = string(r.sized()), r.time()
	r.u64() // letter_offset
	s.Reason, s.LastError = string(r.sized()), string(r.sized())
	switch s.State {
	case JobDead:
		s.Outcome = OutcomeDead
	case JobFinished:
		s.Outcome = OutcomeUnknown
	}
	return offset, s
}
