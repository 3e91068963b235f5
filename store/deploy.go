package store

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// plannedStore is a store of a valid definition.
type plannedStore struct {
	id       uint64
	spec     storeSpec
	durables []plannedDurable
}

type plannedDurable struct {
	id      uint64
	name    string
	options durable.Options
	matcher *message.Matcher
}

// deployWithoutRules applies a Deploy.
func (m *Machine) deployWithoutRules(c *statepb.Deploy) (Result, error) { return m.deploy(c, nil) }

// deploy applies a definition, either completely or, if the definition is invalid, not at
// all. A durable never changes its kind. A definition that changes it must give the durable another
// id, which deletes the old one. So it is with a matcher, unless [durableState.mayRematch].
// rules belong to a Define, and are nil for a Deploy.
func (m *Machine) deploy(c *statepb.Deploy, rules *statepb.RuleSet) (Result, error) {
	if c.Revision <= m.revision {
		return Result{Code: Stale, Last: m.revision, Detail: fmt.Sprintf("revision %v is not above %v",
			usertext.Revision(c.Revision), usertext.Revision(m.revision))}, nil
	}
	plan, err := m.plan(c, rules)
	if err != nil {
		return invalid(err.Error()), nil
	}
	if m.suspended && m.deletes(plan) {
		return isSuspended("no definition that deletes a store or a durable is deployed"), nil
	}
	m.revision = c.Revision
	m.closure.endBefore(RealmState{Revision: c.Revision})
	if m.level >= LevelFork {
		m.raiseToken(c.TokenFloor)
	}
	if rules == nil && m.rules.there {
		m.setRules(nil, new(statepb.RuleSet))
		m.rerankAll()
	}
	for _, s := range slices.Clone(m.stores) {
		if _, ok := slices.BinarySearchFunc(plan, s.id, plannedStore.compare); !ok {
			m.dropStore(s)
		}
	}
	var taken []string
	for i := range plan {
		names, err := m.deployStore(&plan[i])
		if err != nil {
			return Result{}, err
		}
		taken = append(taken, names...)
	}
	if len(taken) > 0 {
		return Result{Code: NameTaken, Detail: "dynamic durables have these names: " + strings.Join(taken, ", ")}, nil
	}
	return Result{}, nil
}

// Deletes reports whether a Deploy would delete a store or a durable. A suspended
// cluster refuses such a Deploy.
func (m *Machine) Deletes(c *statepb.Deploy, rules *statepb.RuleSet) bool {
	plan, err := m.plan(c, rules)
	return err == nil && m.deletes(plan)
}

func (m *Machine) deletes(plan []plannedStore) bool {
	for _, s := range m.stores {
		i, stays := slices.BinarySearchFunc(plan, s.id, plannedStore.compare)
		if !stays || len(m.missing(s, plan[i].durables)) > 0 {
			return true
		}
	}
	return false
}

func (p plannedStore) compare(id uint64) int   { return cmp.Compare(p.id, id) }
func (p plannedDurable) compare(id uint64) int { return cmp.Compare(p.id, id) }

// plan validates and parses a definition. It returns the stores, ascending by id.
func (m *Machine) plan(c *statepb.Deploy, rules *statepb.RuleSet) ([]plannedStore, error) {
	var plan []plannedStore
	storeNames, durables := make(map[string]bool), make(map[uint64]bool)
	for _, s := range c.Stores {
		if s.Id == 0 || storeNames[s.Name] {
			return plan, fmt.Errorf("store %d %q: no id, or the name is used twice", s.Id, s.Name)
		}
		if err := message.ValidName(s.Name); err != nil {
			return plan, fmt.Errorf("store %d: %w", s.Id, err)
		}
		storeNames[s.Name] = true
		p := plannedStore{id: s.Id, spec: storeSpec{
			name: s.Name, byteLimit: s.ByteLimit, messageLimit: s.MessageLimit, maxMessage: s.MaxMessageSize,
			noconfirm: s.Noconfirm, dynamicLimit: s.DynamicDurableLimit,
		}}
		for _, t := range s.Templates {
			p.spec.templates = append(p.spec.templates, Template{Name: t.Name, Kind: durableKind(t.Kind), Prefetch: t.Prefetch})
		}
		if err := p.planDurables(m, s, durables, rules); err != nil {
			return plan, fmt.Errorf("store %q: %w", s.Name, err)
		}
		plan = append(plan, p)
	}
	slices.SortFunc(plan, func(a, b plannedStore) int { return a.compare(b.id) })
	for i := 1; i < len(plan); i++ {
		if plan[i].id == plan[i-1].id {
			return plan, fmt.Errorf("store %d is there twice", plan[i].id)
		}
	}
	return plan, nil
}

// planDurables validates the durables of one store. seen holds the ids of the others.
func (p *plannedStore) planDurables(m *Machine, s *statepb.Store, seen map[uint64]bool, rules *statepb.RuleSet) error {
	names := make(map[string]bool)
	for _, d := range s.Durables {
		if d.Id == 0 || d.Id&dynamicBit != 0 || seen[d.Id] || names[d.Name] {
			return fmt.Errorf("durable %d %q: bad id, or id or name are used twice", d.Id, d.Name)
		}
		if old := m.byID[d.Id]; old != nil && old.store.id != s.Id {
			return fmt.Errorf("durable %d %q belongs to store %q", d.Id, d.Name, old.store.spec.name)
		}
		if err := message.ValidName(d.Name); err != nil {
			return fmt.Errorf("durable %d: %w", d.Id, err)
		}
		seen[d.Id], names[d.Name] = true, true
		options, matcher, err := m.definedOptions(d)
		if err == nil && rules == nil && !options.Kind.First() {
			err = fmt.Errorf("a Deploy has no durables of kind %v", options.Kind)
		}
		if err != nil {
			return fmt.Errorf("durable %q: %w", d.Name, err)
		}
		p.durables = append(p.durables, plannedDurable{id: d.Id, name: d.Name, options: options, matcher: matcher})
	}
	i, ruled := slices.BinarySearchFunc(rules.GetStores(), s.Id, func(r *statepb.StoreRules, id uint64) int { return cmp.Compare(r.Store, id) })
	if ruled && rules.Stores[i].All != nil {
		all, _, _ := durable.Options{Kind: durable.KindStandard}.Canonical()
		p.durables = append(p.durables, plannedDurable{id: allBit | s.Id, name: AllName, options: all})
	}
	if ruled {
		if err := p.planOutlets(m, rules.Stores[i].Links, seen); err != nil {
			return err
		}
	}
	slices.SortFunc(p.durables, func(a, b plannedDurable) int { return a.compare(b.id) })
	return nil
}

// deployStore creates or updates a store. It returns the names of durables that it
// cannot create because dynamic ones have them.
func (m *Machine) deployStore(p *plannedStore) (taken []string, err error) {
	m.vacate(p.id)
	s := m.ensureStore(p.id)
	m.storeTrack.Touch(&s.mark, s.id)
	s.spec = p.spec
	for _, d := range m.missing(s, p.durables) {
		if err := m.dropDurable(d); err != nil {
			return nil, err
		}
	}
	blocked := s.blocked(p.durables)
	// Durables may exchange names: release all names first, then assign them.
	for i, w := range p.durables {
		if d := m.byID[w.id]; d != nil && !blocked[i] {
			delete(s.names, d.name)
		}
	}
	for i, w := range p.durables {
		if blocked[i] {
			taken = append(taken, w.name)
			continue
		}
		d := m.byID[w.id]
		if d == nil {
			d = &durableState{id: w.id, store: s, name: w.name, track: &m.durableTrack, options: w.options, matcher: w.matcher}
			m.create(d)
		}
		d.touch()
		if d.mayRematch(m.level) {
			d.rematch(w.options.Matcher, w.matcher)
		}
		d.name, d.options.Prefetch = w.name, w.options.Prefetch
		s.names[d.name] = d
	}
	return taken, nil
}

// blocked returns which durables of want cannot get their names. The name belongs to a
// dynamic durable, or to one that cannot release it because it is blocked itself.
func (s *storeState) blocked(want []plannedDurable) []bool {
	blocked := make([]bool, len(want))
	for again := true; again; {
		again = false
		for i, w := range want {
			other := s.names[w.name]
			if blocked[i] || other == nil || other.id == w.id {
				continue
			}
			j, planned := slices.BinarySearchFunc(want, other.id, plannedDurable.compare)
			if !planned || blocked[j] {
				blocked[i], again = true, true
			}
		}
	}
	return blocked
}

// missing returns the static durables of s that are not in want.
func (m *Machine) missing(s *storeState, want []plannedDurable) []*durableState {
	return slices.DeleteFunc(m.durablesOf(s), func(d *durableState) bool {
		_, stays := slices.BinarySearchFunc(want, d.id, plannedDurable.compare)
		return stays || d.dynamic
	})
}

// dropStore deletes s and everything in it.
func (m *Machine) dropStore(s *storeState) {
	for _, d := range m.durablesOf(s) {
		m.leaveTable(d)
		m.dropPages(d)
		m.unlink(d)
	}
	m.leaveBulk(s)
	m.dropContent(s)
	if s.sealed != 0 {
		m.seals--
	}
	m.storeTrack.Drop(&s.mark, s.id)
	if i, ok := findStore(m.stores, s.id); ok {
		m.stores, m.named = slices.Delete(m.stores, i, i+1), nil
	}
}
