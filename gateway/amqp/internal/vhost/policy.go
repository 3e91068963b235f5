package vhost

import (
	"cmp"
	"errors"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/topology"
	"github.com/perdure/perdure/gateway/amqp/internal/wire"
	"github.com/perdure/perdure/message"
)

var errLettersWait = errors.New("its dead letters still need their exchange; import again when they have moved")

// SetPolicy gives an existing queue another policy, which also applies to its backlog.
//
// While the rules of the durable change, the entry has both policies, so the dead letters of either find their exchange.
// It also has a mark, so that it equals no policy: after a failure, the next import repeats the change.
func (h *Host) SetPolicy(q *topology.Queue, policy wire.Table) error {
	set := func(policy wire.Table) error {
		return h.Change(func(e *topology.Editor) error {
			if e.Alive(q.ID) {
				e.PutQueue(*e.QueueByID(q.ID).WithPolicy(policy))
			}
			return nil
		})
	}
	both := q.Policy
	if policy.Get("x-dead-letter-exchange").Kind != 0 { // the old key may lead nowhere at the new exchange
		both = both.Without("x-dead-letter-routing-key")
	}
	if err := set(both.With(append(policy.Fields(), wire.Field{Name: "changing", Value: wire.Bool(true)})...)); err != nil {
		return err
	}
	next := q.WithPolicy(policy)
	endsLetters := q.DeadLetters && !next.DeadLetters
	d, err := h.durable(q)
	switch {
	case err != nil:
		return err
	case d.Rules.ByteLimit <= 0 && next.MaxBytes > 0 && d.Pending > 0: // they share batches, and the store would charge each one the average
		return cmp.Or(set(q.Policy), errors.New("only an empty queue can get its first max-length-bytes; empty it, and import again"))
	case endsLetters && hasLetters(q, d):
		return errLettersWait
	}
	if _, err := h.c.ChangeDurable(h.ctx, h.Messages, q.DurableName(), client.WithRules(h.rules(next))); err != nil {
		return err
	}
	if without := map[string]bool{q.ID: true}; endsLetters {
		if err := h.dropWithLetters(without, ^message.ID(0)); err != nil || len(without) == 0 {
			return cmp.Or(err, errLettersWait)
		}
		if waiting, err := h.WaitingLetters(h.ctx); err != nil || waiting[q.ID].From > 0 {
			return cmp.Or(err, errLettersWait)
		}
	}
	return set(policy)
}
