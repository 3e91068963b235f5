package messagecmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// rulesOf returns the rules in force for a durable: those of its entry in the definition or, if it is dynamic,
// those that its template has now.
func rulesOf(ctx context.Context, a *client.Admin, d *client.DurableInfo) (*realm.Rules, error) {
	r, err := definition(ctx, a)
	if err != nil {
		return nil, err
	}
	if _, s := r.Store(d.Store); s != nil && d.Dynamic {
		t, _ := s.Template(d.Template) // without its template, a durable has no rules
		return &t.Rules, nil
	} else if s != nil && s.Durable(d.Name) != nil {
		return &s.Durable(d.Name).Rules, nil
	}
	return nil, fmt.Errorf("the definition that the server has does not list durable %s", d.Name)
}

// ruleFields returns the rules that apply, by their keys in the definition. It omits durable_ttl, which the leader
// reports with the time that is left.
func ruleFields(r *realm.Rules) []field {
	var backoff []string
	for _, wait := range r.Backoff {
		backoff = append(backoff, wait.String())
	}
	var list []field
	add := func(applies bool, key string, value any) {
		if applies {
			list = append(list, field{key, value})
		}
	}
	add(r.Key != "", "key", r.Key)
	add(r.KeyOrder, "key_order", true)
	add(r.MessageTTL > 0, "message_ttl", r.MessageTTL.String())
	add(r.MessageLimit > 0, "message_limit", r.MessageLimit)
	add(r.ByteLimit > 0, "byte_limit", size(r.ByteLimit))
	add(r.DiscardNewest, "discard", "newest")
	add(!r.DiscardNewest && (r.MessageLimit > 0 || r.ByteLimit > 0), "discard", "oldest")
	add(r.MaxDeliveries > 0, "max_deliveries", r.MaxDeliveries)
	add(r.DeadLetter != "", "dead_letter", r.DeadLetter)
	add(r.DiscardFailed, "discard_failed", true)
	add(len(backoff) > 0, "backoff", backoff)
	add(r.AckTimeout > 0, "ack_timeout", r.AckTimeout.String())
	add(r.Redelivery != realm.RedeliverToAny, "redelivery", r.Redelivery.String())
	add(r.GroupLease > 0 || r.Redelivery == realm.RedeliverAfterLease, "group_lease", cmp.Or(r.GroupLease, realm.DefaultGroupLease).String())
	return list
}

// size has a unit in text, and is a number of bytes in JSON.
type size int64

func (n size) String() string { return realm.FormatSize(int64(n)) }
