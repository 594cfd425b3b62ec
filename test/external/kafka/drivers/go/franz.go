package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

type franzDriver struct{}

var franzCodecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func (franzDriver) code(err error) any {
	if known, ok := errors.AsType[*kerr.Error](err); ok {
		return known.Code
	}
	return nil
}

func (d franzDriver) run(r *request) (any, error) {
	client, err := kgo.NewClient(d.options(r)...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	// Ping reports a failed authentication, which the other calls would only retry.
	if err := client.Ping(context.Background()); err != nil {
		return nil, err
	}
	switch r.Op {
	case "produce":
		return d.produce(r, client)
	case "read":
		return d.read(r, client)
	default:
		return nil, d.consume(r, client)
	}
}

func (franzDriver) connection(r *request) []kgo.Opt {
	options := []kgo.Opt{kgo.SeedBrokers(r.Address), kgo.ClientID(r.ClientID)}
	if r.CA == "" {
		return options
	}
	return append(options, kgo.DialTLSConfig(r.tlsConfig()), kgo.SASL(plain.Auth{User: r.User, Pass: r.Password}.AsMechanism()))
}

func (d franzDriver) options(r *request) []kgo.Opt {
	options := append(d.connection(r), kgo.MetadataMinAge(250*time.Millisecond))
	add := func(more ...kgo.Opt) { options = append(options, more...) }
	switch r.Op {
	case "produce":
		add(kgo.ProducerBatchCompression(franzCodecs[r.Codec]), kgo.ProducerBatchMaxBytes(int32(r.BatchSize)))
		add(kgo.AllowAutoTopicCreation())
		if !r.Idempotent {
			add(kgo.DisableIdempotentWrite())
		}
		if r.TransactionalID != "" {
			add(kgo.TransactionalID(r.TransactionalID))
		}
	case "read":
		add(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.Topic: {0: kgo.NewOffset().At(r.Offset)}}))
	case "consume":
		add(kgo.ConsumerGroup(r.Group), kgo.ConsumeTopics(r.Topics...), kgo.DisableAutoCommit())
		add(kgo.SessionTimeout(time.Duration(r.SessionMs)*time.Millisecond), kgo.HeartbeatInterval(300*time.Millisecond))
		add(kgo.MetadataMaxAge(time.Second), kgo.FetchMaxWait(500*time.Millisecond))
		if !r.Cooperative {
			add(kgo.Balancers(kgo.RangeBalancer()))
		}
	}
	return options
}

func (franzDriver) produce(r *request, client *kgo.Client) (any, error) {
	if r.TransactionalID != "" {
		return nil, client.BeginTransaction()
	}
	var records []*kgo.Record
	for _, one := range r.Records {
		record := &kgo.Record{Topic: r.Topic, Key: encode(one.Key), Value: encode(one.Value), Timestamp: time.UnixMilli(one.Time)}
		for _, header := range one.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: *header[0], Value: encode(header[1])})
		}
		records = append(records, record)
	}
	err := client.ProduceSync(context.Background(), records...).FirstErr()
	var offsets []int64
	for _, record := range records {
		offsets = append(offsets, record.Offset)
	}
	return offsets, err
}

func (franzDriver) convert(one *kgo.Record) record {
	headers := [][2]*string{}
	for _, header := range one.Headers {
		headers = append(headers, [2]*string{&header.Key, decode(header.Value)})
	}
	return record{one.Topic, one.Offset, decode(one.Key), decode(one.Value), headers, one.Timestamp.UnixMilli()}
}

func (d franzDriver) read(r *request, client *kgo.Client) (any, error) {
	var records []record
	for len(records) < r.Count {
		fetches := client.PollRecords(context.Background(), r.Count-len(records))
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		fetches.EachRecord(func(one *kgo.Record) { records = append(records, d.convert(one)) })
	}
	return records, nil
}

func (d franzDriver) consume(r *request, client *kgo.Client) error {
	for stop := signal(r.StopOn); stop.Err() == nil; {
		fetches := client.PollRecords(stop, 1)
		// The client recovers from the other errors by itself.
		if err := fetches.Err(); errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.InvalidGroupID) {
			return err
		}
		fetches.EachRecord(func(one *kgo.Record) {
			r.process(d.convert(one), func() error { return client.CommitRecords(context.Background(), one) })
		})
	}
	return nil
}

func (d franzDriver) openProducer(r *request) (sender, error) {
	client, err := kgo.NewClient(d.connection(r)...)
	return func(key, value string) (int32, error) {
		record := &kgo.Record{Topic: r.Topic, Key: []byte(key), Value: []byte(value)}
		err := client.ProduceSync(context.Background(), record).FirstErr()
		return record.Partition, err
	}, err
}

func (d franzDriver) follow(r *request) error {
	client, err := kgo.NewClient(append(d.connection(r), kgo.ConsumerGroup(r.Group), kgo.ConsumeTopics(r.Topics...))...)
	if err != nil {
		return err
	}
	for {
		client.PollFetches(context.Background()).EachRecord(func(one *kgo.Record) {
			r.send("event", object{"record": d.convert(one)})
		})
	}
}
