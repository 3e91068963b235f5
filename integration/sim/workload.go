package sim

import (
	"fmt"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// Workload selects the clients of a run. Replicas, faults and the checks of the log are the same
// for all workloads but Links and Sites.
type Workload string

// The workloads.
const (
	Streams  Workload = "streams"  // publishers with windows, and standard and shared durables; the default
	Kinds    Workload = "kinds"    // every kind of durable, transactions, dead letters and replays
	Queues   Workload = "queues"   // the same with priorities, expiry, limits, and rules that change
	Pieces   Workload = "pieces"   // Kinds with deletions and changed limits that work in pieces
	Groups   Workload = "groups"   // a lock, groups with their work, and standbys
	Links    Workload = "links"    // links between the stores of several clusters
	Sites    Workload = "sites"    // a cluster with a standby site: switches, releases and promotions
	Defaults Workload = "defaults" // a definition that names no deletion, with small limits
)

// workload is the clients of a run, with their model.
type workload interface {
	// open creates the clients.
	open()
	// equip prepares the service of a process that starts.
	equip(n *node)
	// act lets clients act in a step.
	act()
	// learn applies an entry to the model, when the first replica has applied it.
	learn(m *machine, e cluster.Entry, results []store.Result)
	// compare compares the model with a replica that has applied all entries.
	compare(n *node)
	// renew tells a new model the past with which an epoch begins, and tells the clients of that epoch.
	renew()
	// enter tells the clients of a phase at the end of the run.
	enter(p phase)
	// unrest describes a client or durable that is not idle. It returns "" if all are.
	unrest(leader *node) string
}

// phase is a part of the end of a run.
type phase int

const (
	healing  phase = iota // the faults have ended: clients finish their work
	lagging               // the cluster is not idle soon after that
	rousing               // the group was quiet, and had a fault: clients publish once more
	finished              // the last checks are due
)

// streams is the workload Streams.
type streams struct{ *world }

func (s streams) open()         { s.openClients() }
func (streams) equip(*node)     {}
func (streams) compare(n *node) { n.compareWithModel() }

func (s streams) renew() {
	s.reserveNames()
	s.tellPast(s.tell)
	s.compareReceipts()
}

func (s streams) enter(p phase) {
	switch p {
	case healing:
		for _, sub := range s.subscribers {
			sub.quiet = 0
			sub.choose(300)
			sub.credit.Shed(256 << 10) // more than it had
		}
	case lagging:
		s.relieve()
	case rousing:
		for _, p := range s.publishers {
			if !p.over {
				p.more = 1
			}
		}
	case finished:
		for id := range s.judge.Machine.Durables {
			s.judge.Drained(id)
		}
	}
}

func (s streams) unrest(leader *node) string {
	if s.setup.adopt > 0 && s.allKnowAdoption() && len(leader.adoptable()) > 0 {
		return "a listed durable is not adopted"
	}
	for _, p := range s.publishers {
		if !p.idle() {
			return fmt.Sprintf("publisher %d waits for %d batches", p.id, len(p.batches))
		}
	}
	for _, sub := range s.subscribers {
		if sub.open && !sub.idle() {
			return fmt.Sprintf("subscriber %d of durable %d waits for %d settlements", sub.id, sub.durable, len(sub.tokens))
		}
	}
	return leader.backlog()
}

// backlog describes a standard or shared durable that has pending or held messages.
func (n *node) backlog() (why string) {
	n.svc.Durables(0, func(d store.Durable) bool {
		if d.Internal() || d.Kind().Keyed() {
			return true
		}
		if p := d.Pending(); p.Len() > 0 {
			why = fmt.Sprintf("%d messages from %v on are pending in durable %q (%d)", p.Len(), p.Floor(), d.Name(), d.ID())
		} else if held, _ := n.svc.Unacked(d.ID()); held > 0 {
			why = fmt.Sprintf("%d messages of durable %q are held and none is pending", held, d.Name())
		}
		return why == ""
	})
	return why
}
