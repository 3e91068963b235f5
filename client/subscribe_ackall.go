package client

import (
	"context"
	"errors"
	"slices"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// AckAll acknowledges deliveries of this subscription, and waits once until the
// acknowledgements of all of them are stored. That is much faster than AckSync for
// each. Without deliveries it does nothing.
//
// If a delivery is the zero Delivery or belongs to another subscription, AckAll
// acknowledges nothing and returns ErrInvalidArgument. Its other errors are those of
// AckSync, and say how many messages they concern. The acknowledgements of the others
// are stored. After ErrNotOwner, AckSync tells the outcome of a single delivery.
func (s *Subscription) AckAll(ctx context.Context, deliveries []Delivery) error {
	for i, d := range deliveries {
		switch {
		case d.c == nil:
			return clienterr.During(errNoDelivery, "delivery %d of %d, nothing was acknowledged", i+1, len(deliveries))
		case d.c.sub != s:
			return clienterr.Refusal(ErrInvalidArgument, nil, "delivery %d of %d belongs to another subscription; nothing was acknowledged", i+1, len(deliveries))
		}
	}
	out, err := s.settleAll(deliveries)
	for _, a := range out.acks {
		select {
		case <-a.done:
		case <-ctx.Done():
			return errors.Join(err, ErrOutcomeUnknown, waited(ctx, s.down.or(errUnanswered)))
		}
		if a.err != nil {
			err = errors.Join(err, clienterr.During(a.err, "acknowledge %d of %d messages", out.messages[a], len(deliveries)))
		}
	}
	return err
}

// settleAll acknowledges deliveries at once, in one frame if their ids fit. The error
// is about those that cannot be acknowledged.
func (s *Subscription) settleAll(deliveries []Delivery) (out outcomes, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var fresh []Delivery // without an outcome
	var ids idRanges
	sent, copies, replaced := false, false, 0
	for _, d := range deliveries {
		if d.c.passed {
			continue
		}
		if a := d.c.answers[d.pos]; a != nil && !a.vague() {
			out.add(a)
			continue
		}
		sent = sent || d.c.marked(d.pos)
		if s.mu.endErr == nil {
			_, again := s.takeOne(d, true)
			copies = copies || again
			if s.replaced(d) {
				replaced++
				continue
			}
		}
		fresh = append(fresh, d)
		ids.add(d.id)
	}
	if copies {
		s.dropCopies()
	}
	if replaced > 0 {
		if err = errReplaced; sent {
			err = clienterr.Unknown(err)
		}
		err = clienterr.During(err, "acknowledge %d of %d messages", replaced, len(deliveries))
	}
	switch {
	case len(fresh) == 0:
		return out, err
	case s.mu.endErr != nil && sent:
		return out, clienterr.Unknown(s.mu.endErr)
	case s.mu.endErr != nil:
		return out, s.mu.endErr
	}
	var acks []*syncAck
	for part := range slices.Chunk(ids.normal(), rangesPerFrame) {
		a := s.mu.ledger.sync(part)
		a.sent = sent
		acks = append(acks, a)
	}
	for _, d := range fresh {
		i := 0
		if len(acks) > 1 {
			i = slices.IndexFunc(acks, func(a *syncAck) bool { return a.ids.has(d.id) })
		}
		d.c.answer(d.pos, acks[i])
		out.add(acks[i])
	}
	s.nudgeLocked()
	return out, err
}

// outcomes counts the messages that share an acknowledgement.
type outcomes struct {
	acks     []*syncAck // each once, in order
	messages map[*syncAck]int
}

func (o *outcomes) add(a *syncAck) {
	if o.messages == nil {
		o.messages = make(map[*syncAck]int)
	}
	if o.messages[a]++; o.messages[a] == 1 {
		o.acks = append(o.acks, a)
	}
}

// vague reports whether the server has refused some of several messages, without
// saying which. The subscription's lock guards it.
func (a *syncAck) vague() bool {
	return len(a.ids) > 0 && (len(a.ids) > 1 || a.ids[0].first < a.ids[0].last) && errors.Is(a.err, ErrNotOwner)
}
