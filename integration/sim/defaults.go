package sim

import (
	"bytes"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/realm"
)

// The workload Defaults checks that a definition which names no deletion loses no message. This file has the definition,
// defaults_clients.go the clients, and defaults_audit.go the rule.

// typedDefinition is the document as a user writes it. Each limit has a store of its own, so that no other limit refuses first.
const typedDefinition = `
realm: sim
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - name: orders
        durables:
          - {name: tight, type: shared, message_limit: %[1]d}
          - {name: fragile, type: shared, max_deliveries: %[2]d}
      - name: tasks
        templates: [{name: small, type: shared, message_limit: %[1]d}]
        durables: [{name: patterned, template: small}]
      - {name: history, message_limit: %[3]d, retention: {time: %[4]ds}}
      - {name: outgoing}
      - {name: goods, durables: [{name: stock, type: map}, {name: price, type: map}]}
  - name: abroad
    services: [{name: a1, server: s2}]
    stores: [{name: far}]
links: [{name: out, from: outgoing, to: far, message_limit: %[1]d}]
`

// The stores of that document, and the one that the server adds. They have the ids of their positions.
const (
	orderStore = 1 + iota
	taskStore
	historyStore
	outgoingStore
	goodsStore
	builtinStore
)

// linkDestination is in a cluster that the run does not simulate.
const linkDestination = "far"

// storedDefinition returns what a server of level 5 reads from the document that it has stored for a typed one.
func (w *world) storedDefinition(typed string) (*realm.Realm, error) {
	_, document, err := realm.Site{SafeDefaults: true}.Read("sim.yaml", []byte(typed))
	if err != nil {
		return nil, err
	}
	return realm.Parse("sim.yaml", w.plantDefault(document))
}

// plantDefault gives a stored document the unsafe default of the planted bug.
func (w *world) plantDefault(document []byte) []byte {
	switch w.opts.Mutant {
	case DefaultOldest: // at one limit, so that the others cannot reveal it
		const safe = "discard: refuse"
		parts := bytes.SplitAfter(document, []byte(safe))
		at := w.opts.Seed % uint64(len(parts)-1)
		parts[at] = bytes.Replace(parts[at], []byte(safe), []byte("discard: oldest"), 1)
		return bytes.Join(parts, nil)
	case DefaultShared:
		return bytes.ReplaceAll(document, []byte("maps: independent"), []byte("maps: shared"))
	}
	return document
}

// deployment translates the first cluster of a definition for its state machine. Only servers may import
// server/internal/base/translate, so this repeats it for the keys of typedDefinition.
func deployment(r *realm.Realm) (stores []*statepb.Store, set *statepb.RuleSet) {
	c, set := &r.Clusters[0], &statepb.RuleSet{}
	var lastDurable uint64
	for i := range c.Stores {
		s := &c.Stores[i]
		p := &statepb.Store{Id: uint64(i + 1), Name: s.Name, MessageLimit: uint64(s.MessageLimit), ByteLimit: uint64(s.ByteLimit)}
		rules := &statepb.StoreRules{Store: p.Id, IndependentMaps: s.IndependentMaps}
		if realm.IsBuiltinLetters(s.Name) {
			rules.All = &statepb.Rules{}
		} else {
			letters := c.BuiltinLettersOf(s)
			rules.DeadLetter = uint64(1 + slices.IndexFunc(c.Stores, func(s realm.Store) bool { return s.Name == letters }))
		}
		if s.Retention.Any() {
			rules.All = &statepb.Rules{MessageTtl: int64(s.Retention.Time), DiscardRefuse: s.Retention.Refuse}
		}
		for _, d := range s.Durables {
			lastDurable++
			kind := durable.KindMap
			if d.Kind == realm.Shared {
				kind = durable.KindShared
				rules.Durables = append(rules.Durables, rulesOf(lastDurable, d.Rules))
			}
			p.Durables = append(p.Durables, &statepb.Durable{Id: lastDurable, Name: d.Name, Kind: uint32(kind)})
		}
		for _, l := range r.Links {
			if slices.Contains(l.From, s.Name) {
				rules.Links = append(rules.Links, &statepb.Link{Name: l.Name, To: l.To[0], Limits: rulesOf(0, l.Limits())})
			}
		}
		stores = append(stores, p)
		set.Stores = append(set.Stores, rules)
	}
	return stores, set
}

func rulesOf(durable uint64, r realm.Rules) *statepb.Rules {
	return &statepb.Rules{
		Durable: durable, MessageLimit: uint64(r.MessageLimit), MaxDeliveries: uint32(r.MaxDeliveries),
		DiscardRefuse: r.DiscardRefuse, DiscardNewest: r.DiscardNewest, DiscardFailed: r.DiscardFailed,
	}
}

// defaults is the workload Defaults. It takes the callers, the leader's chores and the clock of Kinds, but not its model of durables.
type defaults struct {
	*kinds
	retention int64         // the time of historyStore
	finished  map[owed]bool // by the clients, in all epochs
	deposits                // by the log
}

func (d *defaults) open() {
	w := d.w
	seconds := 1 + w.draw(2)
	definition, err := w.storedDefinition(fmt.Sprintf(typedDefinition, mostPublished+w.draw(8), 1+w.draw(3), mostPublished+w.draw(20), seconds))
	if err != nil {
		w.judge.Failf("the definition: %w", err)
		panic(errOver)
	}
	w.definition.Revision = 1
	w.definition.Stores, d.rules = deployment(definition)
	if w.opts.Mutant == DefaultDelete {
		for _, s := range d.rules.Stores {
			s.DeadLetter = 0
		}
	}
	w.keeps = false
	d.retention, d.finished, d.deposits = seconds*second, map[owed]bool{}, newDeposits()
	d.deploy()
	for range 3 {
		d.producers = append(d.producers, d.newCaller())
	}
	for _, s := range w.definition.Stores[:taskStore] {
		for _, of := range s.Durables {
			(&consumer{d: d, durable: of, process: w.rng.Uint64()}).connectSoon()
		}
	}
}

func (d *defaults) act() {
	w := d.w
	for _, p := range d.producers {
		if p.idle() && (w.fault(w.setup.publish/2) || d.more > 0) {
			d.more = max(0, d.more-1)
			d.publish(p)
		}
	}
	w.cutSomeStream()
	if !w.suspends && w.fault(w.setup.suspend) {
		w.suspend()
	}
	if w.healed || w.chance(0.02) {
		d.forward()
	}
}

func (d *defaults) enter(p phase) {
	if p == rousing {
		d.more = 1
	}
}

func (d *defaults) unrest(leader *node) string {
	if !d.defined || d.more > 0 {
		return "the definition or a message is not complete"
	}
	if slices.ContainsFunc(d.callers, func(c *caller) bool { return !c.idle() }) {
		return "a publisher waits for its answer"
	}
	if o, ok := leader.svc.Outlet(outgoingStore, linkDestination); ok && o.Pending().Len() > 0 {
		return fmt.Sprintf("the link has the backlog %v", o.Pending())
	}
	return leader.backlog()
}

func (d *defaults) renew() {
	for _, c := range d.callers {
		c.abandon()
	}
	d.openLedger()
	d.deposits = newDeposits()
	d.w.tellPast(d.tell)
}
