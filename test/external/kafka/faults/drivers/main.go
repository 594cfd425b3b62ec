// The franz-go driver. drivers.ts describes its arguments, input and output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	args := os.Args[1:]
	seeds := kgo.SeedBrokers(strings.Split(args[1], ",")...)
	if args[0] == "produce" {
		produce(seeds, args[2], milliseconds(args[3]), milliseconds(args[4]))
	} else {
		consume(seeds, args[2], args[3], milliseconds(args[4]))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func milliseconds(text string) time.Duration {
	return time.Duration(must(strconv.Atoi(text))) * time.Millisecond
}

func produce(seeds kgo.Opt, topic string, requestTimeout, deliveryTimeout time.Duration) {
	options := []kgo.Opt{
		seeds,
		kgo.DefaultProduceTopic(topic),
		kgo.ProducerLinger(20 * time.Millisecond),
		// By default, the client starts a new epoch after a sequence error, which would hide the error.
		kgo.ProducerOnDataLossDetected(func(string, int32) { fmt.Println("fatal the client detected data loss") }),
	}
	if requestTimeout > 0 {
		options = append(options, kgo.ProduceRequestTimeout(requestTimeout/2), kgo.RequestTimeoutOverhead(requestTimeout))
	}
	if deliveryTimeout > 0 {
		options = append(options, kgo.RecordDeliveryTimeout(deliveryTimeout))
	}
	client := must(kgo.NewClient(options...))
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		name, size, _ := strings.Cut(input.Text(), " ")
		value := name + strings.Repeat(".", must(strconv.Atoi(size))-len(name))
		client.Produce(context.Background(), kgo.KeyStringRecord(name, value), func(record *kgo.Record, err error) {
			if err == nil {
				fmt.Println("stored", name, record.Offset)
			} else {
				// An idempotent client fails a record only if it has not sent it, or if its last attempt was refused.
				fmt.Println("absent", name, err)
			}
		})
	}
}

func consume(seeds kgo.Opt, topic, group string, sessionTimeout time.Duration) {
	client := must(kgo.NewClient(
		seeds,
		kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup(group),
		kgo.SessionTimeout(sessionTimeout),
		kgo.HeartbeatInterval(time.Second),
		kgo.AutoCommitInterval(200*time.Millisecond),
	))
	fmt.Println("ready")
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println("error", err) })
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println("read", record.Offset) })
	}
}
