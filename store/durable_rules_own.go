package store

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// A program may give a dynamic durable rules of its own. They lie over the present rules of its template. The leader
// judges them before it proposes them. The machine keeps them within the bounds that later definitions set.

// NoLetterStore is the dead-letter store of a durable whose own rules need one that its template does not offer.
// No store has this id, so the messages stay in the durable.
const NoLetterStore = ^uint64(0)

// defaultPriority is the field with the level of a message, if no rule names another one.
const defaultPriority = "priority"

// ownRules has the own rules of a durable. It has a page exactly while there are some.
type ownRules struct {
	singlePage
	raw   []byte // an encoded OwnRules; it is the page
	rules *statepb.OwnRules
}

// AppendPage implements [extension].
func (o *ownRules) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return append(dst, o.raw...), o.has(page)
}

// LoadPage implements [extension].
func (o *ownRules) LoadPage(page uint64, value []byte) error {
	if len(value) == 0 {
		return errDecode
	}
	return cmp.Or(o.loaded(page), o.decode(value))
}

// decode reads the rules of a page or a command. No bytes stand for no rules.
func (o *ownRules) decode(raw []byte) error {
	if len(raw) == 0 {
		return nil
	}
	own := new(statepb.OwnRules)
	if err := proto.Unmarshal(raw, own); err != nil {
		return fmt.Errorf("the own rules do not decode: %w", err)
	}
	if r := own.Rules; r.GetDurable() != 0 || r.GetDeadLetter() != 0 || len(r.GetDeadLetterStores()) > 0 {
		return errors.New("the own rules have ids")
	}
	o.raw, o.rules = bytes.Clone(raw), own
	return nil
}

// decodeAt is decode for a command that is applied at a level.
func (o *ownRules) decodeAt(raw []byte, level Level) error {
	if needed := LevelOfOwn(raw); level < needed {
		return fmt.Errorf("the own rules need level %d, and the cluster has level %d", needed, level)
	}
	return o.decode(raw)
}

// LevelOfOwn returns the level that a command with these encoded own rules needs.
func LevelOfOwn(raw []byte) Level {
	var own ownRules
	_ = own.decode(raw) // the machine refuses such rules at every level
	if own.rules.GetDiscardOldest() {
		return LevelSafe
	}
	return max(LevelQueues, levelOf(own.rules.GetRules()))
}

// EncodeOwn encodes own rules for a command.
func EncodeOwn(own *statepb.OwnRules) []byte { return appendProto(nil, 0, own)[1:] }

// AppendCreateOwnDurable is [AppendCreateDurableFrom] for a durable with own rules, which need [LevelQueues].
func AppendCreateOwnDurable(dst []byte, c *statepb.CreateDurable, from *statepb.Start, own []byte) []byte {
	return appendProto(dst, kindCreateDurableFrom, &statepb.CreateDurableFrom{Create: c, Start: from, Own: own})
}

// AppendChangeDurable appends a ChangeDurable, which needs [LevelQueues].
func AppendChangeDurable(dst []byte, c *statepb.ChangeDurable) []byte {
	return appendProto(dst, kindChangeDurable, c)
}

// changeDurable applies a ChangeDurable, either completely or not at all.
func (m *Machine) changeDurable(c *statepb.ChangeDurable) Result {
	d := m.byID[c.Durable]
	switch {
	case d == nil:
		return noDurable(c.Durable)
	case !d.dynamic:
		return Result{Code: StaticDurable, Durable: d.id, Detail: fmt.Sprintf("durable %q is part of the realm definition", d.name)}
	case d.keyed():
		return Result{Code: KindMismatch, Durable: d.id, Detail: fmt.Sprintf("durable %q is %v: only standard and shared durables change", d.name, d.options.Kind)}
	case m.suspended:
		return isSuspended("no durable is changed")
	}
	if r := m.access.of(d.store.id); r != nil {
		return r.Refuses("no durable is changed")
	}
	if c.Condition != nil && m.level >= LevelChangeIf {
		if r := m.heldKey(c.Condition); r.Code != OK {
			return r
		}
	}
	if r := m.stillAsJudged(d, c.Judged); r.Code != OK {
		return r
	}
	var own ownRules
	if err := own.decodeAt(c.Own, m.level); err != nil {
		return invalid(err.Error())
	}
	if c.Matcher != nil {
		options, matcher, err := m.canonical(durable.Options{Kind: d.options.Kind, Matcher: *c.Matcher, Prefetch: d.options.Prefetch})
		if err != nil {
			return Result{Code: InvalidMatcher, Detail: err.Error()}
		}
		if why := d.store.tooManyUnindexed(matcher); why != "" && !d.matcher.Unindexed() {
			return Result{Code: DurableLimit, Detail: why}
		}
		d.rematch(options.Matcher, matcher)
	}
	if c.Own != nil {
		m.setOwn(d, &own)
	}
	m.events.Changed = append(m.events.Changed, d.id)
	return Result{Durable: d.id}
}

// setOwn replaces the own rules of d.
func (m *Machine) setOwn(d *durableState, to *ownRules) {
	o := &d.extend().own
	if to.rules == nil {
		o.drop()
	} else {
		o.touch()
	}
	o.raw, o.rules = to.raw, to.rules
	m.rerule(d)
	d.rerank()
}

// inForce returns the rules that apply to d, or nil.
func (m *Machine) inForce(d *durableState) *statepb.Rules {
	template, own := m.rules.of(d), d.extensions().own.rules
	if own == nil || !d.dynamic {
		return template
	}
	r := overlay(cmp.Or(own.Rules, new(statepb.Rules)), cmp.Or(template, new(statepb.Rules)))
	switch {
	case own.DiscardOldest:
		r.DiscardNewest, r.DiscardRefuse = false, false
	case limits(template), r.DiscardNewest, r.DeadLetterDiscarded: // somebody has chosen, or nothing is lost
	case limits(r) && m.rules.builtin[d.store.id] != 0: // only a store with safe defaults has a built-in store
		r.DiscardRefuse = true
	}
	switch {
	case own.DiscardFailed && !r.DeadLetterExpired && !r.DeadLetterDiscarded: // a template that has got these rules wins
		r.DeadLetter = 0
	case own.DeadLetter != "":
		r.DeadLetter = m.letterStore(own.DeadLetter, template)
	case r.DeadLetter != 0:
	case r.DeadLetterExpired || r.DeadLetterDiscarded, own.Rules.GetMaxDeliveries() > 0 && !own.MayDiscard && m.rules.builtin[d.store.id] == 0:
		r.DeadLetter = NoLetterStore // the program has relied on the store of the template
	}
	return r
}

// letterStore returns the id of a dead-letter store that a template offers, or NoLetterStore.
func (m *Machine) letterStore(name string, template *statepb.Rules) uint64 {
	for _, id := range append([]uint64{template.GetDeadLetter()}, template.GetDeadLetterStores()...) {
		if s := m.store(id); s != nil && s.spec.name == name {
			return id
		}
	}
	return NoLetterStore
}

// overlay returns own rules over those of a template, with the dead-letter store of the template.
func overlay(own, t *statepb.Rules) *statepb.Rules {
	r := &statepb.Rules{
		MessageTtl: within(own.MessageTtl, t.MessageTtl), DurableTtl: within(own.DurableTtl, t.DurableTtl),
		MessageLimit: within(own.MessageLimit, t.MessageLimit), ByteLimit: within(own.ByteLimit, t.ByteLimit),
		MaxDeliveries: within(own.MaxDeliveries, t.MaxDeliveries), AckTimeout: within(own.AckTimeout, t.AckTimeout),
		Priorities: within(own.Priorities, t.Priorities), Priority: cmp.Or(own.Priority, t.Priority),
		Key: cmp.Or(own.Key, t.Key), KeyOrder: own.KeyOrder || t.KeyOrder, SpareHeld: own.SpareHeld || t.SpareHeld,
		DeadLetterExpired: own.DeadLetterExpired || t.DeadLetterExpired, DeadLetterDiscarded: own.DeadLetterDiscarded || t.DeadLetterDiscarded,
		DeadLetter: t.DeadLetter, Backoff: t.Backoff, DiscardNewest: t.DiscardNewest, DiscardRefuse: t.DiscardRefuse,
		ByGroup: t.ByGroup, GroupLease: t.GroupLease,
	}
	if len(own.Backoff) > 0 {
		r.Backoff = own.Backoff
	}
	if own.DiscardNewest || own.DiscardRefuse {
		r.DiscardNewest, r.DiscardRefuse = own.DiscardNewest, own.DiscardRefuse
	}
	if own.ByGroup {
		r.ByGroup, r.GroupLease = true, own.GroupLease
	}
	if r.KeyOrder {
		r.Priority, r.Priorities = "", 0
	} else if r.Priority != "" || r.Priorities > 0 {
		r.Priority, r.Priorities = cmp.Or(r.Priority, defaultPriority), cmp.Or(r.Priorities, usualRanks)
	}
	return r
}

// within returns an own limit, but at most that of the template. 0 stands for no limit.
func within[T int64 | uint64 | uint32](own, template T) T {
	if own <= 0 || template > 0 && template < own {
		return template
	}
	return own
}

// Own returns the rules that a program has given to the durable, or nil. They are not to be changed.
func (v Durable) Own() *statepb.OwnRules { return v.d.extensions().own.rules }
