package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/usertext"
)

// maxWhy bounds the text about a read-only store, in bytes.
const maxWhy = 4096

// access says which stores are read-only. It has a page from the first Access on, so that
// outdated commands are recognised.
type access struct {
	entry             uint64 // of the last Access; 0: there was none
	revision, changes uint64 // of the realm
	time              int64
	readOnly          []ReadOnlyStore // ascending by store

	track durable.Tracker
	mark  durable.Mark
}

// ReadOnlyStore describes a read-only store.
type ReadOnlyStore struct {
	Store uint64
	Until int64  // nanoseconds since 1970; 0 if only an operator ends it
	Why   string // for people
}

// of returns the description of a read-only store, or nil if the store is read-write.
func (a *access) of(store uint64) *ReadOnlyStore {
	if len(a.readOnly) == 0 {
		return nil
	}
	i, ok := slices.BinarySearchFunc(a.readOnly, store, func(r ReadOnlyStore, store uint64) int { return cmp.Compare(r.Store, store) })
	if !ok {
		return nil
	}
	return &a.readOnly[i]
}

// Refuses returns the result for a command that needs a store which is not read-only. what
// says what did not happen.
func (r *ReadOnlyStore) Refuses(what string) Result {
	return Result{Code: ReadOnly, Detail: what + ": " + r.Why}
}

// ReadOnly returns the read-only stores, ascending by id. The caller must not change the
// result, which stays valid.
func (m *Machine) ReadOnly() []ReadOnlyStore { return m.access.readOnly }

// Switched returns the entry since which these stores are read-only, and no others. It is 0 if
// no store ever was.
func (m *Machine) Switched() uint64 { return m.access.entry }

// AccessTime returns the time for which the last Access was computed, in nanoseconds since
// 1970. With it, a leader whose clock is a little behind does not undo a switch.
func (m *Machine) AccessTime() int64 { return m.access.time }

// setAccess applies an Access.
func (m *Machine) setAccess(c *statepb.Access) Result {
	a := &m.access
	if c.Time < 0 {
		return invalid(fmt.Sprintf("the time %d is before 1970", c.Time))
	}
	var list []ReadOnlyStore
	for i, s := range c.ReadOnly {
		if i > 0 && s.Store <= c.ReadOnly[i-1].Store || s.Until < 0 || len(s.Why) > maxWhy {
			return invalid(fmt.Sprintf("store %d is not in order, or its text or time is not valid", s.Store))
		}
		list = append(list, ReadOnlyStore{Store: s.Store, Until: s.Until, Why: s.Why})
	}
	if cmp.Or(cmp.Compare(c.Revision, a.revision), cmp.Compare(c.Changes, a.changes)) < 0 {
		return Result{Code: Stale, Last: a.revision, Detail: fmt.Sprintf("a later state of the realm, of revision %v, says which stores are read-only",
			usertext.Revision(a.revision))}
	}
	a.track.Touch(&a.mark, 0)
	a.revision, a.changes, a.time, a.readOnly, a.entry = c.Revision, c.Changes, c.Time, list, m.applied
	return Result{}
}

// AppendPage implements [durable.Source].
func (a *access) AppendPage(dst []byte, _ uint64) ([]byte, *durable.Mark) {
	if a.entry == 0 {
		return dst, nil
	}
	dst = putInts(dst, a.entry, a.revision, a.changes, uint64(a.time), uint64(len(a.readOnly)))
	for _, r := range a.readOnly {
		dst = putText(putInts(dst, r.Store, uint64(r.Until)), r.Why)
	}
	return dst, &a.mark
}

func (a *access) decode(b []byte) error {
	d := decoder{b: b}
	a.track.Loaded(&a.mark, 0)
	a.entry, a.revision, a.changes, a.time = d.uint64(), d.uint64(), d.uint64(), d.time()
	for n := d.int(math.MaxUint32); n > 0 && !d.failed; n-- {
		a.readOnly = append(a.readOnly, ReadOnlyStore{Store: d.uint64(), Until: d.time(), Why: d.text()})
	}
	d.failed = d.failed || a.entry == 0
	return d.end()
}
