package vhost

import (
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// rules returns the rules of a queue's durable. The copy of a message carries a short time to live itself: see lifetime.
//
// For a new queue argument, first let internal/amqp/topology/arguments.go parse it into [topology.Settings]. Then give it its effect here.
func (h *Host) rules(q *topology.Queue) client.Rules {
	r := client.Rules{SpareHeld: true, MessageLimit: max(q.MaxLength, 0), ByteLimit: max(q.MaxBytes, 0), Priorities: q.Levels}
	if q.Quorum && q.Levels > 0 {
		r.Priority = fieldUrgent
	}
	if q.TTL >= shortTTL {
		r.MessageTTL = q.TTL
	}
	if q.DeadLetters {
		r.DeadLetter, r.DeadLetterExpired, r.DeadLetterDiscarded = h.Letters, true, r.MessageLimit+r.ByteLimit > 0 && !q.Refuses
	}
	if q.Refuses && r.MessageLimit+r.ByteLimit > 0 {
		r.Discard = client.DiscardRefuse
	}
	if q.DeliveryLimit >= 0 {
		r.MaxDeliveries, r.DiscardFailed = int(q.DeliveryLimit)+1, !q.DeadLetters
	}
	return r
}
