package importer

import (
	"context"
	"errors"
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

// findLost sets s.lost if a fork has cut off confirmed batches, and the store can recover them by their ids. The old site has the same
// ids, so the store takes each line once, from the import or from perdure cluster recover.
func (s *session) findLost(ctx context.Context, c *client.Client, to *Target, h client.History) error {
	found := map[uint64]message.ID{}
	for _, r := range s.receipts {
		if r.Confirmed <= s.stored || r.LastID == 0 {
			continue
		}
		sent, _ := s.mark(r.Confirmed)
		if lost, kept := h.Lost(0, message.ID(r.LastID)); lost && (sent.Lineage == h.Lineage || kept == 0) {
			found[r.Confirmed] = message.ID(r.LastID + 1 - uint64(sent.Messages))
		}
	}
	if len(found) == 0 || s.stored+uint64(len(found)) != s.confirmed {
		return nil
	}
	var refused *client.Error
	switch _, err := c.Admin().RecoverMessages(ctx, to.Store, nil); {
	case err == nil:
		s.lost = found
	case ctx.Err() != nil || !errors.As(err, &refused) || refused.Retryable:
		return err
	}
	return nil // the realm may lack the level, or the user the permission
}

// ownLost describes the messages of b as lost ones, whose ids began with first.
func (b *batch) ownLost(store string, first message.ID) *batch {
	for i, m := range b.messages {
		b.lost = append(b.lost, &client.LostMessage{Store: store, ID: first + message.ID(i), OfPublisher: true, Message: m})
	}
	return b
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
