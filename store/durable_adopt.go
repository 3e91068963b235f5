package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// adoptDurable applies an AdoptDurable. Afterwards the state is as if the definition
// had always listed the durable; it does not record the adoption.
func (m *Machine) adoptDurable(c *statepb.AdoptDurable) Result {
	w := c.GetDurable()
	s := m.store(c.Store)
	switch {
	case w.GetId() == 0 || w.GetId()&dynamicBit != 0:
		return invalid(fmt.Sprintf("a definition gives no durable the id %d", w.GetId()))
	case c.Revision != m.revision:
		return Result{Code: Stale, Last: m.revision, Detail: fmt.Sprintf("revision %v is deployed, not %v",
			usertext.Revision(m.revision), usertext.Revision(c.Revision))}
	case s == nil:
		return noStore(c.Store)
	case m.byID[w.Id] != nil:
		return m.catchUp(m.byID[w.Id], w)
	case m.suspended:
		return isSuspended("no durable is adopted")
	}
	if err := message.ValidName(w.Name); err != nil {
		return Result{Code: InvalidName, Detail: err.Error()}
	}
	options, matcher, err := m.definedOptions(w)
	if err != nil {
		return Result{Code: InvalidMatcher, Detail: err.Error()}
	}
	d := &durableState{id: w.Id, store: s, name: w.Name, track: &m.durableTrack, options: options, matcher: matcher}
	old := s.names[w.Name]
	if old == nil { // the durable was deleted meanwhile
		m.create(d)
		d.touch()
		return Result{Durable: d.id, Created: true}
	}
	if !old.dynamic {
		return Result{Code: NameTaken, Durable: old.id, Detail: fmt.Sprintf("durable %q belongs to the definition already", old.name)}
	}
	if r := old.linkable(options, true); r.Code != OK {
		return r
	}
	// Earlier deliveries may be repeated, because the subscribers subscribe again.
	old.mark()
	kept := old.needsQuota() && !old.weighing()
	m.dropPages(old)
	m.unlink(old)
	d.inherit(old)
	m.link(d)
	m.requote(d, old.quota, kept)
	d.rerank()
	d.touch()
	m.events.Adopted = append(m.events.Adopted, old.id)
	return Result{Durable: d.id}
}

func (m *Machine) definedOptions(d *statepb.Durable) (durable.Options, *message.Matcher, error) {
	return m.canonical(durable.Options{Kind: durableKind(d.Kind), Matcher: d.Matcher, Prefetch: d.Prefetch})
}

// Unplaced is a durable that the deployed definition lists and the state lacks, because
// a subscriber had created a dynamic durable of that name first.
type Unplaced struct {
	Adopt    *statepb.AdoptDurable // the command that turns the dynamic durable into the listed one
	Store    string
	Conflict string // why that is not possible; "" if it is
}

// Unplaced returns the durables of d that do not exist yet. It returns nothing unless d
// is the definition that was deployed last.
func (m *Machine) Unplaced(d *statepb.Deploy) (list []Unplaced) {
	if d.Revision != m.revision {
		return nil
	}
	for _, ds := range d.Stores {
		s := m.store(ds.Id)
		if s == nil {
			continue
		}
		for _, w := range ds.Durables {
			if m.byID[w.Id] != nil {
				continue
			}
			u := Unplaced{Adopt: &statepb.AdoptDurable{Revision: d.Revision, Store: ds.Id, Durable: w}, Store: ds.Name}
			if options, _, err := m.definedOptions(w); err != nil {
				u.Conflict = err.Error()
			} else if old := s.names[w.Name]; old != nil {
				u.Conflict = old.linkable(options, true).Detail
			}
			list = append(list, u)
		}
	}
	return list
}
