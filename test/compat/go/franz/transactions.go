package main

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/compat/lines"
)

func (d *driver) initTransactions(ctx context.Context, c *lines.Command) error {
	if d.transactional != nil {
		d.transactional.Close()
	}
	d.transactional = d.client(kgo.TransactionalID(c.ID), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	_, _, err := d.transactional.ProducerID(ctx)
	return err
}

func (d *driver) sendInTransaction(ctx context.Context, c *lines.Command) error {
	if err := d.transactional.BeginTransaction(); err != nil {
		return err
	}
	records := []*kgo.Record{}
	for _, each := range c.Records {
		records = append(records, &kgo.Record{Topic: c.Topic, Partition: each.Partition, Value: []byte(each.Value)})
	}
	return d.transactional.ProduceSync(ctx, records...).FirstErr()
}

func (d *driver) copy(ctx context.Context, c *lines.Command) error {
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(d.settings.Bootstrap...),
		kgo.TransactionalID(c.ID),
		kgo.ConsumerGroup(c.Group),
		kgo.ConsumeTopics(c.Topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
	if err != nil {
		return err
	}
	defer session.Close()
	if err := session.Begin(); err != nil {
		return err
	}
	records := []*kgo.Record{}
	for len(records) < c.Count {
		fetches := session.PollRecords(ctx, c.Count-len(records))
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, each := range fetches.Records() {
			records = append(records, &kgo.Record{Topic: c.Target, Value: each.Value})
		}
	}
	if err := session.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	committed, err := session.End(ctx, kgo.TransactionEndTry(c.Commit))
	if err == nil && committed != c.Commit {
		return errors.New("cannot commit the transaction: the session aborted it")
	}
	return err
}
