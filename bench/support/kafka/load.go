// Runs one load of bench/kafka.mjs through franz-go's idempotent producer or its consumer, and prints the result as
// JSON. It prints an empty line first, when the connection is ready and the measurement begins.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const valueSize = 100

var (
	address    = flag.String("address", "", "the broker")
	topic      = flag.String("topic", "", "the topic, which is created if it is missing")
	mode       = flag.String("mode", "", "await, paced, write, read or create")
	partitions = flag.Int("partitions", 1, "await: the records go to this many partitions in turn")
	senders    = flag.Int("senders", 1, "await: concurrent senders")
	topics     = flag.Int("topics", 1, "await: spread the senders over this many topics")
	rate       = flag.Int("rate", 1000, "paced: records per second")
	duration   = flag.Duration("duration", time.Second, "await and paced: the length of the load")
	records    = flag.Int("records", 0, "write and read: the number of records")
	batchBytes = flag.Int("batch-bytes", 1_000_000, "the size limit of a batch")
	snappy     = flag.Bool("snappy", false, "compress the batches")
	values     = textValues(20_000)
)

// result has the latencies only for the paced load.
type result struct {
	Records int     `json:"records"`
	Seconds float64 `json:"seconds"`
	P50Ms   float64 `json:"p50Ms"`
	P99Ms   float64 `json:"p99Ms"`
}

// textValues returns values that consist of a random id and a few words, so that snappy roughly halves them.
func textValues(count int) [][]byte {
	random := rand.New(rand.NewPCG(1, 1))
	words := []string{"order", "paid", "user", "item", "cart", "sent", "open", "done", "retry", "north"}
	values := make([][]byte, count)
	for i := range values {
		value := fmt.Appendf(nil, "%016x %d", random.Uint64(), random.IntN(1_000_000))
		for len(value) < valueSize {
			value = fmt.Append(value, " ", words[random.IntN(len(words))])
		}
		values[i] = value[:valueSize]
	}
	return values
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func recordAt(offset int) *kgo.Record {
	return &kgo.Record{Value: values[offset%len(values)]}
}

// topicOf returns the topic of a sender.
func topicOf(sender int) string {
	if *topics == 1 {
		return *topic
	}
	return fmt.Sprintf("%s-%d", *topic, sender%*topics)
}

// connect returns a client for the mode. A producer has stored a first record in each partition of each topic.
func connect(ctx context.Context) *kgo.Client {
	if *mode == "create" {
		client, err := kgo.NewClient(kgo.SeedBrokers(*address), kgo.MetadataMinAge(20*time.Millisecond))
		check(err)
		check(client.Ping(ctx))
		return client
	}
	if *mode == "read" {
		client, err := kgo.NewClient(kgo.SeedBrokers(*address), kgo.ConsumeTopics(*topic))
		check(err)
		return client
	}
	codec := kgo.NoCompression()
	if *snappy {
		codec = kgo.SnappyCompression()
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(*address),
		kgo.DefaultProduceTopic(*topic),
		kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(int32(*batchBytes)),
		kgo.AllowAutoTopicCreation(),
		kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}
	if *mode != "write" {
		options = append(options, kgo.ProducerLinger(0))
	}
	if *partitions > 1 {
		options = append(options, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	}
	client, err := kgo.NewClient(options...)
	check(err)
	if *partitions > 1 {
		createTopic(ctx, client, *topic, *partitions, "delete")
	}
	for range *partitions {
		first := make([]*kgo.Record, *topics)
		for i := range first {
			first[i] = recordAt(0)
			first[i].Topic = topicOf(i)
		}
		check(client.ProduceSync(ctx, first...).FirstErr())
	}
	return client
}

func createTopic(ctx context.Context, client *kgo.Client, name string, count int, policy string) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic:             name,
		NumPartitions:     int32(count),
		ReplicationFactor: -1,
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: &policy}},
	}}
	response, err := request.RequestWith(ctx, client)
	check(err)
	check(kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// create creates the three compacted topics of distributed Connect one after another, as Connect does.
func create(ctx context.Context, client *kgo.Client) result {
	for _, count := range []int{25, 5, 1} {
		createTopic(ctx, client, fmt.Sprint(*topic, "-", count), count, "compact")
	}
	return result{}
}

// await lets each sender wait for its acknowledgment before it sends the next record.
func await(ctx context.Context, client *kgo.Client) result {
	var sent atomic.Int64
	var group sync.WaitGroup
	end := time.Now().Add(*duration)
	for sender := range *senders {
		name := topicOf(sender)
		group.Go(func() {
			for time.Now().Before(end) {
				record := recordAt(int(sent.Add(1)))
				record.Topic = name
				check(client.ProduceSync(ctx, record).FirstErr())
			}
		})
	}
	group.Wait()
	return result{Records: int(sent.Load())}
}

// paced sends on a fixed schedule. A latency counts from the scheduled time, so a stall cannot hide later records.
func paced(ctx context.Context, client *kgo.Client) result {
	latencies := make([]float64, int(duration.Seconds()*float64(*rate)))
	start := time.Now()
	for i := range latencies {
		due := start.Add(time.Duration(i) * time.Second / time.Duration(*rate))
		time.Sleep(time.Until(due))
		client.Produce(ctx, recordAt(i), func(_ *kgo.Record, err error) {
			check(err)
			latencies[i] = time.Since(due).Seconds() * 1000
		})
	}
	check(client.Flush(ctx))
	slices.Sort(latencies)
	count := len(latencies)
	return result{Records: count, P50Ms: latencies[count/2], P99Ms: latencies[count*99/100]}
}

func write(ctx context.Context, client *kgo.Client) result {
	done := func(_ *kgo.Record, err error) { check(err) }
	for offset := 1; offset < *records; offset++ {
		client.Produce(ctx, recordAt(offset), done)
	}
	check(client.Flush(ctx))
	return result{Records: *records - 1}
}

// read verifies every record that write has stored.
func read(ctx context.Context, client *kgo.Client) result {
	next := 0
	for next < *records {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) {
			if record.Offset != int64(next) || !bytes.Equal(record.Value, values[next%len(values)]) {
				log.Fatalf("the record at offset %d is wrong", next)
			}
			next++
		})
	}
	return result{Records: next}
}

func main() {
	flag.Parse()
	loads := map[string]func(context.Context, *kgo.Client) result{
		"await": await, "paced": paced, "write": write, "read": read, "create": create,
	}
	load, known := loads[*mode]
	if !known {
		log.Fatalf("the mode %q is unknown", *mode)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	client := connect(ctx)
	defer client.Close()
	fmt.Println()
	start := time.Now()
	measured := load(ctx, client)
	measured.Seconds = time.Since(start).Seconds()
	check(json.NewEncoder(os.Stdout).Encode(measured))
}
