package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/compat/lines"
)

// shareWorker implements the share_* commands of support/driver.ts.
type shareWorker struct {
	client   *kgo.Client
	implicit bool
	mutex    sync.Mutex
	ackError error
}

func (d *driver) joinShareGroup(c *lines.Command) {
	w := &shareWorker{implicit: c.Implicit}
	onAck := func(_ *kgo.Client, results kgo.ShareAckResults) {
		w.mutex.Lock()
		defer w.mutex.Unlock()
		w.ackError = errors.Join(w.ackError, results.Error())
	}
	w.client = d.client(kgo.ShareGroup(c.Group), kgo.ConsumeTopics(c.Topic), kgo.ShareAckCallback(onAck))
	d.share = w
}

func (w *shareWorker) work(ctx context.Context, count int) ([]string, error) {
	handled := []string{}
	for len(handled) < count && ctx.Err() == nil {
		for _, record := range w.client.PollFetches(ctx).Records() {
			handled = append(handled, fmt.Sprintf("%s %d", record.Value, record.DeliveryCount()))
			if string(record.Value) == "renew" {
				record.Ack(kgo.AckRenew)
				if err := w.client.FlushAcks(ctx); err != nil {
					return nil, err
				}
			}
			if !w.implicit {
				record.Ack(statusFor(record))
			}
		}
		if w.implicit {
			w.client.MarkAcks(kgo.AckAccept)
		}
		if err := w.client.FlushAcks(ctx); err != nil {
			return nil, fmt.Errorf("after %v: %w", handled, err)
		}
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return handled, w.ackError
}

func statusFor(record *kgo.Record) kgo.AckStatus {
	switch value := string(record.Value); {
	case value == "release", value == "retry" && record.DeliveryCount() == 1:
		return kgo.AckRelease
	case value == "reject":
		return kgo.AckReject
	}
	return kgo.AckAccept
}
