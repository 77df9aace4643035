package main

import (
	"github.com/IBM/sarama"

	"millrace/compat/lines"
)

func (d *driver) initTransactions(id string) (err error) {
	if d.transactional != nil {
		_ = d.transactional.Close()
	}
	config := newConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = 100
	config.Producer.Transaction.ID = id
	config.Producer.Transaction.Retry.Max = 300
	d.transactional, err = sarama.NewSyncProducer(d.bootstrap, config)
	return err
}

func (d *driver) sendInTransaction(topic string, records []lines.Record) error {
	if err := d.transactional.BeginTxn(); err != nil {
		return err
	}
	messages := []*sarama.ProducerMessage{}
	for _, each := range records {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Partition: each.Partition, Value: sarama.StringEncoder(each.Value)})
	}
	return d.transactional.SendMessages(messages)
}

func (d *driver) endTransaction(commit bool) error {
	if commit {
		return d.transactional.CommitTxn()
	}
	return d.transactional.AbortTxn()
}

func (d *driver) copy(c *lines.Command) error {
	if err := d.initTransactions(c.ID); err != nil {
		return err
	}
	if err := d.join(c); err != nil {
		return err
	}
	defer d.leave()
	c.Ms = int(lines.Timeout.Milliseconds())
	if err := d.sendInTransaction(c.Target, d.member.inbox.Take(c)); err != nil {
		return err
	}
	offsets := map[string][]*sarama.PartitionOffsetMetadata{}
	for partition, offset := range d.member.inbox.Taken {
		offsets[c.Topic] = append(offsets[c.Topic], &sarama.PartitionOffsetMetadata{Partition: partition, Offset: offset})
	}
	if err := d.transactional.AddOffsetsToTxn(offsets, c.Group); err != nil {
		return err
	}
	return d.endTransaction(c.Commit)
}
