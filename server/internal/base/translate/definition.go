package translate

import (
	"cmp"
	"slices"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// Deployment returns the definition of a cluster in a revision, as a command for its
// state machine.
func Deployment(revision uint64, c *catalog.ClusterView) *statepb.Deploy {
	d := &statepb.Deploy{Revision: revision}
	for _, s := range c.Stores {
		p := &statepb.Store{
			Id: s.ID, Name: s.Name, ByteLimit: uint64(s.ByteLimit), MessageLimit: uint64(s.MessageLimit), MaxMessageSize: uint64(s.MaxMessageSize),
			Noconfirm: s.PublisherMode == realm.NoConfirm, DynamicDurableLimit: uint32(s.DynamicDurableLimit),
		}
		for _, du := range s.Durables {
			p.Durables = append(p.Durables, &statepb.Durable{Id: du.ID, Name: du.Name, Kind: uint32(durableKind(du.Kind)), Matcher: du.Matcher, Prefetch: uint32(du.Prefetch)})
		}
		for _, t := range s.Templates {
			p.Templates = append(p.Templates, &statepb.Template{Name: t.Name, Kind: uint32(durableKind(t.Kind)), Prefetch: uint32(t.Prefetch)})
		}
		d.Stores = append(d.Stores, p)
	}
	return d
}

// RuleSet returns what a definition says of a cluster beyond a Deploy.
func RuleSet(v *catalog.View, c *catalog.ClusterView) *statepb.RuleSet {
	set := &statepb.RuleSet{}
	stores := slices.Clone(c.Stores)
	slices.SortFunc(stores, func(a, b catalog.StoreView) int { return cmp.Compare(a.ID, b.ID) })
	letters := letterStores(c)
	for i := range stores {
		s := &stores[i]
		p := &statepb.StoreRules{Store: s.ID, RefuseUnwanted: s.RefuseUnwanted, IndependentMaps: s.IndependentMaps}
		if s.Retention.Any() || letters[s.Name] {
			p.All = &statepb.Rules{
				MessageTtl: int64(s.Retention.Time), ByteLimit: uint64(s.Retention.Bytes), MessageLimit: uint64(s.Retention.Messages),
				DiscardRefuse: s.Retention.Refuse,
			}
		}
		if to := c.StoreByName(s.BuiltinLetters); to != nil {
			p.DeadLetter = to.ID
		}
		for _, d := range s.Durables {
			if d.Any() {
				r := rulesOf(c, s, &d.Rules)
				r.Durable = d.ID
				p.Durables = append(p.Durables, r)
			}
		}
		slices.SortFunc(p.Durables, func(a, b *statepb.Rules) int { return cmp.Compare(a.Durable, b.Durable) })
		p.Links = linksOf(s)
		own := p.All != nil || p.RefuseUnwanted || p.IndependentMaps || p.DeadLetter != 0
		for _, t := range templatesOf(v, s) {
			r := rulesOf(c, s, &t.Rules)
			r.Template = t.Name
			for _, name := range t.DeadLetterStores {
				if to := c.StoreByName(name); to != nil {
					r.DeadLetterStores = append(r.DeadLetterStores, to.ID)
				}
			}
			slices.Sort(r.DeadLetterStores)
			r.DeadLetterStores = slices.Compact(r.DeadLetterStores)
			p.Templates = append(p.Templates, r)
		}
		if own || len(p.Durables)+len(p.Templates)+len(p.Links) > 0 {
			set.Stores = append(set.Stores, p)
		}
	}
	return set
}

// linksOf returns the links that leave a store, by their destinations.
func linksOf(s *catalog.StoreView) (links []*statepb.Link) {
	for _, p := range s.Outgoing {
		links = append(links, &statepb.Link{Name: p.Link, To: p.To.Store, Matcher: p.Matcher, Relay: p.Relay, Limits: rulesWithoutIDs(p.Limits())})
	}
	slices.SortFunc(links, func(a, b *statepb.Link) int { return cmp.Compare(a.To, b.To) })
	return links
}

// letterStores returns the stores to which durables of the cluster move failed messages.
func letterStores(c *catalog.ClusterView) map[string]bool {
	stores := map[string]bool{}
	for i := range c.Stores {
		if name := c.Stores[i].Name; realm.IsBuiltinLetters(name) { // also one that takes no new letters
			stores[name] = true
		}
		for _, name := range c.Stores[i].LetterStores {
			stores[name] = true
		}
	}
	return stores
}

// templatesOf returns the templates of a store, and the built-in ones that its endpoints
// offer, by name.
func templatesOf(v *catalog.View, s *catalog.StoreView) []realm.Template {
	list := slices.Clone(s.Templates)
	for _, name := range s.Endpoints {
		list = append(list, v.Endpoints[name].Templates...)
	}
	slices.SortFunc(list, func(a, b realm.Template) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(list, func(a, b realm.Template) bool { return a.Name == b.Name })
}

func rulesOf(c *catalog.ClusterView, of *catalog.StoreView, r *realm.Rules) *statepb.Rules {
	p := rulesWithoutIDs(r.Complete())
	p.DiscardFailed = r.DiscardFailed && of.BuiltinLetters != ""
	if s := c.StoreByName(r.DeadLetter); s != nil {
		p.DeadLetter = s.ID
	}
	return p
}

func rulesWithoutIDs(r realm.Rules) *statepb.Rules {
	p := &statepb.Rules{
		MessageTtl: int64(r.MessageTTL), DurableTtl: int64(r.DurableTTL), MessageLimit: uint64(r.MessageLimit), ByteLimit: uint64(r.ByteLimit),
		DiscardNewest: r.DiscardNewest, MaxDeliveries: uint32(r.MaxDeliveries), AckTimeout: int64(r.AckTimeout), Key: r.Key, KeyOrder: r.KeyOrder,
		ByGroup: r.Redelivery != realm.RedeliverToAny, GroupLease: int64(r.GroupLease), Priorities: uint32(r.Priorities), Priority: r.Priority,
		DiscardRefuse: r.DiscardRefuse, DeadLetterExpired: r.DeadLetterExpired, DeadLetterDiscarded: r.DeadLetterDiscarded, SpareHeld: r.SpareHeld,
	}
	for _, d := range r.Backoff {
		p.Backoff = append(p.Backoff, int64(d))
	}
	return p
}

// RealmRules returns the rules of a cluster's durable as a definition names them, complete. p may be nil.
// The result lacks discard_failed, which a cluster does not always know.
func RealmRules(c *catalog.ClusterView, p *statepb.Rules) realm.Rules {
	if p == nil {
		return realm.Rules{}
	}
	r := realm.Rules{
		MessageTTL: time.Duration(p.MessageTtl), DurableTTL: time.Duration(p.DurableTtl), MessageLimit: int64(p.MessageLimit), ByteLimit: int64(p.ByteLimit),
		DiscardNewest: p.DiscardNewest, MaxDeliveries: int(p.MaxDeliveries),
		AckTimeout: time.Duration(p.AckTimeout), Key: p.Key, KeyOrder: p.KeyOrder, Priorities: int(p.Priorities), Priority: p.Priority,
		DiscardRefuse: p.DiscardRefuse, DeadLetterExpired: p.DeadLetterExpired, DeadLetterDiscarded: p.DeadLetterDiscarded, SpareHeld: p.SpareHeld,
	}
	switch {
	case p.ByGroup && p.GroupLease > 0:
		r.Redelivery, r.GroupLease = realm.RedeliverAfterLease, time.Duration(p.GroupLease)
	case p.ByGroup:
		r.Redelivery = realm.RedeliverToGroup
	}
	for _, d := range p.Backoff {
		r.Backoff = append(r.Backoff, time.Duration(d))
	}
	if s := c.Store(p.DeadLetter); s != nil {
		r.DeadLetter = s.Name
	}
	return r
}

func durableKind(k realm.Kind) durable.Kind {
	switch k {
	case realm.Shared:
		return durable.KindShared
	case realm.LastValue:
		return durable.KindLastValue
	case realm.Map:
		return durable.KindMap
	}
	return durable.KindStandard
}

// RealmKind returns the kind of a durable as the definition names it.
func RealmKind(k durable.Kind) realm.Kind {
	switch k {
	case durable.KindShared:
		return realm.Shared
	case durable.KindLastValue:
		return realm.LastValue
	case durable.KindMap:
		return realm.Map
	}
	return realm.Standard
}

// OrAll returns a matcher, or the one for all messages if it is empty.
func OrAll(matcher string) string {
	if matcher == "" {
		return "{}"
	}
	return matcher
}
