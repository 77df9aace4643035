// The segmentio/kafka-go driver of the compatibility tests.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/segmentio/kafka-go"

	"millrace/compat/lines"
)

type driver struct {
	bootstrap  []string
	group      *kafka.ConsumerGroup
	generation atomic.Pointer[kafka.Generation]
	topic      string
	inbox      *lines.Inbox
}

func main() {
	d := &driver{bootstrap: lines.ReadSettings().Bootstrap}
	lines.Serve(d.run)
	_ = d.leave()
}

func (d *driver) run(c *lines.Command) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lines.Timeout)
	defer cancel()
	// A transport serves Metadata from its cache, so each command gets its own.
	transport := &kafka.Transport{MetadataTTL: 500 * time.Millisecond}
	defer transport.CloseIdleConnections()
	client := &kafka.Client{Addr: kafka.TCP(d.bootstrap...), Transport: transport}
	switch c.Do {
	case "connect":
		metadata, err := client.Metadata(ctx, &kafka.MetadataRequest{})
		if err != nil {
			return nil, err
		}
		ids := []int{}
		for _, broker := range metadata.Brokers {
			ids = append(ids, broker.ID)
		}
		return map[string]any{"version": lines.Version("github.com/segmentio/kafka-go"), "brokers": ids}, nil
	case "create_topic":
		topic := kafka.TopicConfig{Topic: c.Topic, NumPartitions: int(c.Partitions), ReplicationFactor: int(c.Replicas)}
		response, err := client.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{topic}})
		if err != nil {
			return nil, err
		}
		return nil, response.Errors[c.Topic]
	case "describe_topic":
		metadata, err := client.Metadata(ctx, &kafka.MetadataRequest{Topics: []string{c.Topic}})
		if err != nil || errors.Is(metadata.Topics[0].Error, kafka.UnknownTopicOrPartition) {
			return nil, err
		}
		return len(metadata.Topics[0].Partitions), metadata.Topics[0].Error
	case "delete_topic":
		response, err := client.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{c.Topic}})
		if err != nil {
			return nil, err
		}
		return nil, response.Errors[c.Topic]
	case "produce":
		var compression kafka.Compression
		if err := compression.UnmarshalText([]byte(c.Codec)); err != nil {
			return nil, err
		}
		if c.LowLevel {
			return d.produceByConn(ctx, compression, c)
		}
		return produceByWriter(ctx, client, compression, c), nil
	case "read":
		return d.read(ctx, c)
	case "join":
		return nil, d.join(c)
	case "owned":
		return d.inbox.Owned(c), nil
	case "take":
		return d.inbox.Take(c), nil
	case "commit":
		offsets := map[int]int64{}
		for partition, offset := range d.inbox.Taken {
			offsets[int(partition)] = offset
		}
		return nil, d.generation.Load().CommitOffsets(map[string]map[int]int64{d.topic: offsets})
	case "leave":
		return nil, d.leave()
	}
	return nil, fmt.Errorf("no such command: %s", c.Do)
}

func messagesOf(c *lines.Command) []kafka.Message {
	messages := make([]kafka.Message, len(c.Records))
	for index, record := range c.Records {
		messages[index] = kafka.Message{Value: []byte(record.Value), Time: record.Time(), WriterData: index}
	}
	return messages
}

func produceByWriter(ctx context.Context, client *kafka.Client, compression kafka.Compression, c *lines.Command) []*int64 {
	offsets := make([]*int64, len(c.Records))
	writer := &kafka.Writer{
		Addr:         client.Addr,
		Transport:    client.Transport,
		Topic:        c.Topic,
		Compression:  compression,
		RequiredAcks: kafka.RequireAll,
		BatchTimeout: 10 * time.Millisecond,
		Balancer: kafka.BalancerFunc(func(message kafka.Message, _ ...int) int {
			return int(c.Records[message.WriterData.(int)].Partition)
		}),
		Completion: func(messages []kafka.Message, err error) {
			if err != nil {
				return
			}
			for _, message := range messages {
				offsets[message.WriterData.(int)] = &message.Offset
			}
		},
	}
	defer writer.Close()
	if err := writer.WriteMessages(ctx, messagesOf(c)...); err != nil {
		log.Print(err)
	}
	return offsets
}

// Conn has its own batch encoder, which takes the last record's timestamp for the batch's maximum.
func (d *driver) produceByConn(ctx context.Context, compression kafka.Compression, c *lines.Command) ([]int64, error) {
	conn, err := kafka.DialLeader(ctx, "tcp", d.bootstrap[0], c.Topic, int(c.Records[0].Partition))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_, _, baseOffset, _, err := conn.WriteCompressedMessagesAt(compression.Codec(), messagesOf(c)...)
	offsets := make([]int64, len(c.Records))
	for index := range offsets {
		offsets[index] = baseOffset + int64(index)
	}
	return offsets, err
}

func (d *driver) reader(topic string, partition int, offset int64) *kafka.Reader {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:     d.bootstrap,
		Topic:       topic,
		Partition:   partition,
		MaxWait:     time.Second,
		ErrorLogger: log.Default(),
	})
	if err := reader.SetOffset(offset); err != nil {
		panic(err)
	}
	return reader
}

func (d *driver) read(ctx context.Context, c *lines.Command) ([]lines.Record, error) {
	reader := d.reader(c.Topic, int(c.Partition), c.From.Offset)
	// Close waits for the fetch in flight.
	defer func() { go reader.Close() }()
	if c.From.Time != nil {
		if err := reader.SetOffsetAt(ctx, time.UnixMilli(*c.From.Time)); err != nil {
			return nil, err
		}
	}
	records := []lines.Record{}
	for len(records) < c.Count {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			return nil, err
		}
		records = append(records, recordOf(message))
	}
	return records, nil
}

// Uses ConsumerGroup, on which a Reader with a GroupID is built, because such a Reader hides its assignment.
func (d *driver) join(c *lines.Command) error {
	group, err := kafka.NewConsumerGroup(kafka.ConsumerGroupConfig{
		ID:                c.Group,
		Brokers:           d.bootstrap,
		Topics:            []string{c.Topic},
		HeartbeatInterval: 500 * time.Millisecond,
		SessionTimeout:    10 * time.Second,
		JoinGroupBackoff:  200 * time.Millisecond,
		ErrorLogger:       log.Default(),
	})
	if err != nil {
		return err
	}
	d.group, d.topic, d.inbox = group, c.Topic, lines.NewInbox()
	go func() {
		for {
			generation, err := group.Next(context.Background())
			if errors.Is(err, kafka.ErrGroupClosed) {
				return
			}
			if err == nil {
				d.consume(generation)
			}
		}
	}()
	return nil
}

func (d *driver) consume(generation *kafka.Generation) {
	d.generation.Store(generation)
	partitions := []int32{}
	for _, assignment := range generation.Assignments[d.topic] {
		partitions = append(partitions, int32(assignment.ID))
		generation.Start(func(ctx context.Context) {
			reader := d.reader(d.topic, assignment.ID, assignment.Offset)
			defer reader.Close()
			for ctx.Err() == nil {
				if message, err := reader.FetchMessage(ctx); err == nil {
					d.inbox.Push(recordOf(message))
				}
			}
		})
	}
	generation.Start(func(ctx context.Context) {
		d.inbox.Assign(partitions)
		<-ctx.Done()
		d.inbox.Assign(nil)
	})
}

func (d *driver) leave() error {
	if d.group == nil {
		return nil
	}
	return d.group.Close()
}

func recordOf(message kafka.Message) lines.Record {
	return lines.Record{Partition: int32(message.Partition), Offset: message.Offset, Value: string(message.Value)}
}
