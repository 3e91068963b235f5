package sim

import (
	"fmt"

	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The judges see only results, deliveries and hashes. A wrong count that all replicas share may change none of these.
// So the cores also check their own invariants. A run with a mutant omits that, because it must show that a judge finds the bug.

// checkedBacklog bounds the cost of checking a machine, which grows with its messages. Below so many, each entry is checked.
// Below twice as many, every second one is, and so on. A wrong count usually stays wrong until the next check.
const checkedBacklog = 64

// maxCheckGap bounds the entries from one check to the next, also if the count of messages is itself wrong.
const maxCheckGap = 32

// checkIsDue reports whether the last entry of m gets a check.
func checkIsDue(m *store.Machine) bool {
	var backlog uint64
	m.Stores(func(s store.Store) bool {
		messages, _ := s.Size()
		backlog += messages
		return true
	})
	return m.Applied()%min(1+backlog/checkedBacklog, maxCheckGap) == 0
}

// checkMachine returns a broken invariant of a state machine. The first replica that applies an entry calls it.
// The others must reach the same hash. A verbose run checks each entry, and so finds the one with the mistake.
func (o *Options) checkMachine(m *store.Machine) error {
	if o.Mutant != NoMutant || !o.Verbose && !checkIsDue(m) {
		return nil
	}
	if err := m.Check(); err != nil {
		return fmt.Errorf("an invariant is broken after entry %d: %w", m.Applied(), err)
	}
	return nil
}

// checkDispatchers fails the run if a dispatcher of n has a broken invariant.
func (n *node) checkDispatchers(svc *service.Core) {
	if n.w.opts.Mutant != NoMutant {
		return
	}
	if err := svc.CheckDispatchers(); err != nil {
		n.w.judge.Failf("replica %d breaks an invariant: %w", n.id, err)
	}
}
