// An application written against the Go library of 0.4.0. Adapt it only when a release removes a name
// that the previous release's manual does not teach.
// app-0.4.py prints the same lines.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"sidelog"
)

var ctx, log = context.Background(), os.Args[1]

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func record(value string) sidelog.Record { return sidelog.Record{Value: []byte(value)} }

func write(client *sidelog.Client) {
	headers := []sidelog.Header{{Name: "source", Value: []byte("shop")}}
	plain := sidelog.Record{Key: []byte("ada"), Value: []byte("plain"), Headers: headers}
	fmt.Println("offset", must(client.Append(ctx, log, plain)).Offset)
	for range 2 {
		receipt := must(client.Append(ctx, log, record("keyed"), sidelog.IdempotencyKey("order-8")))
		fmt.Println("offset", receipt.Offset, "duplicate", receipt.Duplicate)
	}
	reminder := must(client.Append(ctx, log, record("reminder"), sidelog.After(10*time.Minute)))
	fmt.Println("canceled", must(client.CancelScheduled(ctx, log, reminder.ScheduledID)))
	check(must(client.NewProducerContext(ctx, log, "")).AppendContext(ctx, record("dead")))
	check(must(client.NewProducerContext(ctx, log, "named")).AppendContext(ctx, record("snooze")))
}

func read(client *sidelog.Client) {
	check(client.Read(ctx, log, sidelog.Earliest, func(r sidelog.Record) error {
		if r.Offset == 0 {
			fmt.Println("first", string(r.Key), string(r.Headers[0].Value))
		}
		return nil
	}))
	position := must(client.OpenPositionContext(ctx, log, "billing"))
	check(position.Read(ctx, func(r sidelog.Record) error {
		fmt.Println("read", r.Offset, string(r.Value))
		return position.StoreContext(ctx, r.Offset+1)
	}))
	fmt.Println("position", position.Offset)
}

func work(client *sidelog.Client) {
	var lock sync.Mutex
	var done []string
	snoozed := false
	handle := func(_ context.Context, job *sidelog.Job) error {
		lock.Lock()
		defer lock.Unlock()
		switch value := string(job.Value); {
		case value == "keyed" && job.Attempt == 1:
			return sidelog.RetryAfter(10*time.Millisecond, errors.New("busy"))
		case value == "dead":
			return sidelog.Dead(errors.New("no such address"))
		case value == "snooze" && !snoozed:
			snoozed = true
			return sidelog.Snooze(10 * time.Millisecond)
		}
		done = append(done, fmt.Sprintf("done %s %d/%d", job.Value, job.Attempt, job.MaxAttempts))
		return nil
	}
	check(client.Work(ctx, log, "mail", handle, sidelog.WorkOptions{Parallel: 2, Name: "app", UntilEmpty: true}))
	slices.Sort(done)
	fmt.Println(strings.Join(done, "\n"))
	check(client.Read(ctx, log+".mail.dead", sidelog.Earliest, func(letter sidelog.Record) error {
		fmt.Println("dead letter", string(letter.Value))
		return nil
	}))
}

func main() {
	client := must(sidelog.Connect(ctx))
	defer client.Close()
	check(client.CreateLog(ctx, log))
	check(client.CreateGroup(ctx, log, "mail", sidelog.GroupSettings{ByKey: true, Lease: 30 * time.Second, MaxAttempts: 5}))
	write(client)
	read(client)
	work(client)
	if _, err := client.Append(ctx, "missing", record("x")); errors.Is(err, sidelog.LogNotFound) {
		isUnknown := errors.Is(err, sidelog.ErrOutcomeUnknown)
		fmt.Println("error", string(sidelog.CodeOf(err)), sidelog.IsRetriable(err), isUnknown)
	}
}
