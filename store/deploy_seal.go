package store

import (
	"encoding/binary"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/usertext"
)

// A store that moves to another group is sealed before it is copied. From that entry on, the log
// refuses every change of the store, whatever its leader believes about the realm. So the copy has
// everything that the store ever confirmed. The definition that deletes the store ends the seal.
// Otherwise it is only lifted if the realm has lost the move.

// AppendSeal appends a Seal. revision is the one of the realm that moves the store. The command
// needs [LevelSeal], and may be repeated.
func AppendSeal(dst []byte, store, revision uint64) []byte {
	return appendProto(dst, kindSeal, &statepb.Seal{Store: store, Revision: revision})
}

// AppendLift appends a Seal that ends the seal of a lost move. revision is one of the realm that has the store in this
// group. A store never returns under its id, so no move up to that revision counts. The seal of a later move stays.
// The other group may have continued the ids. So from [LevelRecover] on, the store forks to its floor, and keeps its lineage.
func AppendLift(dst []byte, store, revision uint64, floor uint16, lineage uint64) []byte {
	return appendProto(dst, kindSeal, &statepb.Seal{Store: store, Revision: revision, Lift: true, Floor: uint32(floor), Lineage: lineage})
}

// seal applies a Seal.
func (m *Machine) seal(c *statepb.Seal) Result {
	s := m.store(c.Store)
	switch g := m.loads.staged; {
	case c.Revision == 0:
		return invalid("a seal needs a revision")
	case s == nil:
		return noStore(c.Store)
	case c.Lift:
		return m.lift(s, c)
	case s.sealed >= c.Revision:
		return Result{Duplicate: true}
	case s.sealed != 0: // for a lost move, whose lift may still come
		m.storeTrack.Touch(&s.mark, s.id)
		s.sealed = c.Revision
		return Result{}
	case g != nil && slices.ContainsFunc(g.targets, func(t target) bool { return t.store == s.id }):
		return Result{Code: Loading, Detail: fmt.Sprintf("load %016x replaces store %q: go on with it, or abort it", g.load, s.spec.name)}
	}
	m.storeTrack.Touch(&s.mark, s.id)
	s.sealed = c.Revision
	m.seals++
	for _, d := range m.durablesOf(s) {
		m.events.Sealed = append(m.events.Sealed, d.id)
	}
	return Result{}
}

func (m *Machine) lift(s *storeState, c *statepb.Seal) Result {
	if s.sealed == 0 || s.sealed > c.Revision {
		return Result{Duplicate: true}
	}
	m.storeTrack.Touch(&s.mark, s.id)
	s.sealed = 0
	m.seals--
	if m.level >= LevelRecover && c.Floor != 0 {
		m.forkStore(s, c.Floor, c.Lineage)
	}
	m.alarms.running = 1 // an Advance finds what is due
	return Result{}
}

// Sealed returns the revision of the realm that moves the store away, or 0 if it is not sealed.
func (v Store) Sealed() uint64 { return v.s.sealed }

// isSealed returns the result for a command that concerns a sealed store.
func isSealed(s *storeState) Result {
	return Result{Code: Sealed, Detail: fmt.Sprintf("store %q has moved in revision %v of the realm", s.spec.name, usertext.Revision(s.sealed))}
}

// sealedFor returns a sealed store that a command concerns, or nil. It finds the stores and durables
// of protobuf commands by the names of their fields, so that a new command cannot forget the seal.
func (m *Machine) sealedFor(c []byte) (found *storeState) {
	is := func(s *storeState) {
		if s != nil && s.sealed != 0 {
			found = s
		}
	}
	durable := func(id uint64) {
		if d := m.byID[id]; d != nil {
			is(d.store)
		}
	}
	named := func(x any) {
		if x, ok := x.(interface{ GetStore() uint64 }); ok {
			is(m.store(x.GetStore()))
		}
		if x, ok := x.(interface{ GetDurable() uint64 }); ok {
			durable(x.GetDurable())
		}
	}
	le := binary.LittleEndian
	switch kind := c[0]; {
	case commandKinds[kind].proto.empty != nil:
		if cmd, ok := decodeProto(c); ok && kind != kindSeal {
			named(cmd)
			if from, ok := cmd.(*statepb.CreateDurableFrom); ok {
				named(from.Create)
			}
		}
	case len(c) < 1+8: // it names nothing
	case commandKinds[kind].subject == aStore:
		is(m.store(le.Uint64(c[1:])))
	case commandKinds[kind].subject == aDurable:
		durable(le.Uint64(c[1:]))
	case kind == kindTransact:
		t, ok := decodeTransact(c)
		if !ok {
			return nil
		}
		if x := m.sessions.byID[le.Uint64(c[9:])]; x != nil {
			is(m.store(x.store)) // the session moves with its store
		}
		named(t.Key)
		named(t.Resent)
		eachOf(t.Posts, named)
		eachOf(t.Settles, named)
		eachOf(t.Conditions, named)
		eachOf(t.Removes, named)
	}
	return found
}

func eachOf[T any](list []T, f func(any)) {
	for _, x := range list {
		f(x)
	}
}
