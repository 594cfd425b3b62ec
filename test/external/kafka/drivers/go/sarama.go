package main

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/IBM/sarama"
)

type saramaDriver struct{}

func (d saramaDriver) code(err error) any {
	if failures, ok := errors.AsType[sarama.ProducerErrors](err); ok {
		return d.code(failures[0].Err)
	}
	if code, ok := errors.AsType[sarama.KError](err); ok {
		return int(code)
	}
	return nil
}

func (saramaDriver) connection(r *request) *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID = r.ClientID
	if r.CA != "" {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, r.tlsConfig()
		config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = true, r.User, r.Password
	}
	return config
}

func (d saramaDriver) config(r *request) *sarama.Config {
	config := d.connection(r)
	config.Metadata.AllowAutoTopicCreation = r.Op == "produce"
	switch r.Op {
	case "produce":
		config.Producer.Return.Successes = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Compression.UnmarshalText([]byte(r.Codec))
		config.Producer.MaxMessageBytes = r.BatchSize
		config.Producer.Flush.Frequency = 100 * time.Millisecond
		config.Producer.Retry.Max = 100
		config.Producer.Idempotent = r.Idempotent
		config.Producer.Transaction.ID = r.TransactionalID
		config.Net.MaxOpenRequests = 1
	case "consume":
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
		config.Consumer.Offsets.AutoCommit.Enable = false
		config.Consumer.Group.Session.Timeout = time.Duration(r.SessionMs) * time.Millisecond
		config.Consumer.Group.Heartbeat.Interval = 300 * time.Millisecond
	}
	return config
}

func (d saramaDriver) run(r *request) (any, error) {
	client, err := sarama.NewClient([]string{r.Address}, d.config(r))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	switch r.Op {
	case "produce":
		return d.produce(r, client)
	case "read":
		return d.read(r, client)
	case "consume":
		return nil, d.consume(r, client, saramaMember{r})
	case "offset":
		return client.GetOffset(r.Topic, 0, r.Time)
	}
	admin, err := sarama.NewClusterAdminFromClient(client)
	if err != nil {
		return nil, err
	}
	return d.administer(r, admin)
}

func (saramaDriver) produce(r *request, client sarama.Client) (any, error) {
	producer, err := sarama.NewSyncProducerFromClient(client)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	var messages []*sarama.ProducerMessage
	for _, one := range r.Records {
		key, value := sarama.ByteEncoder(encode(one.Key)), sarama.ByteEncoder(encode(one.Value))
		message := &sarama.ProducerMessage{Topic: r.Topic, Key: key, Value: value, Timestamp: time.UnixMilli(one.Time)}
		for _, header := range one.Headers {
			message.Headers = append(message.Headers, sarama.RecordHeader{Key: encode(header[0]), Value: encode(header[1])})
		}
		messages = append(messages, message)
	}
	err = producer.SendMessages(messages)
	var offsets []int64
	for _, message := range messages {
		offsets = append(offsets, message.Offset)
	}
	return offsets, err
}

func (saramaDriver) convert(one *sarama.ConsumerMessage) record {
	headers := [][2]*string{}
	for _, header := range one.Headers {
		headers = append(headers, [2]*string{decode(header.Key), decode(header.Value)})
	}
	return record{one.Topic, one.Offset, decode(one.Key), decode(one.Value), headers, one.Timestamp.UnixMilli()}
}

func (d saramaDriver) read(r *request, client sarama.Client) (any, error) {
	consumer, err := sarama.NewConsumerFromClient(client)
	if err != nil {
		return nil, err
	}
	partition, err := consumer.ConsumePartition(r.Topic, 0, r.Offset)
	if err != nil {
		return nil, err
	}
	defer partition.Close()
	var records []record
	for range r.Count {
		records = append(records, d.convert(<-partition.Messages()))
	}
	return records, nil
}

type saramaMember struct{ *request }

func (saramaMember) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaMember) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m saramaMember) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		m.process(saramaDriver{}.convert(message), func() error {
			// Commit does not return its outcome.
			session.MarkMessage(message, "")
			session.Commit()
			return nil
		})
	}
	return nil
}

func (saramaDriver) consume(r *request, client sarama.Client, member sarama.ConsumerGroupHandler) error {
	group, err := sarama.NewConsumerGroupFromClient(r.Group, client)
	if err != nil {
		return err
	}
	defer group.Close()
	// Consume returns at every rebalance, and after a transient error.
	for stop := signal(r.StopOn); stop.Err() == nil; time.Sleep(100 * time.Millisecond) {
		err := group.Consume(stop, r.Topics, member)
		if errors.Is(err, sarama.ErrGroupAuthorizationFailed) || errors.Is(err, sarama.ErrInvalidGroupId) {
			return err
		}
	}
	return nil
}

func (d saramaDriver) openProducer(r *request) (sender, error) {
	config := d.connection(r)
	// A synchronous producer requires this setting.
	config.Producer.Return.Successes = true
	producer, err := sarama.NewSyncProducer([]string{r.Address}, config)
	return func(key, value string) (int32, error) {
		message := &sarama.ProducerMessage{Topic: r.Topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value)}
		partition, _, err := producer.SendMessage(message)
		return partition, err
	}, err
}

// A saramaFollower leaves its commits to the library.
type saramaFollower struct{ saramaMember }

func (m saramaFollower) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		m.send("event", object{"record": saramaDriver{}.convert(message)})
		session.MarkMessage(message, "")
	}
	return nil
}

func (d saramaDriver) follow(r *request) error {
	config := d.connection(r)
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	client, err := sarama.NewClient([]string{r.Address}, config)
	if err != nil {
		return err
	}
	defer client.Close()
	return d.consume(r, client, saramaFollower{saramaMember{r}})
}

func (saramaDriver) administer(r *request, admin sarama.ClusterAdmin) (any, error) {
	switch r.Op {
	case "createTopic":
		detail := sarama.TopicDetail{NumPartitions: r.Partitions, ReplicationFactor: 1, ConfigEntries: r.Configs}
		return nil, admin.CreateTopic(r.Topic, &detail, false)
	case "deleteTopic":
		return nil, admin.DeleteTopic(r.Topic)
	case "listTopics":
		topics, err := admin.ListTopics()
		return slices.Collect(maps.Keys(topics)), err
	case "topicConfigs":
		entries, err := admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: r.Topic})
		configs := object{}
		for _, entry := range entries {
			configs[entry.Name] = entry.Value
		}
		return configs, err
	case "listGroups":
		groups, err := admin.ListConsumerGroups()
		return slices.Collect(maps.Keys(groups)), err
	case "describeGroup":
		groups, err := admin.DescribeConsumerGroups([]string{r.Group})
		if err != nil {
			return nil, err
		}
		members := []object{}
		for id, member := range groups[0].Members {
			members = append(members, object{"memberId": id, "clientId": member.ClientId})
		}
		return object{"state": groups[0].State, "members": members}, nil
	case "position":
		positions, err := admin.ListConsumerGroupOffsets(r.Group, map[string][]int32{r.Topic: {0}})
		if err != nil {
			return nil, err
		}
		return positions.GetBlock(r.Topic, 0).Offset, nil
	default:
		return nil, admin.DeleteConsumerGroup(r.Group)
	}
}
