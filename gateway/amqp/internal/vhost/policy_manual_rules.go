package vhost

import (
	"cmp"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// An operator can change the rules of a queue's durable, and its entry does not show that. Rules from the entry alone would undo such a change.
//
// So a policy replaces only the rules whose settings it changes. For example, an operator has raised the limit of a queue from 10 to 1,000.
// A policy that adds a dead letter exchange leaves that limit, and removes no message.

// WithLimits returns a copy of a queue whose settings have some limits from the rules of its durable.
func WithLimits(q *topology.Queue, which topology.Limits, r client.Rules) *topology.Queue {
	q = new(*q)
	if which&topology.LimitLength != 0 {
		q.MaxLength = cmp.Or(r.MessageLimit, -1)
	}
	if which&topology.LimitBytes != 0 {
		q.MaxBytes = cmp.Or(r.ByteLimit, -1)
	}
	if which&topology.LimitTTL != 0 {
		q.TTL = cmp.Or(r.MessageTTL, -1)
	}
	if which&topology.LimitDeliveries != 0 {
		q.DeliveryLimit = int64(r.MaxDeliveries) - 1
	}
	return q
}

// withManualRules adds those of a durable's present rules that no policy can give.
func withManualRules(r, present client.Rules) client.Rules {
	r.Backoff, r.AckTimeout = present.Backoff, present.AckTimeout
	r.Key, r.KeyOrder = present.Key, present.KeyOrder
	r.Priorities, r.Priority = present.Priorities, present.Priority
	r.Redelivery, r.GroupLease = present.Redelivery, present.GroupLease
	if present.Discard == client.DiscardNewest && r.Discard == "" && (r.MessageLimit > 0 || r.ByteLimit > 0) {
		r.Discard = client.DiscardNewest
	}
	return r
}
