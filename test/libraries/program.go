// The Go library as an app uses it. program.py does the same, and scenarios.ts says what must come of it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"sidelog"
)

var goOn = make(chan struct{}) // closed at the end of stdin
var snoozed sync.Map

// handle does what the first word of a job says.
func handle(ctx context.Context, job *sidelog.Job) error {
	fmt.Println("begin", job.Offset, job.Attempt)
	switch strings.Fields(string(job.Value))[0] {
	case "hold":
		select {
		case <-goOn:
		case <-ctx.Done():
			fmt.Println("lost", job.Offset)
			return errors.New("given up")
		}
	case "hang":
		select {}
	case "exit":
		os.Exit(9)
	case "fail":
		return fmt.Errorf("no mail: %w", errors.New("the root"))
	case "long":
		return fmt.Errorf("no mail%s: %w", strings.Repeat("ä", 5000), errors.New("the root"))
	case "crash":
		panic("crashed")
	case "retry":
		return sidelog.RetryAfter(time.Hour, errors.New("later"))
	case "dead":
		return sidelog.Dead(errors.New("hopeless"))
	case "snooze":
		if _, known := snoozed.LoadOrStore(job.Offset, true); !known {
			return sidelog.Snooze(10 * time.Millisecond)
		}
	}
	fmt.Println("end", job.Offset)
	return nil
}

// flood appends from each goroutine until the end of stdin, every other time with an idempotency key.
func flood(ctx context.Context, client *sidelog.Client, log string, threads int) (err error) {
	results := make(chan error)
	for thread := range threads {
		go func() { results <- appendAll(ctx, client, log, thread) }()
	}
	for range threads {
		err = errors.Join(err, <-results)
	}
	return err
}

func appendAll(ctx context.Context, client *sidelog.Client, log string, thread int) error {
	for n := 0; ; n++ {
		select {
		case <-goOn:
			return nil
		default:
		}
		value := fmt.Sprintf("ok %d-%d", thread, n)
		options := []sidelog.AppendOption{sidelog.IdempotencyKey(value)}[:n%2]
		receipt, err := client.Append(ctx, log, sidelog.Record{Value: []byte(value)}, options...)
		if err != nil {
			return err
		}
		fmt.Println(receipt.Offset, value)
	}
}

func appendOne(ctx context.Context, client *sidelog.Client, log, value, settings string) error {
	var given struct {
		Key       *string
		Once      *string `json:"idempotency_key"`
		Headers   [][2]string
		At, After *float64
	}
	if err := json.Unmarshal([]byte(settings), &given); err != nil {
		return err
	}
	record := sidelog.Record{Value: []byte(value)}
	if given.Key != nil {
		record.Key = []byte(*given.Key)
	}
	for _, pair := range given.Headers {
		record.Headers = append(record.Headers, sidelog.Header{Name: pair[0], Value: []byte(pair[1])})
	}
	var options []sidelog.AppendOption
	if given.Once != nil {
		options = append(options, sidelog.IdempotencyKey(*given.Once))
	}
	if given.At != nil {
		options = append(options, sidelog.At(time.Unix(int64(*given.At), 0)))
	}
	if given.After != nil {
		options = append(options, sidelog.After(time.Duration(*given.After*float64(time.Second))))
	}
	receipt, err := client.Append(ctx, log, record, options...)
	novelty := map[bool]string{false: "new", true: "duplicate"}[receipt.Duplicate]
	if err == nil && receipt.Due.IsZero() {
		fmt.Println("offset", receipt.Offset, novelty)
	} else if err == nil {
		fmt.Println("id", receipt.ScheduledID, novelty)
	}
	return err
}

func bulk(ctx context.Context, client *sidelog.Client, log string, count int) error {
	producer, err := client.NewProducerContext(ctx, log, "")
	if err != nil {
		return err
	}
	records := make([]sidelog.Record, count)
	for i := range records {
		records[i].Value = make([]byte, 600_000)
	}
	err = producer.AppendContext(ctx, records...)
	partial := &sidelog.PartialError{}
	errors.As(err, &partial)
	kind := map[bool]string{false: "final", true: "retriable"}[sidelog.IsRetriable(err)]
	fmt.Println(string(sidelog.CodeOf(err)), kind, "after", partial.Stored)
	return nil
}

func follow(ctx context.Context, client *sidelog.Client, log, name string) error {
	position, err := client.OpenPositionContext(ctx, log, name)
	if err != nil {
		return err
	}
	return position.Read(ctx, func(record sidelog.Record) error {
		if err := position.StoreContext(ctx, record.Offset+1); err != nil {
			return err
		}
		words := []any{record.Offset, string(record.Value)}
		for _, header := range record.Headers {
			words = append(words, header.Name+"="+string(header.Value))
		}
		_, err := fmt.Println(words...)
		return err
	}, sidelog.Follow())
}

// read follows a log, or polls it with separate calls.
func read(ctx context.Context, client *sidelog.Client, log string, from uint64, with ...sidelog.ReadOption) error {
	for {
		err := client.Read(ctx, log, from, func(record sidelog.Record) error {
			from = record.Offset + 1
			_, err := fmt.Println(string(record.Value))
			return err
		}, with...)
		if err != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func storeLater(ctx context.Context, client *sidelog.Client, log, name string) error {
	position, err := client.OpenPositionContext(ctx, log, name)
	if err != nil {
		return err
	}
	var last sidelog.Record
	if err := position.Read(ctx, func(record sidelog.Record) error { last = record; return nil }); err != nil {
		return err
	}
	fmt.Println(string(last.Value))
	os.Stdin.Read(make([]byte, 1))
	return position.StoreContext(ctx, last.Offset+1)
}

func printLastCheckpoint(event sidelog.TableEvent) error {
	if event.Type == sidelog.TableCaughtUp {
		fmt.Println(event.Checkpoint)
		os.Exit(0)
	}
	return nil
}

func printTableEvent(event sidelog.TableEvent) error {
	line := string(event.Record.Key)
	switch {
	case event.Type == sidelog.TableReset:
		line = "reset " + strings.Split(event.Checkpoint, ":")[1]
	case event.Loading:
		line = "caught up while loading"
	case event.Type == sidelog.TableCaughtUp:
		line = "caught up"
	case event.Record.Value != nil:
		line += "=" + string(event.Record.Value)
	}
	_, err := fmt.Println(line)
	return err
}

func run(ctx context.Context, command, log, argument string, rest []string) error {
	client, err := sidelog.Connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	number, _ := strconv.Atoi(argument)
	switch command {
	case "work":
		options := sidelog.WorkOptions{Parallel: number, Name: "tested", UntilEmpty: len(rest) > 0}
		return client.Work(ctx, log, "g", handle, options)
	case "flood":
		return flood(ctx, client, log, number)
	case "bulk":
		client.Patience = 2 * time.Second
		return bulk(ctx, client, log, number)
	case "append":
		return appendOne(ctx, client, log, argument, append(rest, "{}")[0])
	case "read":
		return read(ctx, client, log, uint64(number), sidelog.Follow())
	case "poll":
		return read(ctx, client, log, uint64(number))
	case "store_later":
		return storeLater(ctx, client, log, argument)
	case "last_checkpoint":
		return client.ReadTable(ctx, log, sidelog.TableOptions{}, printLastCheckpoint)
	case "follow_key":
		_, err := client.FollowKey(ctx, log, argument, 0, func(record sidelog.Record) error {
			_, err := fmt.Println(string(record.Value))
			return err
		})
		return err
	case "read_table":
		options := sidelog.TableOptions{Checkpoint: argument, WaitForLoad: os.Getenv("WAIT_FOR_LOAD") != ""}
		return client.ReadTable(ctx, log, options, printTableEvent)
	case "limit_per_key":
		return client.EnsureGroup(ctx, log, "g", sidelog.GroupSettings{MaxHeldPerKey: uint32(number)})
	case "cancel":
		isCanceled, err := client.CancelScheduled(ctx, log, uint64(number))
		fmt.Println(map[bool]string{false: "not pending", true: "canceled"}[isCanceled])
		return err
	}
	return follow(ctx, client, log, argument)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(goOn)
	}()
	if err := run(ctx, os.Args[1], os.Args[2], os.Args[3], os.Args[4:]); err != nil {
		fmt.Fprintf(os.Stderr, "failed with %s: %v\n", string(sidelog.CodeOf(err)), err)
		os.Exit(1)
	}
}
