package sim

import (
	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store"
)

// In some runs of the workload Queues, a program creates a durable with rules of its own, and changes its rules and its matcher.
// The operator changes the template.

const (
	ownDurable = dynamic | 1 // the only dynamic one, so a load gives it the same id
	ownName    = "own"

	kindCreateDurableFrom = 37
	kindChangeDurable     = 48
)

// drawTemplate chooses the rules of the template.
func (k *kinds) drawTemplate() *statepb.Rules {
	w, r := k.w, &statepb.Rules{Template: ownName, DeadLetterStores: []uint64{letterStore}}
	if w.chance(0.5) {
		r.MessageLimit = leastLimit + w.rng.Uint64N(60)
	}
	if w.chance(0.3) {
		r.MessageTtl = 150*ms + w.draw(second)
	}
	if r.SpareHeld = w.chance(0.3); w.chance(0.3) {
		r.Priorities, r.Priority = 4, "priority"
	}
	return r
}

// changeOwn creates the durable, or changes its matcher, its rules or both.
func (k *kinds) changeOwn(n *node) {
	w, rules := k.w, proto.CloneOf(k.own)
	k.drawRules(rules)
	own := store.EncodeOwn(&statepb.OwnRules{Rules: rules, DeadLetter: w.definition.Stores[letterStore-1].Name})
	create := &statepb.CreateDurable{Store: jobStore, Name: ownName, Kind: uint32(durable.KindShared), Template: ownName, Matcher: k.drawMatcher()}
	command := store.AppendCreateOwnDurable(nil, create, nil, own)
	if !k.durables[ownDurable].absent {
		c := &statepb.ChangeDurable{Durable: ownDurable}
		if w.chance(0.6) {
			c.Matcher = &create.Matcher
		}
		if c.Matcher == nil || w.chance(0.5) {
			c.Own = own
		}
		command = store.AppendChangeDurable(nil, c)
	}
	n.propose(command, func(store.Result, error) {})
}

// learnOwn applies a command that creates or changes the durable.
func (k *kinds) learnOwn(c []byte) {
	a, change := k.durables[ownDurable], new(statepb.ChangeDurable)
	if c[0] == kindChangeDurable {
		k.w.judge.Check(proto.Unmarshal(c[1:], change))
		k.w.seen.hit(OwnDurableChanged)
	} else if a.absent {
		var p statepb.CreateDurableFrom
		k.w.judge.Check(proto.Unmarshal(c[1:], &p))
		a.absent, change.Matcher, change.Own = false, &p.Create.Matcher, p.Own
	}
	if change.Matcher != nil {
		k.rematch(a, *change.Matcher)
	}
	if change.Own != nil {
		var own statepb.OwnRules
		k.w.judge.Check(proto.Unmarshal(change.Own, &own))
		a.own = own.Rules
		k.overlay(a)
	}
}

// overlay gives the durable its own rules, within the bounds of its template.
func (k *kinds) overlay(a *account) {
	if a.absent {
		return
	}
	r, t := proto.CloneOf(a.own), a.template
	r.Durable, r.DeadLetter, r.SpareHeld = ownDurable, letterStore, r.SpareHeld || t.SpareHeld
	r.MessageLimit, r.MessageTtl, r.Priorities = least(r.MessageLimit, t.MessageLimit), least(r.MessageTtl, t.MessageTtl), least(r.Priorities, t.Priorities)
	if r.Priority == "" {
		r.Priority = t.Priority
	}
	k.rule(a, r)
}

// least returns the lower of two limits. 0 is no limit.
func least[T int64 | uint64 | uint32](a, b T) T {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
