package store

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// AllName is the name of the durable that a store has if it keeps every message: because the
// definition gives it retention, or because it takes dead letters. Users cannot use the name,
// and see the durable only as a property of its store.
const AllName = statefile.RetainedName

// allBit is set in the ids of these durables. The rest is the id of the store.
const allBit = 1 << 62

// ruleBook has the rules of the deployed definition.
type ruleBook struct {
	singlePage
	raw       []byte // an encoded RuleSet; it is the page
	durables  map[uint64]*statepb.Rules
	templates map[templateOf]*statepb.Rules
	letters   map[uint64]bool          // the stores that take dead letters
	refusing  map[uint64]bool          // the stores that refuse unwanted messages
	links     map[uint64]*statepb.Link // by outlet

	independent map[uint64]bool   // the stores whose maps are independent
	builtin     map[uint64]uint64 // by store: the one for the failed messages of durables that name none
}

type templateOf struct {
	store uint64
	name  string
}

// AppendPage implements [extension].
func (b *ruleBook) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return append(dst, b.raw...), b.has(page)
}

// LoadPage implements [extension].
func (b *ruleBook) LoadPage(page uint64, value []byte) error {
	if err := b.loaded(page); err != nil {
		return err
	}
	set, err := decodeRules(value)
	if err == nil {
		b.take(value, set)
	}
	return err
}

func decodeRules(raw []byte) (*statepb.RuleSet, error) {
	set := new(statepb.RuleSet)
	if err := proto.Unmarshal(raw, set); err != nil {
		return nil, err
	}
	for i, s := range set.Stores {
		if i > 0 && set.Stores[i-1].Store >= s.Store {
			return nil, fmt.Errorf("the rules of store %d are not in order", s.Store)
		}
	}
	return set, nil
}

// take makes set the present rules.
func (b *ruleBook) take(raw []byte, set *statepb.RuleSet) {
	b.raw = bytes.Clone(raw)
	b.durables, b.templates = map[uint64]*statepb.Rules{}, map[templateOf]*statepb.Rules{}
	b.letters, b.refusing, b.links = map[uint64]bool{}, map[uint64]bool{}, map[uint64]*statepb.Link{}
	b.independent, b.builtin = map[uint64]bool{}, map[uint64]uint64{}
	for _, s := range set.Stores {
		b.builtin[s.Store], b.letters[s.DeadLetter] = s.DeadLetter, true
		b.independent[s.Store] = s.IndependentMaps
		if s.RefuseUnwanted {
			b.refusing[s.Store] = true
		}
		if s.All != nil {
			b.durables[allBit|s.Store] = s.All
		}
		for _, r := range s.Durables {
			b.durables[r.Durable], b.letters[r.DeadLetter] = r, true
		}
		for _, l := range s.Links {
			id := outletID(s.Store, l.To)
			b.durables[id], b.links[id] = limitsOf(l), l
		}
		for _, r := range s.Templates {
			b.templates[templateOf{s.Store, r.Template}], b.letters[r.DeadLetter] = r, true
			for _, id := range r.DeadLetterStores {
				b.letters[id] = true
			}
		}
	}
}

// of returns the rules that the definition gives a durable, or nil.
func (b *ruleBook) of(d *durableState) *statepb.Rules {
	if d.dynamic {
		return b.templates[templateOf{d.store.id, d.template}]
	}
	return b.durables[d.id]
}

// setRules makes these the rules of all durables. Call rerankAll after it.
func (m *Machine) setRules(raw []byte, set *statepb.RuleSet) {
	if len(raw) == 0 {
		m.rules.drop()
	} else {
		m.rules.touch()
	}
	m.rules.take(raw, set)
	for _, d := range m.durables {
		m.rerule(d)
	}
}

// rerule gives d the rules that may have changed. A durable_ttl that d did not have before begins now.
func (m *Machine) rerule(d *durableState) {
	continues := d.rules.GetDurableTtl() > 0 && m.inForce(d).GetDurableTtl() > 0
	if d.ext != nil && d.ext.record.used != 0 && !continues {
		d.ext.record.touch()
		d.ext.record.used = 0
	}
	old, kept := d.quota, d.needsQuota()
	m.rule(d)
	m.requote(d, old, kept)
}

// rule gives d its rules. If they are new to d, call rerank when it has its messages.
func (m *Machine) rule(d *durableState) {
	d.rules, d.link = m.inForce(d), m.rules.links[d.id]
	m.refile(d)
	if d.rules == nil {
		d.quota.forget()
		return
	}
	m.timed(d.store)
	m.weighAll(d)
	if r := &d.extend().record; d.rules.DurableTtl > 0 && r.used == 0 {
		r.touch()
		r.used = max(1, m.now(d.store)) // the time to live begins
	}
	m.alarms.running = 1 // an Advance finds what is due
}

// gained notes that d has n more pending messages, whose batch is not in the index yet.
// last is the highest of them.
func (m *Machine) gained(d *durableState, last message.ID, n uint64) {
	m.mayPass(d, last)
	if d.quota.listed {
		d.quota.gained += n
	}
	if ttl := d.rules.MessageTtl; ttl > 0 {
		m.alarmTTL(d, m.now(d.store)+ttl)
	}
}

// define applies a Define.
func (m *Machine) define(c *statepb.Define) (Result, error) {
	set, err := decodeRules(c.Rules)
	if err != nil || c.Deploy == nil {
		return invalid(fmt.Sprintf("a definition without a Deploy, or with wrong rules: %v", err)), nil
	}
	if level := LevelOfRules(set); m.level < level {
		return invalid(fmt.Sprintf("the rules of the definition need level %d, and the cluster has level %d", level, m.level)), nil
	}
	r, err := m.deploy(c.Deploy, set)
	if err != nil || r.Code != OK && r.Code != NameTaken {
		return r, err
	}
	m.setRules(c.Rules, set)
	if r.Code == NameTaken {
		for _, u := range m.Unplaced(c.Deploy) {
			if u.Conflict == "" {
				m.adoptDurable(u.Adopt)
			}
		}
	}
	m.rerankAll() // only now, so an adopted backlog keeps its ranks if its template has gone
	return r, nil
}

// Rules returns the rules in force for the durable. They are not to be changed. Their methods work
// if the result is nil, which means that there are none.
func (v Durable) Rules() *statepb.Rules { return v.d.rules }

// Internal reports whether users do not see the durable. It keeps what its store retains (see [AllName]), or is an [Outlet].
func (v Durable) Internal() bool { return v.d.internal() }

func (d *durableState) internal() bool { return !d.dynamic && d.id&allBit != 0 }

// retains reports whether d is the durable that keeps what its store retains.
func (d *durableState) retains() bool { return d.id == allBit|d.store.id }

// Dropped returns how many messages left the durable for a reason.
func (v Durable) Dropped(why Why) uint64 { return v.d.extensions().record.dropped[why] }
