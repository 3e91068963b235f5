package service

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/internal/fifo"
	"github.com/perdure/perdure/store"
)

// ErrDiverged means that this replica's state differs from the leader's at the same
// index, so the replica must not continue.
var ErrDiverged = errors.New("service: the state of this replica differs from the leader's")

// Service is one persistence service. See the package comment. Only turns of its group
// may use it. Turns run one at a time, though not always on the same goroutine.
type Service struct {
	*store.Machine
	Hooks

	led        bool
	term       uint64
	durables   map[uint64]*durableDispatch
	subs       map[uint64]*Subscription
	clients    dispatch.Clients
	pools      dispatch.Pools
	claims     map[claim]*Subscription
	outdated   map[uint64]int     // by durable: commands of its earlier dispatch that are not applied yet
	purges     map[uint64]int     // by durable: those that spare held messages, and are not applied yet
	ready      []*durableDispatch // may have something to hand out
	waiting    []*durableDispatch // have commands to issue
	delayed    []*durableDispatch // have messages that a nack delays
	unread     []*durableDispatch // must know the keys of more messages
	ordered    uint64             // the revision that reorder has seen
	failing    []*durableDispatch // have failed messages
	sought     uint64             // the revision for which seek has looked; 0 for none
	issued     fifo.Queue[issued]
	entries    fifo.Queue[int] // internal commands of each entry issued in this term
	ackDue     int64           // Mono; 0 if no acknowledgement waits
	ackUnset   bool            // acknowledgements arrived since the last call of Commands
	urgent     bool            // something must be issued at once
	quorum     bool            // as of the last call of Settled
	now        int64           // the time of dispatch, as of the last call of Settled or Supersede
	unlisted   bool            // the record may lack the holders of some subscribers
	listAgain  int64           // Mono; see listAll
	upkeep     upkeep
	suspension suspension
	advancing  advancing
	raising    raising
	compacting compacting
	told       bool   // the last argument of OnSuspend
	switched   uint64 // the last entry that OnReadOnly got

	publishers map[uint64]*Publisher
	refusing   map[claim]struct{} // joining subscribers that refuse the messages of their own client
	watchers   watchers
	seats      map[string][]*Seat // by the name of the roster
	queued     []queued           // for the next entry; bounded by the streams and their credit
	assigned   []assigned         // by the entry that is being applied

	wasReady []*durableDispatch  // scratch
	next     []dispatch.Delivery // scratch
}

// New returns a service with an empty machine.
func New() *Service {
	return &Service{
		Machine: store.New(), Hooks: defaultHooks,
		durables: map[uint64]*durableDispatch{}, subs: map[uint64]*Subscription{}, claims: map[claim]*Subscription{}, outdated: map[uint64]int{},
		publishers: map[uint64]*Publisher{}, refusing: map[claim]struct{}{}, watchers: watchers{}, seats: map[string][]*Seat{},
		purges: map[uint64]int{},
	}
}

// durableDispatch is the dispatch of one durable. It exists from the durable's first
// subscriber in this term.
type durableDispatch struct {
	id       uint64
	standard bool
	d        *dispatch.Dispatcher
	source   dispatch.Source
	rules    dispatch.Rules // that d follows
	revision uint64         // of the definition, when rules.Patience was set
	subs     []uint64       // attached, ascending
	bench
	owners  ownership
	holding holding
	rivals  rivals
	taking  taking
	leasing leasing
	steers  []*steering // that have no answer yet

	acks     []Range          // accepted, not in a command yet
	compact  int              // length of acks at which they are merged
	releases []Range          // given back, not in a command yet
	holds    []hold           // the same, of those that the record delays
	waiters  []waiter         // for the results of acks and releases
	detached []uint64         // attachments to end
	mark     uint64           // watermark to propose; 0 for none
	raises   []dispatch.Raise // the same for priority levels
	ranks    int              // how many levels d has; 0 without priorities
	reranked int              // see store.Durable.Reranked
	began    int64            // when a command first needed to know its holders, in the time of dispatch
	newest   uint64           // the newest attachment under this leader
	ordered  bool             // by key
	field    string           // that is the key; empty for the messages' own keys
	unread   bool             // its next messages are being read
	failing  failing
	ready    bool
	waits    bool
	delays   bool
	missed   uint64 // messages that were not stored
}

// dismiss ends the streams of the standbys and the takers.
func (t *durableDispatch) dismiss(why perdurepb.Reason) {
	t.bench.dismiss(why)
	t.taking.dismiss(why)
}

// users returns how many subscribers and workers there are.
func (t *durableDispatch) users() uint64 { return uint64(len(t.subs)) + t.d.Working() }

type waiter struct {
	owner bool
	done  func(owner, lost bool)
}

// issued is a command that this service has issued and not applied yet. The commands of
// a term are applied in the order in which they were issued.
type issued struct {
	durable  *durableDispatch
	settled  []Range
	released []Range
	held     []Range
	waiters  []waiter
	then     func(store.Result) // runs when it is applied
	upkeep   bool
	advance  bool   // an Advance
	outdated uint64 // the durable, if its dispatch has ended since
}

// queued is a command that waits for the next entry.
type queued struct {
	command []byte
	issued
}

// enqueue issues a command at once.
func (s *Service) enqueue(command []byte, is issued) {
	s.queued, s.urgent = append(s.queued, queued{command, is}), true
}

// Apply implements [cluster.Machine].
func (s *Service) Apply(e cluster.Entry, out []store.Result) ([]store.Result, error) {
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
	s.tell()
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
		s.review(e, out[from:])
		s.tellThin(e)
	}
	if events.Replaced {
		s.restart()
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
		s.adopted(id)
	}
	if len(events.Rewound) > 0 {
		for _, id := range events.Rewound {
			s.adopted(id)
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
func (s *Service) applied(results []store.Result) {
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

// removed ends the subscriptions of a deleted durable.
func (s *Service) removed(id uint64) {
	s.watchers.wake(id)
	t := s.durables[id]
	if t == nil {
		return
	}
	for _, sub := range slices.Clone(t.subs) {
		s.end(sub, perdurepb.Reason_REASON_DURABLE_DELETED)
	}
	t.dismiss(perdurepb.Reason_REASON_DURABLE_DELETED)
	for _, w := range s.drop(t) {
		w.done(w.owner, false) // the messages cannot be redelivered any more, so they count as settled
	}
}

// adopted ends the subscriptions of a durable that was rewound or sealed, or whose id has changed, in
// the same way as a change of leader does: settlements that were not applied before are lost.
func (s *Service) adopted(id uint64) {
	t := s.durables[id]
	if t == nil {
		return
	}
	var waiters []waiter
	on := s.issued.All()
	for i := range on {
		if on[i].durable == t {
			waiters = append(waiters, on[i].waiters...)
			on[i] = issued{outdated: id}
			s.outdated[id]++
		}
	}
	for _, w := range append(waiters, s.drop(t)...) {
		w.done(w.owner, true)
	}
	t.dismiss(perdurepb.Reason_REASON_NOT_LEADER)
	for _, id := range t.subs {
		sub := s.subs[id]
		delete(s.subs, id)
		sub.Ended(perdurepb.Reason_REASON_NOT_LEADER)
	}
}

// caughtUp notes that a command of the earlier dispatch of a durable was applied. The next dispatch
// does not learn what such commands change, so it hands out nothing before the last one. A new
// leader waits for the commands of earlier terms in the same way.
func (s *Service) caughtUp(durable uint64) {
	if s.outdated[durable]--; s.outdated[durable] > 0 {
		return
	}
	delete(s.outdated, durable)
	s.sought = 0
	if t := s.durables[durable]; t != nil {
		s.restoreLeases(t)
		s.markReady(t)
	}
}

// drop ends the dispatch of a durable. It returns the waiters whose settlements were
// not proposed yet.
func (s *Service) drop(t *durableDispatch) []waiter {
	delete(s.durables, t.id)
	t.d.Close()
	s.sought = 0
	s.delayed = slices.DeleteFunc(s.delayed, func(o *durableDispatch) bool { return o == t })
	s.queued = slices.DeleteFunc(s.queued, func(q queued) bool { return q.durable == t })
	waiters := t.waiters
	t.holds, t.raises, t.leasing = nil, nil, leasing{}
	t.acks, t.releases, t.mark, t.detached, t.waiters = nil, nil, 0, nil, nil
	return waiters
}

// Lead implements [cluster.Leading].
func (s *Service) Lead(term uint64, now cluster.Now) {
	s.led, s.term = true, term
	s.Machine.Count(true)
	s.upkeep.lead(now)
	s.advancing, s.raising, s.compacting = advancing{}, raising{}, compacting{}
	s.notePinned()
	s.OnLead()
	if len(s.Machine.Replays()) > 0 {
		s.OnReplay()
	}
}

// Unlead implements [cluster.Leading]: it ends all streams, so that clients look for
// the new leader.
func (s *Service) Unlead() {
	s.led, s.quorum = false, false
	s.Machine.Count(false)
	for _, q := range s.queued { // so that their waiters are told
		s.issued.Push(q.issued)
	}
	s.queued = nil
	clear(s.purges)
	s.dismiss()
	s.dismissSeats()
	s.unleadSuspended()
	s.issued, s.entries = fifo.Queue[issued]{}, fifo.Queue[int]{}
	s.watchers.wakeAll()
}

// restart forgets all dispatch state after a saved state has replaced stores.
// Subscribers and publishers start again. Commands that are still being replicated no
// longer belong to any durable.
func (s *Service) restart() {
	s.dismiss()
	on := s.issued.All()
	for i := range on {
		id := on[i].outdated
		if on[i].durable != nil {
			id = on[i].durable.id
		}
		if id != 0 {
			s.outdated[id]++
		}
		on[i] = issued{upkeep: on[i].upkeep, advance: on[i].advance, then: on[i].then, outdated: id}
	}
	// Groups and locks continue.
	s.queued = slices.DeleteFunc(s.queued, func(q queued) bool { return q.durable != nil })
	s.urgent = len(s.queued) > 0
	if len(s.Machine.Replays()) > 0 {
		s.OnReplay()
	}
}

// dismiss ends all dispatch and all streams of clients.
func (s *Service) dismiss() {
	var waiters []waiter
	for _, is := range s.issued.All() {
		waiters = append(waiters, is.waiters...)
	}
	for _, id := range sorted(s.durables) {
		waiters = append(waiters, s.durables[id].waiters...)
		s.durables[id].dismiss(perdurepb.Reason_REASON_NOT_LEADER)
	}
	for _, w := range waiters {
		w.done(w.owner, true)
	}
	for _, id := range sorted(s.subs) {
		s.subs[id].Ended(perdurepb.Reason_REASON_NOT_LEADER)
	}
	for _, id := range sorted(s.publishers) {
		s.publishers[id].Ended(perdurepb.Reason_REASON_NOT_LEADER)
	}
	clear(s.durables)
	s.clients, s.pools = dispatch.Clients{}, dispatch.Pools{}
	clear(s.outdated)
	clear(s.subs)
	clear(s.publishers)
	s.ready, s.waiting, s.delayed, s.wasReady, s.unread = nil, nil, nil, nil, nil
	s.failing, s.sought = nil, 0
	s.ackDue, s.ackUnset, s.urgent = 0, false, false
}

// Leads returns the term, and reports whether the service leads.
func (s *Service) Leads() (term uint64, ok bool) { return s.term, s.led }

// Attach adds a subscriber with its first credit. On a standard durable it replaces the
// present subscriber, which is told. The caller must have had the attachment applied
// before.
func (s *Service) Attach(sub *Subscription, credit dispatch.Credit) error {
	if !s.led || len(sub.Held) > 0 && s.outdated[sub.Durable] > 0 { // only the complete record tells which deliveries have ended
		return cluster.ErrNotLeader
	}
	if s.Machine.Suspended() {
		return ErrSuspended
	}
	if !s.active(sub) {
		return ErrNotActive
	}
	t, err := s.dispatchOf(sub.Durable)
	if err != nil {
		return err
	}
	if t.standard {
		// The newer subscriber may have attached and left again already.
		if sub.Attach < t.newest {
			return ErrForceClosed
		}
		t.newest = sub.Attach
		for _, other := range slices.Clone(t.subs) {
			if s.subs[other].Attach > sub.Attach {
				return ErrForceClosed
			}
			s.end(other, perdurepb.Reason_REASON_FORCE_CLOSED)
		}
		t.refuseTakes()
	}
	s.welcome(t, sub)
	credit.Messages = min(credit.Messages, MaxCredit)
	if err := t.d.Attach(sub.ID, credit); err != nil {
		return err
	}
	if t.d.Belong(sub.ID, &s.clients, sub.Process); t.owners.on && sub.Group != "" {
		t.d.Enrol(sub.ID, sub.Group)
	}
	if sub.Holder != 0 { // earlier clients keep their whole batches
		t.d.Deal(sub.ID)
	}
	sub.left, sub.room = int64(credit.Messages), sub.Room
	s.subs[sub.ID] = sub
	s.limit(t, sub)
	at, _ := slices.BinarySearch(t.subs, sub.ID)
	t.subs = slices.Insert(t.subs, at, sub.ID)
	s.admit(t, sub)
	s.markReady(t)
	return nil
}

// ErrForceClosed means that a newer subscriber has taken over the standard durable.
var ErrForceClosed = errors.New("service: a newer subscriber has the durable")

// ErrNoDurable means that the durable does not exist, or was deleted.
var ErrNoDurable = errors.New("service: no such durable")

// Subscribed reports whether process has a subscriber of a durable. Process 0 means
// that the process is unknown; for it the answer is always false.
func (s *Service) Subscribed(durable, process uint64) bool {
	t := s.durables[durable]
	return t != nil && process != 0 && slices.ContainsFunc(t.subs, func(id uint64) bool { return s.subs[id].Process == process })
}

func (s *Service) dispatchOf(durable uint64) (*durableDispatch, error) {
	if t := s.durables[durable]; t != nil {
		return t, nil
	}
	src, kind, ok := newSource(s.Machine, durable)
	if !ok {
		return nil, fmt.Errorf("%w: %d", ErrNoDurable, durable)
	}
	t := &durableDispatch{id: durable, standard: kind == dispatch.Standard, d: dispatch.New(kind, src), source: src}
	s.follow(t)
	s.order(t)
	s.withhold(t)
	s.restoreLeases(t)
	s.durables[durable] = t
	return t, nil
}

// end removes a subscriber and tells it why.
func (s *Service) end(id uint64, why perdurepb.Reason) {
	sub := s.subs[id]
	s.Lose(id)
	sub.Ended(why)
}

// Detach removes a subscriber whose connection broke, if it is attached. Its unsettled messages go to
// other subscribers at once.
func (s *Service) Detach(id uint64) { s.detach(id, crashed) }

// Lose is Detach for a subscriber that is silent, or that another one displaces.
func (s *Service) Lose(id uint64) { s.detach(id, silent) }

func (s *Service) detach(id uint64, how parting) {
	if sub := s.subs[id]; sub != nil {
		s.part(s.unsubscribe(sub), sub, how)
	}
}

// unsubscribe forgets the stream of a subscriber. The dispatcher still has the subscriber.
func (s *Service) unsubscribe(sub *Subscription) *durableDispatch {
	delete(s.subs, sub.ID)
	t := s.durables[sub.Durable]
	if at, ok := slices.BinarySearch(t.subs, sub.ID); ok {
		t.subs = slices.Delete(t.subs, at, at+1)
		t.rivals.count(sub, -1)
	}
	if len(t.subs) == 0 && s.expires(t.id) {
		s.advancing.unused = append(s.advancing.unused, t.id)
	}
	return t
}

// release takes a subscriber out of the dispatcher. The deliveries that it still holds have failed.
func (s *Service) release(t *durableDispatch, sub *Subscription) {
	if t.rules.Backoff {
		t.hold(0, t.d.Detach(sub.ID, nil))
	} else {
		t.releases = t.d.Detach(sub.ID, t.releases)
	}
	s.unlist(t, sub.Holder)
	s.hastenFailing(t)
	if d, ok := s.Machine.Durable(sub.Durable); ok && sub.Attach != 0 && d.Attachment().Number == sub.Attach {
		t.detached = append(t.detached, sub.Attach)
	}
	s.want(t, true)
	s.markReady(t)
}

// Grant gives a subscriber more credit, up to [MaxCredit].
func (s *Service) Grant(id uint64, credit dispatch.Credit) {
	if sub := s.subs[id]; sub != nil {
		credit.Messages = min(credit.Messages, uint64(MaxCredit-sub.left))
		sub.left += int64(credit.Messages)
		t := s.durables[sub.Durable]
		t.d.Grant(id, credit)
		t.credited(sub)
		s.markReady(t)
	}
}

// SetBurst takes the number of messages that a subscriber handles in a millisecond, unless it is 0.
func (s *Service) SetBurst(id uint64, messages uint32) {
	if sub := s.subs[id]; sub != nil && messages > 0 {
		s.durables[sub.Durable].d.SetBurst(id, messages)
	}
}

// Settle applies a subscriber's acknowledgements and nacks. A subscription that has
// ended owns no messages.
func (s *Service) Settle(id uint64, m Settlement, now cluster.Now) {
	sub := s.subs[id]
	if sub == nil {
		if m.Done != nil {
			m.Done(false, !s.led)
		}
		return
	}
	t := s.durables[sub.Durable]
	owner, acks, releases := true, len(t.acks), t.given()
	for _, r := range m.Acks {
		var v dispatch.Verdict
		t.acks, v = t.d.Ack(id, r.First, r.Last, t.acks)
		owner = owner && v == dispatch.OK
	}
	for _, n := range m.Nacks {
		if owner = s.giveBack(t, sub, n, now) && owner; n.How != Extended {
			s.hastenFailing(t)
		}
	}
	s.mark(t, t.holding.cancelled) // one for all, because a mark counts for all ids below it
	t.holding.cancelled = 0
	for _, j := range m.Rejects {
		var v dispatch.Verdict
		from := len(t.releases)
		t.releases, v = t.d.Reject(id, j.First, j.Last, t.releases)
		t.failing.reject(t.releases[from:], j.Reason)
		owner = owner && v == dispatch.OK
	}
	acked, released := len(t.acks) > acks, t.given() > releases
	if acked || released {
		s.want(t, released || m.Now || t.d.Queues())
	}
	if acked {
		s.ackUnset, sub.Acked = true, t.acks[len(t.acks)-1].Last
		t.join()
	}
	if m.Done != nil {
		if acked || released {
			t.waiters = append(t.waiters, waiter{owner, m.Done})
		} else {
			m.Done(owner, false)
		}
	}
	s.markReady(t)
}

// join merges acknowledgements, so that they do not pile up while no entry carries
// them.
func (t *durableDispatch) join() {
	if len(t.acks) > max(maxRanges, t.compact) {
		t.acks = coalesce(t.acks)
		t.compact = 2 * len(t.acks)
	}
}

// Unacked returns how many unsettled messages the subscribers and leases of a durable hold, and
// how many subscribers and workers there are.
func (s *Service) Unacked(durable uint64) (held, subscribers uint64) {
	if t := s.durables[durable]; t != nil {
		return t.d.Held().Held, t.users()
	}
	return 0, 0
}

func (s *Service) markReady(t *durableDispatch) {
	if !t.ready {
		t.ready = true
		s.ready = append(s.ready, t)
	}
}

func (s *Service) want(t *durableDispatch, urgent bool) {
	s.urgent = s.urgent || urgent
	if !t.waits {
		t.waits = true
		s.waiting = append(s.waiting, t)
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
