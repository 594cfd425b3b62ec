// The Go client of bench/apps.mjs. It reads one JSON request per line, and prints the rates as one JSON line.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hibiken/asynq"
	"sidelog"
)

type request struct {
	Library, Queue          string
	Port, Jobs, Concurrency int
}

type rates struct {
	Enqueue float64 `json:"enqueue"`
	Work    float64 `json:"work"`
}

var payload = []byte(strings.Repeat("x", 100))

func main() {
	libraries := map[string]func(request) rates{"sidelog": runSidelog, "asynq": runAsynq}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		check(input.Decode(&r))
		check(json.NewEncoder(os.Stdout).Encode(libraries[r.Library](r)))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func enqueueRate(r request, send func() error) float64 {
	var sent atomic.Int64
	var writers sync.WaitGroup
	start := time.Now()
	for range r.Concurrency {
		writers.Go(func() {
			for sent.Add(1) <= int64(r.Jobs) {
				check(send())
			}
		})
	}
	writers.Wait()
	return float64(r.Jobs) / time.Since(start).Seconds()
}

// workRate calls run with a context that ends when count has been called for every job.
func workRate(r request, run func(ctx context.Context, count func())) float64 {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var handled atomic.Int64
	start := time.Now()
	run(ctx, func() {
		if handled.Add(1) == int64(r.Jobs) {
			cancel()
		}
	})
	return float64(r.Jobs) / time.Since(start).Seconds()
}

func runSidelog(r request) rates {
	ctx := context.Background()
	check(os.Setenv("SIDELOG_TO", fmt.Sprint("127.0.0.1:", r.Port)))
	client, err := sidelog.Connect(ctx)
	check(err)
	defer client.Close()
	check(client.CreateLog(ctx, r.Queue))
	check(client.EnsureGroup(ctx, r.Queue, "workers", sidelog.GroupSettings{}))
	enqueue := enqueueRate(r, func() error {
		_, err := client.Append(ctx, r.Queue, sidelog.Record{Value: payload})
		return err
	})
	work := workRate(r, func(ctx context.Context, count func()) {
		handler := func(context.Context, *sidelog.Job) error { count(); return nil }
		check(client.Work(ctx, r.Queue, "workers", handler, sidelog.WorkOptions{Parallel: r.Concurrency}))
	})
	return rates{enqueue, work}
}

func runAsynq(r request) rates {
	redis := asynq.RedisClientOpt{Addr: fmt.Sprint("127.0.0.1:", r.Port), PoolSize: r.Concurrency + 10}
	client := asynq.NewClient(redis)
	defer client.Close()
	enqueue := enqueueRate(r, func() error {
		_, err := client.Enqueue(asynq.NewTask("job", payload), asynq.Queue(r.Queue))
		return err
	})
	server := asynq.NewServer(redis, asynq.Config{
		Concurrency:       r.Concurrency,
		Queues:            map[string]int{r.Queue: 1},
		TaskCheckInterval: 10 * time.Millisecond,
		LogLevel:          asynq.ErrorLevel,
	})
	defer server.Shutdown()
	work := workRate(r, func(ctx context.Context, count func()) {
		check(server.Start(asynq.HandlerFunc(func(context.Context, *asynq.Task) error { count(); return nil })))
		<-ctx.Done()
	})
	return rates{enqueue, work}
}
