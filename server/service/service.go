package service

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/internal/fifo"
	"github.com/perdure/perdure/store"
)

// Service is one persistence service. See the package comment. Only turns of its group
// may use it. Turns run one at a time, though not always on the same goroutine.
type Service struct {
	*store.Machine
	Hooks

	led               bool
	term              uint64
	durables          map[uint64]*durableDispatch
	subs              map[uint64]*Subscription
	clients           dispatch.Clients
	pools             dispatch.Pools
	claims            map[claim]*Subscription
	outdated          map[uint64]int     // by durable: commands of its earlier dispatch that are not applied yet
	halts             map[uint64]int     // by durable: those that spare held messages, and are not applied yet
	ready             []*durableDispatch // may have something to hand out
	waiting           []*durableDispatch // have commands to issue
	delayed           []*durableDispatch // have messages that a nack delays
	unread            []*durableDispatch // must know the keys of more messages
	orderRevision     uint64             // the revision that reorder has seen
	failing           []*durableDispatch // have failed messages
	scannedRevision   uint64             // the revision for which scanDurables has looked; 0 for none
	issued            fifo.Queue[issued]
	entries           fifo.Queue[int] // internal commands of each entry issued in this term
	ackDue            int64           // Mono; 0 if no acknowledgement waits
	ackUnset          bool            // acknowledgements arrived since the last call of Commands
	urgent            bool            // something must be issued at once
	quorum            bool            // as of the last call of Settled
	now               int64           // the time of dispatch, as of the last call of Settled or Supersede
	unlisted          bool            // the record may lack the holders of some subscribers
	listAgain         int64           // Mono; see listAll
	upkeep            upkeep
	suspension        suspension
	advancing         advancing
	raising           raising
	compacting        compacting
	reportedSuspended bool   // the last argument of OnSuspend
	reportedReadOnly  uint64 // the last entry that OnReadOnly got

	publishers    map[uint64]*Publisher
	refusing      map[claim]struct{} // joining subscribers that refuse the messages of their own client
	watchers      watchers
	rosterStreams map[string][]*RosterStream // by the name of the roster
	queued        []queued                   // for the next entry; bounded by the streams and their credit
	assigned      []assigned                 // by the entry that is being applied

	wasReady []*durableDispatch  // scratch
	next     []dispatch.Delivery // scratch
}

// New returns a service with an empty machine.
func New() *Service {
	return &Service{
		Machine: store.New(), Hooks: defaultHooks,
		durables: map[uint64]*durableDispatch{}, subs: map[uint64]*Subscription{}, claims: map[claim]*Subscription{}, outdated: map[uint64]int{},
		publishers: map[uint64]*Publisher{}, refusing: map[claim]struct{}{}, watchers: watchers{}, rosterStreams: map[string][]*RosterStream{},
		purges: map[uint64]int{},
	}
}

func sorted[K cmp.Ordered, V any](m map[K]V) []K {
	ids := make([]K, 0, len(m))
	for id := range m {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Live implements [cluster.Machine].
func (s *Service) Live(r cluster.Range, yield func(index uint64)) { s.Machine.Live(r.Lo, r.Hi, yield) }

var (
	_ cluster.Machine[store.Result] = (*Service)(nil)
	_ cluster.Leading               = (*Service)(nil)
)
