package importer

import (
	"context"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// lostOf returns what the last line says of a message that the target has lost, or nil for any other line.
func (b *batcher) lostOf(m *message.Message) (*client.LostMessage, error) {
	r, err := b.in.Lost()
	switch {
	case r == nil || err != nil:
		return nil, err
	case r.Store != b.store && b.store != "" && r.Lost.Deleted:
		return nil, refusal(invalidArgument, nil, "line %d deletes a key of store %s; import it into that store, or remove the line", b.first, r.Store)
	case r.Store != b.store:
		return nil, nil
	}
	return &client.LostMessage{
		Store: r.Store, Promotion: r.Lost.Promotion, ID: r.ID, Durables: r.Durables, Links: r.Lost.Links,
		Series: r.Lost.Series, Number: r.Lost.Number, Deleted: r.Lost.Deleted, Message: m,
	}, nil
}

// recover gives the store a batch of its lost messages. The store knows which of them it has, so they need no session.
func (r *run) recover(ctx context.Context, b *batch, sent chan<- sentBatch) error {
	if err := r.publisher.Flush(ctx); err != nil { // earlier lines come first
		return err
	}
	done, err := r.client.Admin().RecoverMessages(ctx, r.input.store, b.lost)
	if err != nil {
		return err
	}
	r.recovered.Add(done)
	r.known += len(b.lost) - done.Stored - done.Deleted - done.Unwanted
	receipt := client.Receipt{Store: r.input.store, ID: done.FirstID, Confirmed: true, Interested: true}
	sent <- sentBatch{Pending: settled(receipt), first: b.first, last: b.last, messages: done.Stored + done.Deleted}
	return nil
}

// unwanted returns an error if the store has not taken all of its lost messages.
func (r *run) unwanted() error {
	if r.recovered.Unwanted == 0 {
		return nil
	}
	return refusal("NO_SUCH_DURABLE", nil, "store %s has not taken %s, because it lacks %s; add that, and repeat the import",
		r.input.store, usertext.Count(uint64(r.recovered.Unwanted), "lost message"), strings.Join(r.recovered.Missing, ", "))
}

// settled is an outcome that is known already.
type settled client.Receipt

// Wait implements outcome.Pending.
func (s settled) Wait(context.Context) (client.Receipt, error) { return client.Receipt(s), nil }
