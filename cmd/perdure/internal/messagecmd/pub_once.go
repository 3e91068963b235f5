package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/outcome"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// keyedBatch is the whole input of a run with a publish key.
type keyedBatch struct {
	pub      *client.Publisher
	key      string
	messages []*message.Message
	unwanted *int // Wait counts them
}

// Wait implements outcome.Pending.
func (b keyedBatch) Wait(ctx context.Context) (client.Receipt, error) {
	receipts, err := b.pub.PublishOnce(ctx, b.key, b.messages...)
	if err != nil {
		return client.Receipt{}, err
	}
	for _, r := range receipts {
		if r.Unwanted {
			*b.unwanted++
		}
	}
	return receipts[0], nil
}

// pubOnce publishes the whole input as one batch under its publish key. A part of it would use up the key.
func pubOnce(ctx context.Context, to *pubTarget, in *pubInput, timeout time.Duration) (*tally, error) {
	t := new(tally)
	batch := keyedBatch{key: in.publishKey, unwanted: &t.unwanted}
	var sizes message.Builder // ends a long input early
	sizes.SetMaxMessageSize(message.HardMaxMessageSize)
	err := in.each(ctx, func(_ int, m *message.Message) error {
		if errors.Is(sizes.Add(&message.Message{Fields: m.Fields, Body: m.Body}), message.ErrFull) {
			return cli.Failuref("BATCH_TOO_LARGE", "with --publish-key the input is one batch, of at most %s messages and 1 MiB; split it, and give each part its own key",
				cli.Grouped(message.MaxBatchMessages))
		}
		pub, err := to.publisherOf(ctx, m)
		if err != nil {
			return err
		}
		if batch.pub = pub; len(to.publishers) > 1 {
			return cli.Failuref("INVALID_ARGUMENT", "with --publish-key the input is one batch, and subject %q leads to another endpoint than the earlier ones; split the input", m.Subject())
		}
		batch.messages = append(batch.messages, m.Clone())
		return nil
	})
	if err != nil || len(batch.messages) == 0 {
		return t, err
	}
	one := make(chan keyedBatch, 1)
	one <- batch
	close(one)
	outcome.Each(ctx, one, timeout, func(_ keyedBatch, r client.Receipt, failed error) {
		t.count(cli.LineRange{}, len(batch.messages), r, failed)
		err = failed
	})
	if errors.Is(err, client.ErrOutcomeUnknown) {
		err = fmt.Errorf("%w; repeat the command within 10 minutes, and the messages are stored once", err)
	}
	return t, err
}
