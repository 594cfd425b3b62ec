package sidelog_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sidelog"
)

func ExampleClient_Work() {
	check(client.CreateLog(ctx, "mail"))
	check(client.EnsureGroup(ctx, "mail", "senders", sidelog.GroupSettings{MaxAttempts: 5}))
	_, err := client.Append(ctx, "mail", sidelog.Record{Value: []byte("ada@example.com")})
	check(err)

	send := func(ctx context.Context, job *sidelog.Job) error {
		if !strings.Contains(string(job.Value), "@") {
			return sidelog.Dead(errors.New("invalid address"))
		}
		fmt.Printf("sent to %s\n", job.Value)
		return nil
	}
	check(client.Work(ctx, "mail", "senders", send, sidelog.WorkOptions{Parallel: 4, UntilEmpty: true}))
	// Output: sent to ada@example.com
}

func ExampleClient_WaitForJob() {
	check(client.CreateLog(ctx, "texts"))
	check(client.EnsureGroup(ctx, "texts", "count", sidelog.GroupSettings{Results: time.Hour}))
	receipt, err := client.Append(ctx, "texts", sidelog.Record{Value: []byte("a durable log")})
	check(err)

	count := sidelog.Returning(func(ctx context.Context, job *sidelog.Job) (int, error) {
		return len(strings.Fields(string(job.Value))), nil
	})
	check(client.Work(ctx, "texts", "count", count, sidelog.WorkOptions{UntilEmpty: true}))

	status, err := client.WaitForJob(ctx, "texts", "count", receipt.Offset)
	check(err)
	var words int
	check(status.DecodeResult(&words))
	fmt.Println(status.Outcome, words)
	// Output: done 3
}

func ExampleClient_SetCron() {
	check(client.CreateLog(ctx, "reports"))

	schedule := sidelog.CronSettings{Expression: "0 3 * * *", Zone: "Europe/Berlin"}
	cron, err := client.SetCron(ctx, "reports", "nightly", schedule, sidelog.Record{Value: []byte("sales")})
	check(err)
	fmt.Println(cron.Name, cron.Runs)
	// Output: nightly 0
}
