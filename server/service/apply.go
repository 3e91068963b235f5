package service

import (
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// ErrDiverged means that this replica's state differs from the leader's at the same
// index, so the replica must not continue.
var ErrDiverged = errors.New("service: the state of this replica differs from the leader's")

// Apply implements [cluster.Machine].
func (s *Core) Apply(e cluster.Entry, out []store.Result) ([]store.Result, error) {
	from := len(out)
	out, err := s.Machine.Apply(e.Index, e.Term, e.Stamp, e.Commands, e.Offsets, out)
	if err != nil {
		return out, err
	}
	for _, r := range out[from:] {
		if r.Code == store.Diverged {
			return out, fmt.Errorf("%w: %s", ErrDiverged, r.Detail)
		}
	}
	s.OnApplied(e, out[from:])
	s.reportAccess()
	events := s.Machine.Events()
	if events.Replaced {
		s.watchers.wakeAll()
	}
	if !s.led || e.Term != s.term {
		// The next leader starts from the replicated record and does not need the other events.
		for _, id := range events.Touched {
			s.keysChanged(id)
		}
		for _, id := range events.Removed {
			s.watchers.wake(id)
		}
		return out, nil
	}
	if len(e.Commands) > 0 {
		s.applied(out[from:])
		s.tellThin(e)
	}
	if events.Replaced {
		s.restartDispatch()
	}
	s.tellDispatchers(events.Ripe, events.Lost)
	for _, id := range events.Touched {
		s.keysChanged(id)
		if t := s.durables[id]; t != nil {
			t.d.Added()
			s.markReady(t)
		}
	}
	for _, id := range append(events.Sealed, events.Adopted...) {
		s.watchers.wake(id)
		s.restartDurable(id)
	}
	if len(events.Rewound) > 0 {
		for _, id := range events.Rewound {
			s.restartDurable(id)
		}
		s.OnReplay()
	}
	s.reorder()
	for _, id := range events.Changed {
		s.changed(id)
	}
	for _, id := range events.Removed {
		s.removed(id)
	}
	for _, d := range events.Unused {
		s.OnUnused(d)
	}
	s.noteCondemned(events.Condemned)
	s.noteOverfull(events.Overfull)
	for _, name := range slices.Compact(events.Revised) {
		s.revised(name)
	}
	s.deliverAssigned()
	s.notePinned()
	return out, nil
}

// applied tells the dispatchers that an entry with the service's own commands was
// applied. It gets the results of all commands in the entry. The commands were issued
// with that entry, so they are applied in order.
func (s *Core) applied(results []store.Result) {
	upkeep := 0
	for i := range s.entries.Pop() {
		is := s.issued.Pop()
		if is.upkeep {
			upkeep++
		}
		if is.advance {
			s.advancing.sent = false
		}
		if is.outdated != 0 {
			s.caughtUp(is.outdated)
		}
		if is.then != nil {
			is.then(results[i])
		}
		for _, w := range is.waiters {
			w.done(w.owner, false)
		}
		if is.durable == nil {
			continue
		}
		for _, r := range is.settled {
			is.durable.d.Gone(r.First, r.Last)
		}
		for _, r := range is.released {
			is.durable.d.Released(r.First, r.Last)
		}
		for _, r := range is.held {
			is.durable.d.Recorded(r.First, r.Last)
		}
		s.markReady(is.durable)
	}
	if len(results) > upkeep {
		s.upkeep.entries++
	}
}

// Loaded implements [cluster.Machine].
func (s *Core) Loaded(applied uint64) error {
	err := s.Machine.Loaded(applied)
	s.reportAccess()
	s.watchers.wakeAll()
	return err
}

// reportAccess calls OnSuspend if the cluster was suspended or resumed, and OnReadOnly if other
// stores are read-only.
func (s *Core) reportAccess() {
	if entry := s.Machine.Switched(); entry != s.reportedReadOnly {
		s.reportedReadOnly = entry
		s.OnReadOnly(entry, s.Machine.ReadOnly())
	}
	if on := s.Machine.Suspended(); on != s.reportedSuspended {
		s.reportedSuspended = on
		s.OnSuspend(on)
	}
}
