package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"sidelog"
)

var errNoCommand = errors.New("no such command")

// runCapability runs the commands behind docs/reference/capabilities.md.
func runCapability(c command, answer fields) error {
	for _, run := range []func(command, fields) error{runLog, runGroup, runJob, runSchedule, runKey, runCompaction} {
		if err := run(c, answer); err != errNoCommand {
			return err
		}
	}
	answer["skip"] = "no command " + c.Do
	return nil
}

func mapped[T, U any](items []T, convert func(T) U) []U {
	converted := []U{}
	for _, item := range items {
		converted = append(converted, convert(item))
	}
	return converted
}

func runLog(c command, answer fields) (err error) {
	switch c.Do {
	case "ensure_log":
		if c.Settings.Compact {
			return client.EnsureCompactedLog(ctx, c.Log, c.Settings.logSettings())
		}
		if err := client.EnsureLog(ctx, c.Log, c.Settings.logSettings()); err != nil {
			return err
		}
		fallthrough // Only AlterLog applies an explicit zero.
	case "alter_log":
		return client.AlterLog(ctx, c.Log, c.Settings.logChanges())
	case "describe_log":
		log, err := client.DescribeLog(ctx, c.Log)
		answer["log_start"], answer["committed_end"], answer["settings"] = log.Start, log.End, logFields(log.Settings)
		return err
	case "list_logs":
		answer["names"], err = client.ListLogs(ctx, c.Prefix)
		return err
	case "trim_log":
		return client.TrimLog(ctx, c.Log, c.Offset)
	case "delete_log":
		return client.DeleteLog(ctx, c.Log)
	case "forget_log":
		client.Forget(c.Log)
		return nil
	}
	return errNoCommand
}

func runGroup(c command, answer fields) (err error) {
	switch c.Do {
	case "define_group":
		if err := client.EnsureGroup(ctx, c.Log, c.Group, c.Settings.groupSettings()); err != nil {
			return err
		}
		fallthrough // Only AlterGroup applies an explicit zero.
	case "alter_group":
		return client.AlterGroup(ctx, c.Log, c.Group, c.Settings.groupChanges())
	case "describe_group":
		group, err := client.DescribeGroup(ctx, c.Log, c.Group)
		answer["backlog"], answer["settings"] = group.Backlog, groupFields(group.Settings)
		answer["lane_count"], answer["lanes"] = group.LaneCount, mapped(group.Lanes, laneFields)
		return err
	case "list_groups":
		groups, err := client.ListGroups(ctx, c.Log)
		answer["names"] = mapped(groups, func(group sidelog.GroupStatus) string { return group.Name })
		return err
	case "delete_group":
		return client.DeleteGroup(ctx, c.Log, c.Group)
	case "purge_group":
		answer["count"], err = client.PurgeGroup(ctx, c.Log, c.Group)
	case "retry_dead":
		answer["count"], _, err = client.RetryDead(ctx, c.Log, c.Group)
	case "discard_dead":
		answer["count"], err = client.DiscardDead(ctx, c.Log, c.Group)
	default:
		return errNoCommand
	}
	return err
}

func laneFields(lane sidelog.Lane) fields {
	return fields{"key": text(lane.Key), "key_truncated": lane.KeyTruncated, "waiting": lane.Waiting, "running": lane.Running}
}

func runJob(c command, answer fields) error {
	switch c.Do {
	case "list_jobs":
		offsets := []uint64{}
		err := client.ListJobs(ctx, c.Log, c.Group, sidelog.JobState(c.State), func(offset uint64, _ sidelog.JobStatus) error {
			offsets = append(offsets, offset)
			return nil
		})
		answer["offsets"] = offsets
		return err
	case "find_jobs":
		offsets := []uint64{}
		filter := sidelog.JobFilter{State: sidelog.JobState(c.State), Key: orZero(c.Key), Task: c.Task, Error: c.Error}
		err := client.FindJobs(ctx, c.Log, c.Group, filter, func(offset uint64, _ sidelog.JobStatus) error {
			offsets = append(offsets, offset)
			return nil
		})
		answer["offsets"] = offsets
		return err
	case "describe_job", "wait_job":
		return jobStatus(c, answer)
	case "cancel_job":
		return client.CancelJob(ctx, c.Log, c.Group, c.Offset)
	case "run_job":
		return client.RunJob(ctx, c.Log, c.Group, c.Offset)
	case "retry_job":
		return client.RetryJob(ctx, c.Log, c.Group, c.Offset)
	case "discard_job":
		return client.DiscardJob(ctx, c.Log, c.Group, c.Offset)
	case "work_results":
		return client.Work(ctx, c.Log, c.Group, sidelog.Returning(echo), sidelog.WorkOptions{Parallel: 16, UntilEmpty: true})
	}
	return errNoCommand
}

func echo(_ context.Context, job *sidelog.Job) (value any, err error) {
	if string(job.Value) == "unserializable" {
		return make(chan int), nil
	}
	decoder := json.NewDecoder(bytes.NewReader(job.Value))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}

func jobStatus(c command, answer fields) error {
	call := client.DescribeJob
	if c.Do == "wait_job" {
		call = client.WaitForJob
	}
	status, err := call(ctx, c.Log, c.Group, c.Offset)
	answer["outcome"], answer["attempts"], answer["result_state"] = status.Outcome, status.Attempts, status.ResultState
	if err != nil || status.ResultState != sidelog.ResultPresent {
		return err
	}
	var result any
	if err := status.DecodeResult(&result); err != nil {
		return err
	}
	var encoded strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	err = encoder.Encode(result)
	answer["result_json"] = strings.TrimSpace(encoded.String())
	return err
}

func runSchedule(c command, answer fields) (err error) {
	switch c.Do {
	case "describe_scheduled":
		status, err := client.DescribeScheduled(ctx, c.Log, c.ID)
		answer["state"], answer["offset"] = status.State, status.Offset
		return err
	case "list_scheduled":
		ids := []uint64{}
		err = client.ListScheduled(ctx, c.Log, func(scheduled sidelog.ScheduledRecord) error {
			ids = append(ids, scheduled.ID)
			return nil
		})
		answer["ids"] = ids
	case "cancel_scheduled":
		if c.IdempotencyKey != "" {
			answer["ok"], err = client.CancelScheduledByKey(ctx, c.Log, c.IdempotencyKey)
		} else {
			answer["ok"], err = client.CancelScheduled(ctx, c.Log, c.ID)
		}
	case "run_scheduled":
		answer["ok"], err = client.RunScheduled(ctx, c.Log, c.ID)
	case "set_cron":
		every := orZero(duration(c.EveryMs))
		schedule := sidelog.CronSettings{Expression: c.Expression, Every: every, Zone: c.Zone, SkipWhile: c.SkipWhile}
		_, err = client.SetCron(ctx, c.Log, c.Name, schedule, c.record())
	case "list_crons":
		crons, err := client.ListCrons(ctx, c.Log, sidelog.ListCronsOptions{})
		answer["names"] = mapped(crons, func(cron sidelog.Cron) string { return cron.Name })
		return err
	case "run_cron":
		answer["offset"], err = client.RunCron(ctx, c.Log, c.Name)
	case "delete_cron":
		_, err = client.DeleteCron(ctx, c.Log, c.Name)
	default:
		return errNoCommand
	}
	return err
}

func runCompaction(c command, answer fields) error {
	switch c.Do {
	case "describe_compaction":
		status, err := client.DescribeCompaction(ctx, c.Log)
		answer["enabled"], answer["live_keys"] = status.Enabled, status.LiveKeys
		answer["table_start"], answer["keyless_retained"] = status.TableStart, status.KeylessRetained
		return err
	case "read_table":
		var events []fields
		defer func() { answer["events"] = events }()
		return client.ReadTable(ctx, c.Log, sidelog.TableOptions{Checkpoint: c.Checkpoint}, func(event sidelog.TableEvent) error {
			shown := recordFields(event.Record)
			shown["type"], shown["checkpoint"] = event.Type, event.Checkpoint
			if events = append(events, shown); event.Type == sidelog.TableCaughtUp {
				return errEnough
			}
			return nil
		})
	}
	return errNoCommand
}

func runKey(c command, answer fields) error {
	switch c.Do {
	case "read_key":
		history, err := client.FetchKey(ctx, c.Log, *c.Key, sidelog.FetchKeyOptions{From: uint64(c.From), Last: c.Last})
		answer["records"], answer["next_offset"] = mapped(history.Records, recordFields), history.NextOffset
		return err
	case "follow_key":
		var records []fields
		_, err := client.FollowKey(ctx, c.Log, *c.Key, uint64(c.From), func(record sidelog.Record) error {
			if records = append(records, recordFields(record)); len(records) == c.Count {
				return errEnough
			}
			return nil
		})
		if answer["records"] = records; err == errEnough {
			return nil
		}
		return err
	case "append_if":
		when := sidelog.Conditions{UnchangedSince: map[string]uint64{*c.Key: c.UnchangedSince}}
		receipt, err := client.AppendIf(ctx, c.Log, when, c.record())
		answer["offset"] = receipt.Offset
		return err
	}
	return errNoCommand
}
