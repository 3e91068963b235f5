package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/alias"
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
		Series: r.Lost.Series, Number: r.Lost.Number, Alias: r.Lost.Alias, Deleted: r.Lost.Deleted, Message: m,
		Born: r.Lost.Born, Rest: r.Lost.Rest, Successors: r.Lost.Successors,
		Former: message.ID(r.Lost.Former), Unretained: r.Lost.Unretained, Letters: r.Lost.Letters,
	}, nil
}

// findLost sets s.lost if a fork has cut off batches, and the store can recover them. The old site knows them by the same ids or
// aliases. So the store takes each line once, from the import or from perdure cluster recover.
func (s *session) findLost(ctx context.Context, c *client.Client, to *Target, h client.History) error {
	cutOff := func(batch uint64, id message.ID) bool {
		sent, _ := s.mark(batch)
		lost, kept := h.Lost(0, id)
		return lost && (sent.Lineage == h.Lineage || kept == 0)
	}
	found, through := map[uint64]sessionLine{}, s.confirmed
	for _, r := range s.receipts {
		if r.Confirmed > s.stored && (r.Alias != 0 || r.LastID != 0 && cutOff(r.Confirmed, message.ID(r.LastID))) {
			found[r.Confirmed] = r
		}
	}
	epoch := uint16(s.head.Epoch)
	for n := max(s.stored, s.confirmed) + 1; n <= s.last().Sent; n++ { // these were in flight
		if sent, _ := s.mark(n); sent.Sum == "" || !cutOff(n, message.MakeID(epoch, message.MaxCounter)) {
			break
		}
		found[n], through = sessionLine{Confirmed: n, Alias: uint64(alias.OfSequence(epoch, s.head.Session, n-s.head.Before))}, n
	}
	if len(found) == 0 || s.stored+uint64(len(found)) != through {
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

// passLost lets the file count the lost batches as stored, and keep their names.
func (s *session) passLost() {
	for n := max(s.stored, s.confirmed) + 1; s.lost[n].Alias != 0; n++ {
		s.receipts, s.confirmed = append(s.receipts, s.lost[n]), n
	}
	s.stored = s.confirmed
}

// asLost describes the messages of b as lost ones, with the ids or the alias of a receipt.
func (b *batch) asLost(store string, r sessionLine) *batch {
	for i, m := range b.messages {
		l := &client.LostMessage{Store: store, ID: message.ID(r.LastID + 1 - uint64(len(b.messages)-i)), OfPublisher: true, Message: m}
		if r.Alias != 0 {
			l.Alias = r.Alias + 1 + uint64(i)
			l.ID = message.ID(l.Alias)
		}
		b.lost = append(b.lost, l)
	}
	return b
}

// recover gives the store a batch of its lost messages. The store knows which of them it has, so they need no session.
func (r *run) recover(ctx context.Context, b *batch, sent chan<- sentBatch) error {
	if err := r.publisher.Flush(ctx); err != nil { // earlier lines come first
		return err
	}
	done, err := r.giveBack(ctx, b.lost)
	if err != nil {
		return err
	}
	if done.Stored > 0 && r.session.lost[b.number].Alias != 0 {
		r.inFlight = [2]int{cmp.Or(r.inFlight[0], b.first), b.last}
	}
	r.known += max(0, len(b.lost)-done.Stored-done.Deleted-done.Unwanted-done.NoRoom-done.Expired)
	receipt := client.Receipt{Store: r.input.store, ID: done.FirstID, Confirmed: true, Interested: true}
	sent <- sentBatch{Pending: settled(receipt), first: b.first, last: b.last, messages: done.Stored + done.Deleted}
	return nil
}

// giveBack returns the result of one batch, and adds it to that of the run.
func (r *run) giveBack(ctx context.Context, lost []*client.LostMessage) (*client.Recovered, error) {
	all := r.recovered.Recovered
	r.recovered.Recovered = client.Recovered{Full: all.Full}
	err := r.client.Admin().Recover(ctx, &r.recovered, lost)
	done := r.recovered.Recovered
	all.Add(&done)
	r.recovered.Recovered = all
	return &done, err
}

func (r *run) warnOfExpired() {
	if n := r.recovered.Expired; n > 0 {
		r.warnings = append(r.warnings, fmt.Sprintf("durables have not got %s whose time to live had ended; perdure site lost --expired exports them with a new one",
			usertext.Count(uint64(n), "lost message")))
	}
}

// warnOfLinks names the lines that a destination may have twice. Links know a lost line by its old id, which only a receipt tells.
func (r *run) warnOfLinks() {
	if r.linked && r.inFlight[0] != 0 {
		r.input.warnings = append(r.input.warnings, fmt.Sprintf("lines %d to %d were in flight at the promotion, and cross the links of store %s again; "+
			"a destination that has kept them, or has recovered them already, has them twice; a later perdure cluster recover adds no copy",
			r.inFlight[0], r.inFlight[1], r.input.store))
	}
}

// unwanted returns an error if the store has not taken all of its lost messages.
func (r *run) unwanted() error {
	if n := r.recovered.NoRoom; n > 0 && r.recovered.Unwanted == 0 {
		return refusal("STORE_FULL", nil, "store %s has refused %s for %s: %s",
			r.input.store, usertext.Count(uint64(n), "lost message"), strings.Join(r.recovered.Full, ", "),
			strings.Join(append(r.recovered.Causes, "repeat the import afterwards"), "; "))
	}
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
