package sidelog_test

import (
	"context"
	"errors"
	"testing"

	"sidelog"
)

func TestDisplayedStatesAreAccepted(t *testing.T) {
	client := newClient(t)
	enqueue(t, client, "jobs", 1)
	var states []sidelog.JobState
	collect := func(_ uint64, status sidelog.JobStatus) error {
		states = append(states, status.State)
		return nil
	}
	var err error
	handler := func(context.Context, *sidelog.Job) error {
		for _, word := range []sidelog.JobState{"running", "retrying"} {
			err = errors.Join(err, client.ListJobs(ctx, "jobs", "g", word, collect))
			err = errors.Join(err, client.FindJobs(ctx, "jobs", "g", sidelog.JobFilter{State: word}, collect))
		}
		return nil
	}
	must(t, client.Work(ctx, "jobs", "g", handler, sidelog.WorkOptions{UntilEmpty: true, Logger: quiet}))
	must(t, err)
	wantEqual(t, states, []sidelog.JobState{sidelog.JobRunning, sidelog.JobRunning})
}
