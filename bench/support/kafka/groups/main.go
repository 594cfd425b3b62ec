// Runs one load of bench/kafka-groups.mjs: a consumer group of franz-go reads 12 partitions while records arrive. The
// program prints an empty line when the group is balanced, and then the result as JSON.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	partitions = 12
	// A member learns of a rebalance from its heartbeat. The default interval of 3 s would hide the server's share.
	heartbeat        = 100 * time.Millisecond
	defaultHeartbeat = 3 * time.Second
)

var (
	addresses = flag.String("addresses", "", "the brokers")
	topic     = flag.String("topic", "", "the name of a new topic, and of the group")
	changes   = flag.Int("changes", 0, "the number of joins and leaves; with 0, the group reads until stdin ends")

	mutex sync.Mutex
	reads = map[string]int{}
)

type member struct {
	client *kgo.Client
	owned  atomic.Int32
	stop   context.CancelFunc
	done   chan struct{}
}

// groupErrors explains repeated records: after such an error, a member gives up its partitions without a commit.
type groupErrors struct{}

func (groupErrors) OnGroupManageError(err error) {
	log.Print("a member has lost its partitions: ", err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func connect(options ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{kgo.SeedBrokers(strings.Split(*addresses, ",")...), kgo.MetadataMinAge(100 * time.Millisecond)}
	client, err := kgo.NewClient(append(common, options...)...)
	check(err)
	return client
}

// join starts a cooperative member, which commits every five seconds and before it gives up a partition.
func join(ctx context.Context) *member {
	polling, stop := context.WithCancel(ctx)
	m := &member{stop: stop, done: make(chan struct{})}
	lose := func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
		m.owned.Add(-int32(len(lost[*topic])))
	}
	interval := heartbeat
	if *changes == 0 {
		interval = defaultHeartbeat
	}
	m.client = connect(
		kgo.ConsumerGroup(*topic),
		kgo.ConsumeTopics(*topic),
		kgo.HeartbeatInterval(interval),
		kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
			m.owned.Add(int32(len(assigned[*topic])))
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, client *kgo.Client, revoked map[string][]int32) {
			if err := client.CommitUncommittedOffsets(ctx); err != nil {
				log.Print("a commit has failed: ", err)
			}
			lose(ctx, client, revoked)
		}),
		kgo.OnPartitionsLost(lose),
		kgo.WithHooks(groupErrors{}),
	)
	go func() {
		defer close(m.done)
		for polling.Err() == nil {
			fetches := m.client.PollFetches(polling)
			mutex.Lock()
			fetches.EachRecord(func(record *kgo.Record) { reads[string(record.Value)]++ })
			mutex.Unlock()
			m.client.AllowRebalance()
		}
	}()
	return m
}

func (m *member) leave() {
	m.stop()
	<-m.done
	m.client.CloseAllowingRebalance()
}

func waitUntil(ctx context.Context, holds func() bool) {
	for ; !holds(); time.Sleep(time.Millisecond) {
		check(ctx.Err())
	}
}

func waitForBalance(ctx context.Context, members []*member) {
	share := int32(partitions / len(members))
	waitUntil(ctx, func() bool {
		return !slices.ContainsFunc(members, func(m *member) bool { return m.owned.Load() != share })
	})
}

func createTopic(ctx context.Context, client *kgo.Client) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: *topic, NumPartitions: partitions, ReplicationFactor: -1}}
	response, err := request.RequestWith(ctx, client)
	check(err)
	check(kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// churn lets a third member join and leave. It returns the median time from a join until the group is balanced.
func churn(ctx context.Context, members []*member) float64 {
	var times []float64
	for range *changes / 2 {
		time.Sleep(rand.N(3 * heartbeat))
		start := time.Now()
		third := join(ctx)
		waitForBalance(ctx, append(members[:2:2], third))
		times = append(times, time.Since(start).Seconds()*1000)
		time.Sleep(rand.N(3 * heartbeat))
		third.leave()
		waitForBalance(ctx, members)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	producer := connect(kgo.DefaultProduceTopic(*topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(50*time.Millisecond))
	createTopic(ctx, producer)
	var sent int
	var isStopping atomic.Bool
	var producing sync.WaitGroup
	producing.Go(func() {
		for ; !isStopping.Load(); time.Sleep(2 * time.Millisecond) {
			producer.Produce(ctx, kgo.StringRecord(strconv.Itoa(sent)), func(_ *kgo.Record, err error) { check(err) })
			sent++
		}
	})
	members := []*member{join(ctx), join(ctx)}
	waitForBalance(ctx, members)
	fmt.Println()
	result := map[string]float64{}
	if *changes > 0 {
		result["balanceMs"] = churn(ctx, members)
	} else {
		_, err := io.Copy(io.Discard, os.Stdin)
		check(err)
	}
	isStopping.Store(true)
	producing.Wait()
	// A skipped record makes this wait fail.
	waitUntil(ctx, func() bool {
		mutex.Lock()
		defer mutex.Unlock()
		return len(reads) == sent
	})
	for _, m := range members {
		m.leave()
	}
	result["records"], result["repeated"] = float64(sent), 0
	for _, count := range reads {
		result["repeated"] += float64(count - 1)
	}
	check(json.NewEncoder(os.Stdout).Encode(result))
}
