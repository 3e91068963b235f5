package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// dynamicBit is set in the ids of dynamic durables: the realm gives the others.
const dynamicBit = 1 << 63

// createDurable applies a CreateDurable.
func (m *Machine) createDurable(c *statepb.CreateDurable) Result {
	return m.makeDurable(c, durable.Kind.First)
}

// makeDurable creates a dynamic durable. known says which kinds are allowed.
func (m *Machine) makeDurable(c *statepb.CreateDurable, known func(durable.Kind) bool) Result {
	s := m.store(c.Store)
	if s == nil {
		return noStore(c.Store)
	}
	if err := message.ValidName(c.Name); err != nil {
		return Result{Code: InvalidName, Detail: err.Error()}
	}
	if !known(durableKind(c.Kind)) {
		return invalid(fmt.Sprintf("durable kind %d is not known", c.Kind))
	}
	options, matcher, err := m.canonical(durable.Options{Kind: durableKind(c.Kind), Matcher: c.Matcher, Prefetch: c.Prefetch})
	if err != nil {
		return Result{Code: InvalidMatcher, Detail: err.Error()}
	}
	if d := s.names[c.Name]; d != nil {
		return d.linkable(options, c.Matcher != "")
	}
	if m.suspended {
		return isSuspended("no durable is created")
	}
	if r := m.access.of(s.id); r != nil {
		return r.Refuses("no durable is created")
	}
	if s.spec.dynamicLimit > 0 && s.dynamic >= s.spec.dynamicLimit {
		return Result{Code: DurableLimit, Detail: fmt.Sprintf("store %q has %d dynamic durables, its dynamic_durable_limit", s.spec.name, s.dynamic)}
	}
	if why := s.tooManyUnindexed(matcher); why != "" {
		return Result{Code: DurableLimit, Detail: why}
	}
	m.dynamic++
	d := &durableState{
		id: dynamicBit | m.dynamic, store: s, name: c.Name, track: &m.durableTrack,
		options: options, matcher: matcher, dynamic: true, template: c.Template,
	}
	m.create(d)
	d.touch()
	return Result{Durable: d.id, Created: true}
}

// durableKind prevents large numbers from wrapping around to known kinds.
func durableKind(k uint32) durable.Kind {
	if k > 255 {
		return 0
	}
	return durable.Kind(k)
}

// linkable answers a request to create d, which exists already. Without a matcher in
// the request, any matcher of d will do.
func (d *durableState) linkable(want durable.Options, named bool) Result {
	switch {
	case d.options.Kind != want.Kind:
		return Result{Code: KindMismatch, Durable: d.id, Detail: fmt.Sprintf("durable %q is %v, not %v", d.name, d.options.Kind, want.Kind)}
	case named && !message.SameStored(d.options.Matcher, want.Matcher):
		return Result{Code: MatcherMismatch, Durable: d.id, Detail: fmt.Sprintf("durable %q has matcher %q, not %q", d.name, d.options.Matcher, want.Matcher)}
	}
	return Result{Durable: d.id}
}

// deleteDurable applies a DeleteDurable.
func (m *Machine) deleteDurable(c *statepb.DeleteDurable) (Result, error) {
	id, d := c.Durable, m.byID[c.Durable]
	switch {
	case d == nil:
		return noDurable(id), nil
	case !d.dynamic:
		return Result{Code: StaticDurable, Durable: id, Detail: fmt.Sprintf("durable %q is part of the realm definition", d.name)}, nil
	case m.suspended:
		return isSuspended("nothing is deleted"), nil
	}
	return Result{Durable: id}, m.dropDurable(d)
}

// deleteIdle applies a DeleteIdleDurable. The count never falls, so a command that has failed once fails for ever.
func (m *Machine) deleteIdle(c *statepb.DeleteIdleDurable) (Result, error) {
	if d := m.byID[c.Durable]; d != nil && d.dynamic && d.matched > c.Matched {
		return Result{Code: Conflict, Durable: d.id, Detail: fmt.Sprintf("durable %q has got messages meanwhile, so it stays", d.name)}, nil
	}
	return m.deleteDurable(&statepb.DeleteDurable{Durable: c.Durable})
}

// dropDurable deletes d and what is pending in it.
func (m *Machine) dropDurable(d *durableState) error {
	if err := m.releaseAll(d); err != nil {
		return err
	}
	if d.replaying() {
		m.releaseHeld(d.store)
	}
	m.leaveTable(d)
	m.dropPages(d)
	m.unlink(d)
	if d.outlet() {
		m.sweepOrigins(d.store, &d.store.extensions().origins)
	}
	return nil
}

// attachTo applies an Attach: the newest wins.
func (m *Machine) attachTo(c *statepb.Attach) Result {
	d := m.byID[c.Durable]
	switch {
	case d == nil:
		return noDurable(c.Durable)
	case d.options.Kind != durable.KindStandard:
		return Result{Code: KindMismatch, Durable: d.id, Detail: fmt.Sprintf("durable %q is %v: nobody attaches to it alone", d.name, d.options.Kind)}
	case d.attach.Number != 0 && d.attach.Process == c.Process && d.attach.Nonce == c.Nonce:
		return Result{Durable: d.id, Attach: d.attach.Number}
	case m.suspended:
		return isSuspended("nobody attaches")
	}
	d.touch()
	d.number++
	d.attach = Attachment{Number: d.number, Process: c.Process, Nonce: c.Nonce}
	d.keepsLocal(c.Process)
	return Result{Durable: d.id, Attach: d.number}
}

// detach applies a Detach.
func (m *Machine) detach(c *statepb.Detach) Result {
	d := m.byID[c.Durable]
	switch {
	case d == nil:
		return noDurable(c.Durable)
	case d.attach.Number != c.Attach || c.Attach == 0:
		return Result{Code: Detached, Durable: d.id, Attach: d.attach.Number, Detail: fmt.Sprintf("attachment %d of durable %q is not the current one", c.Attach, d.name)}
	}
	d.touch()
	d.attach = Attachment{}
	return Result{Durable: d.id}
}
