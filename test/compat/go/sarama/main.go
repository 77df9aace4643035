// The Sarama driver of the compatibility tests. build.sh links it with two versions of Sarama.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"millrace/compat/lines"
)

type driver struct {
	bootstrap     []string
	producers     map[string]sarama.SyncProducer
	member        *member
	transactional sarama.SyncProducer
}

func main() {
	sarama.Logger = log.Default()
	d := &driver{bootstrap: lines.ReadSettings().Bootstrap, producers: map[string]sarama.SyncProducer{}}
	lines.Serve(d.run)
	_ = d.leave()
}

// Sarama picks request versions from Config.Version. The default is kept, as most applications do.
func newConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Metadata.AllowAutoTopicCreation = false
	if lines.ReadSettings().ReadCommitted {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	return config
}

func (d *driver) run(c *lines.Command) (any, error) {
	switch c.Do {
	case "produce":
		return d.produce(c)
	case "read":
		return d.read(c)
	case "join":
		return nil, d.join(c)
	case "owned":
		return d.member.inbox.Owned(c), nil
	case "take":
		return d.member.inbox.Take(c), nil
	case "commit":
		d.member.commit()
		return nil, nil
	case "txn_init":
		return nil, d.initTransactions(c.ID)
	case "txn_send":
		return nil, d.sendInTransaction(c.Topic, c.Records)
	case "txn_end":
		return nil, d.endTransaction(c.Commit)
	case "txn_copy":
		return nil, d.copy(c)
	case "leave":
		return nil, d.leave()
	}
	return d.administer(c)
}

func (d *driver) administer(c *lines.Command) (any, error) {
	admin, err := sarama.NewClusterAdmin(d.bootstrap, newConfig())
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	switch c.Do {
	case "connect":
		brokers, _, err := admin.DescribeCluster()
		ids := []int32{}
		for _, broker := range brokers {
			ids = append(ids, broker.ID())
		}
		return map[string]any{"version": lines.Version("github.com/IBM/sarama"), "brokers": ids}, err
	case "create_topic":
		detail := &sarama.TopicDetail{NumPartitions: c.Partitions, ReplicationFactor: c.Replicas}
		return nil, admin.CreateTopic(c.Topic, detail, false)
	case "describe_topic":
		topics, err := admin.DescribeTopics([]string{c.Topic})
		if err != nil || topics[0].Err == sarama.ErrUnknownTopicOrPartition {
			return nil, err
		}
		return len(topics[0].Partitions), nil
	case "delete_topic":
		return nil, admin.DeleteTopic(c.Topic)
	}
	return nil, fmt.Errorf("no such command: %s", c.Do)
}

func (d *driver) producer(c *lines.Command) (sarama.SyncProducer, error) {
	kind := fmt.Sprint(c.Codec, c.Idempotent)
	if producer := d.producers[kind]; producer != nil {
		return producer, nil
	}
	config := newConfig()
	if err := config.Producer.Compression.UnmarshalText([]byte(c.Codec)); err != nil {
		return nil, err
	}
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = c.Idempotent
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Producer.Flush.Frequency = 10 * time.Millisecond
	// The default of three retries in 300 ms does not outlast a leader election.
	config.Producer.Retry.Max = 100
	producer, err := sarama.NewSyncProducer(d.bootstrap, config)
	d.producers[kind] = producer
	return producer, err
}

func (d *driver) produce(c *lines.Command) ([]*int64, error) {
	producer, err := d.producer(c)
	if err != nil {
		return nil, err
	}
	messages := make([]*sarama.ProducerMessage, len(c.Records))
	offsets := make([]*int64, len(c.Records))
	for index, record := range c.Records {
		messages[index] = &sarama.ProducerMessage{
			Topic:     c.Topic,
			Partition: record.Partition,
			Value:     sarama.StringEncoder(record.Value),
			Timestamp: record.Time(),
			Metadata:  index,
		}
		offsets[index] = &messages[index].Offset
	}
	var failures sarama.ProducerErrors
	if err := producer.SendMessages(messages); !errors.As(err, &failures) {
		return offsets, err
	}
	for _, failure := range failures {
		log.Print(failure)
		offsets[failure.Msg.Metadata.(int)] = nil
	}
	return offsets, nil
}

func (d *driver) read(c *lines.Command) ([]lines.Record, error) {
	client, err := sarama.NewClient(d.bootstrap, newConfig())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	offset := c.From.Offset
	if c.From.Time != nil {
		if offset, err = client.GetOffset(c.Topic, c.Partition, *c.From.Time); err != nil {
			return nil, err
		}
		if offset < 0 {
			return nil, fmt.Errorf("the offset for time %d is %d", *c.From.Time, offset)
		}
	}
	consumer, err := sarama.NewConsumerFromClient(client)
	if err != nil {
		return nil, err
	}
	partition, err := consumer.ConsumePartition(c.Topic, c.Partition, offset)
	if err != nil {
		return nil, err
	}
	defer partition.AsyncClose()
	records := []lines.Record{}
	timeout := time.After(lines.Timeout)
	for len(records) < c.Count {
		select {
		case message := <-partition.Messages():
			records = append(records, recordOf(message))
		case <-timeout:
			return nil, fmt.Errorf("timed out after %d of %d records", len(records), c.Count)
		}
	}
	return records, nil
}

func (d *driver) join(c *lines.Command) error {
	config := newConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	group, err := sarama.NewConsumerGroup(d.bootstrap, c.Group, config)
	if err != nil {
		return err
	}
	d.member = &member{group: group, topic: c.Topic, inbox: lines.NewInbox()}
	go d.member.consume()
	return nil
}

func (d *driver) leave() error {
	if d.member == nil {
		return nil
	}
	group := d.member.group
	d.member = nil
	return group.Close()
}

// member is a sarama.ConsumerGroupHandler.
type member struct {
	group   sarama.ConsumerGroup
	topic   string
	inbox   *lines.Inbox
	session atomic.Value
}

// Consume returns at each rebalance.
func (m *member) consume() {
	for {
		err := m.group.Consume(context.Background(), []string{m.topic}, m)
		if errors.Is(err, sarama.ErrClosedConsumerGroup) {
			return
		}
		if err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (m *member) Setup(session sarama.ConsumerGroupSession) error {
	m.session.Store(session)
	m.inbox.Assign(session.Claims()[m.topic])
	return nil
}

func (m *member) Cleanup(sarama.ConsumerGroupSession) error {
	m.inbox.Assign(nil)
	return nil
}

func (m *member) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		m.inbox.Push(recordOf(message))
	}
	return nil
}

func (m *member) commit() {
	session := m.session.Load().(sarama.ConsumerGroupSession)
	for partition, offset := range m.inbox.Taken {
		session.MarkOffset(m.topic, partition, offset, "")
	}
	session.Commit()
}

func recordOf(message *sarama.ConsumerMessage) lines.Record {
	return lines.Record{Partition: message.Partition, Offset: message.Offset, Value: string(message.Value)}
}
