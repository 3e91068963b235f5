package catalog

import (
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// rulesPage returns nil if there are no rules, so that the page of the definition is as earlier
// versions write it.
func rulesPage(r *realm.Rules) *statepb.CatalogRules {
	if !r.Any() {
		return nil
	}
	page := &statepb.CatalogRules{
		MessageTtl: int64(r.MessageTTL), DurableTtl: int64(r.DurableTTL),
		MessageLimit: r.MessageLimit, ByteLimit: r.ByteLimit, DiscardNewest: r.DiscardNewest,
		MaxDeliveries: uint32(r.MaxDeliveries), DeadLetter: r.DeadLetter, DiscardFailed: r.DiscardFailed,
		AckTimeout: int64(r.AckTimeout), Key: r.Key, KeyOrder: r.KeyOrder, Redelivery: uint32(r.Redelivery), GroupLease: int64(r.GroupLease),
		Priorities: uint32(r.Priorities), Priority: r.Priority, DiscardRefuse: r.DiscardRefuse, SpareHeld: r.SpareHeld,
		DeadLetterExpired: r.DeadLetterExpired, DeadLetterDiscarded: r.DeadLetterDiscarded,
	}
	for _, wait := range r.Backoff {
		page.Backoff = append(page.Backoff, int64(wait))
	}
	return page
}

func definedRules(p *statepb.CatalogRules) realm.Rules {
	r := realm.Rules{
		MessageTTL: time.Duration(p.GetMessageTtl()), DurableTTL: time.Duration(p.GetDurableTtl()),
		MessageLimit: p.GetMessageLimit(), ByteLimit: p.GetByteLimit(), DiscardNewest: p.GetDiscardNewest(),
		MaxDeliveries: int(p.GetMaxDeliveries()), DeadLetter: p.GetDeadLetter(), DiscardFailed: p.GetDiscardFailed(),
		AckTimeout: time.Duration(p.GetAckTimeout()), Key: p.GetKey(), KeyOrder: p.GetKeyOrder(),
		Redelivery: realm.Redelivery(p.GetRedelivery()), GroupLease: time.Duration(p.GetGroupLease()),
		Priorities: int(p.GetPriorities()), Priority: p.GetPriority(), DiscardRefuse: p.GetDiscardRefuse(), SpareHeld: p.GetSpareHeld(),
		DeadLetterExpired: p.GetDeadLetterExpired(), DeadLetterDiscarded: p.GetDeadLetterDiscarded(),
	}
	for _, wait := range p.GetBackoff() {
		r.Backoff = append(r.Backoff, time.Duration(wait))
	}
	return r
}

func retentionPage(r realm.Retention) *statepb.CatalogRetention {
	if !r.Any() {
		return nil
	}
	return &statepb.CatalogRetention{Time: int64(r.Time), Bytes: r.Bytes, Messages: r.Messages, Refuse: r.Refuse}
}

func definedRetention(p *statepb.CatalogRetention) realm.Retention {
	return realm.Retention{Time: time.Duration(p.GetTime()), Bytes: p.GetBytes(), Messages: p.GetMessages(), Refuse: p.GetRefuse()}
}
