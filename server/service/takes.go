package service

import (
	"errors"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/store"
)

// A take waits in the dispatcher of its durable, where it costs nothing until a message comes. It gets its
// answer when the log has recorded its lease: see leases.go.

const (
	// MaxLeases bounds the leases and the waiting takes of a durable together. Further takes are refused.
	MaxLeases = 1 << 18
	// DefaultLease is the lease of a durable without an ack_timeout, in nanoseconds.
	DefaultLease = 30e9
)

// The reasons for which the service refuses a take.
var (
	ErrSubscribed    = errors.New("service: the standard durable has a subscriber")
	ErrTooManyLeases = errors.New("service: the durable has too many leases and waiting takes")
	ErrLeaseInUse    = errors.New("service: another take has this lease")
)

// Taker is a stream on which a client takes and settles messages of one durable. Its functions run in
// turns of the group and must not block.
type Taker struct {
	Durable uint64
	Process uint64 // random, of the client process
	// Answer is called once for each take, unless the stream ends first.
	Answer func(Answer)
	// Ended is called once when the service ends the stream. Takes and settlements without an answer may or may
	// not have been recorded.
	Ended func(perdurepb.Reason)
	// Served, if not nil, gets each delivery of a take before the log has its lease. A simulation judges the choice then.
	Served func(Delivery)
	// Clock, if not nil, times the leases that the stream has taken, and so outlasts it. The owner stops it with Core.StopClock.
	Clock *dispatch.Clock

	of    *durableDispatch // nil unless the stream is open
	leave func()           // see Clients.Attend
	own   *dispatch.Worker // nil until it has taken for itself
}

// Take asks for messages.
type Take struct {
	Lease  uint64           // names the take, too; see store.IsLease
	Client uint64           // see Dispatcher.Belong
	Caller *dispatch.Caller // for operators; may be nil
	Credit dispatch.Credit
	For    int64 // nanoseconds; 0: as the rules of the durable say
}

// Answer is the answer to a take. If it has deliveries, the log has recorded their lease. All other answers
// are only the opinion of this leader.
type Answer struct {
	Lease      uint64
	For        int64
	Limit      int64 // the ack_timeout of the durable
	Deliveries []Delivery
	Refused    error
	Abandoned  bool
}

// Call is what a taker sends at once. The service carries it out in the order of the fields.
type Call struct {
	// Abandon has leases whose takes stop waiting, and whose messages are released.
	Abandon  []uint64
	Receipts []Receipts
	Takes    []Take
	// Hurry has takes that do not wait for new messages, once the receipts are recorded.
	Hurry []uint64
	// Done, if not nil, runs when the log has recorded Abandon and Receipts. refusals is nil, or has a
	// perdurepb.Reason for each message of the receipts. 0 means that the message was not refused.
	Done func(refusals []byte)
}

// take is a take that has no answer yet.
type take struct {
	Take
	by         *Taker
	worker     *dispatch.Worker
	deliveries []Delivery
	until      int64 // in the time of dispatch; 0 unless it is hurried
}

// taking is what the dispatch of a durable knows of takers.
type taking struct {
	takers  []*Taker
	takes   map[uint64]*take // by lease; for look-ups only
	queue   []*take          // of a standard durable: those that wait. Only the first one can be in the dispatcher
	hurried []*take          // ascending by until; some may have their answers
	served  []*take          // scratch: by the present call of Next
	kept    int64            // until when the queue waits for an absent subscriber; otherwise 0
	used    bool             // since the last Advance
	credit  uint64           // messages that the waiting takes ask for
}

// deadline returns when a take must be looked at again, or 0.
func (x *taking) deadline() int64 {
	if len(x.hurried) > 0 {
		return earliest(x.kept, x.hurried[0].until)
	}
	return x.kept
}

// OpenTaker adds the stream of a taker. The durable must have a lineage of leases. A suspended cluster
// accepts takers only while it waits for settlements.
func (s *Core) OpenTaker(x *Taker) error {
	if !s.led || s.outdated[x.Durable] > 0 {
		return cluster.ErrNotLeader
	}
	if load, _ := s.Machine.Load(); load != 0 || s.Machine.Suspended() && s.suspension.since != 0 && s.suspension.until == 0 {
		return ErrSuspended
	}
	t, err := s.dispatchOf(x.Durable)
	if err != nil {
		return err
	}
	if t.taking.takes == nil {
		t.taking.takes = map[uint64]*take{}
	}
	x.of, x.leave, t.taking.takers = t, s.clients.Attend(x.Process), append(t.taking.takers, x)
	return nil
}

// CloseTaker removes the stream of a taker. It abandons the takes whose answers the client does not have.
func (s *Core) CloseTaker(x *Taker, unanswered []uint64) {
	if t := x.of; t != nil {
		x.end()
		t.taking.takers = slices.DeleteFunc(t.taking.takers, func(o *Taker) bool { return o == x })
	}
	if t := s.durables[x.Durable]; t != nil {
		for _, lease := range unanswered {
			s.abandon(t, lease)
		}
	}
}

// endStreams ends the streams of the takers. Their owners then call CloseTaker.
func (x *taking) endStreams(why perdurepb.Reason) {
	for _, o := range x.takers {
		o.end()
		o.Ended(why)
	}
	x.takers = nil
}

// Call carries out a call of a taker. It does nothing if the stream has ended.
func (s *Core) Call(x *Taker, c Call, now cluster.Now) {
	t := x.of
	if t == nil {
		return
	}
	t.taking.used = true
	logged := len(c.Receipts) > 0 // also without an effect, because only the log proves that this service leads
	for _, lease := range c.Abandon {
		logged = s.abandon(t, lease) || logged
	}
	refusals := s.settleReceipts(x, c.Receipts, now)
	for _, k := range c.Takes {
		s.enter(t, &take{Take: k, by: x}, now)
	}
	done := func() {
		if c.Done != nil && x.of != nil {
			c.Done(refusals)
		}
		for _, lease := range c.Hurry {
			if k := t.taking.takes[lease]; k != nil && k.until == 0 {
				k.until = s.clock(now) + s.Patience()
				t.taking.hurried = append(t.taking.hurried, k)
			}
		}
		s.markReady(t)
	}
	if s.markReady(t); logged {
		s.whenRecorded(t, done)
	} else {
		done()
	}
}

// enter makes a take wait, or refuses it.
func (s *Core) enter(t *durableDispatch, k *take, now cluster.Now) {
	x := &t.taking
	var refused error
	switch {
	case x.takes[k.Lease] != nil || t.d.Has(k.Lease):
		refused = ErrLeaseInUse
	case len(x.takes)+t.d.Leases() >= MaxLeases:
		refused = ErrTooManyLeases
	case !t.standard:
		refused = t.d.AttachTake(k.Lease, k.Credit)
		t.d.Belong(k.Lease, &s.clients, k.Client)
		t.d.Hear(k.Lease, s.clock(now))
	case !s.unclaimed(t) || len(t.holding.away)+len(t.standbys) > 0:
		refused = ErrSubscribed
	default:
		x.queue = append(x.queue, k)
	}
	if refused != nil {
		k.by.Answer(Answer{Lease: k.Lease, Refused: refused})
		return
	}
	x.takes[k.Lease], k.worker = k, s.hear(k.by, k.Caller, now)
	x.credit += k.Credit.Messages
	k.worker.Wait()
}

// answer ends a take.
func (t *durableDispatch) answer(k *take, a Answer) {
	if k.deliveries == nil {
		t.d.Detach(k.Lease, nil)
		t.taking.dequeue(k)
	}
	delete(t.taking.takes, k.Lease)
	k.worker.Answer(a.Abandoned)
	if a.Lease = k.Lease; k.by.of != nil {
		k.by.Answer(a)
	}
}

// dequeue notes that a take waits for messages no longer.
func (x *taking) dequeue(k *take) {
	x.credit -= k.Credit.Messages
	if at := slices.Index(x.queue, k); at >= 0 {
		x.queue = slices.Delete(x.queue, at, at+1)
	}
}

// abandon ends a take, and releases the messages of its lease. It reports whether there were any.
func (s *Core) abandon(t *durableDispatch, lease uint64) bool {
	if k := t.taking.takes[lease]; k != nil {
		t.answer(k, Answer{Abandoned: true})
	}
	s.markReady(t)
	return s.endLeases(t, t.d.Return(lease, dispatch.All, nil))
}

// refuseTakes ends the waiting takes of a standard durable, because a subscriber attaches.
func (t *durableDispatch) refuseTakes() {
	queue := t.taking.queue
	t.taking.queue = nil
	for _, k := range queue {
		t.answer(k, Answer{Refused: ErrSubscribed})
	}
}

// callTake puts the next take of a standard durable into the dispatcher. If the record has an attachment, its
// subscriber may be on its way from the last leader. So the take first waits for it, as a standby does.
func (s *Core) callTake(t *durableDispatch) {
	x := &t.taking
	if x.kept = 0; len(x.queue) == 0 || t.d.Has(x.queue[0].Lease) {
		return
	}
	d, _ := s.Machine.Durable(t.id)
	if a := d.Attachment().Number; a != 0 && a != t.newest {
		if t.absent != a {
			t.absent, t.kept = a, s.now+s.Patience()
		}
		if s.now < t.kept {
			x.kept = t.kept
			return
		}
		t.detached = append(t.detached, a)
		s.want(t, true)
	}
	if k := x.queue[0]; t.d.AttachTake(k.Lease, k.Credit) != nil {
		t.refuseTakes()
	} else {
		t.d.Belong(k.Lease, &s.clients, k.Client)
	}
}

// fill adds a delivery to the answer of a take.
func (t *durableDispatch) fill(lease uint64, d Delivery) {
	k := t.taking.takes[lease]
	if k.deliveries == nil {
		t.taking.served = append(t.taking.served, k)
	}
	d.Timeout, d.Awaited = 0, false
	if k.deliveries = append(k.deliveries, d); k.by.Served != nil {
		k.by.Served(d)
	}
}

// lend gives leases to the takes that Next has served, and answers them when the log has the leases.
func (s *Core) lend(t *durableDispatch) {
	if len(t.taking.served) == 0 {
		return
	}
	served := t.taking.served
	t.taking.served = nil
	d, _ := s.Machine.Durable(t.id)
	ids, limit := []Range(nil), d.Rules().GetAckTimeout()
	for _, k := range served {
		t.taking.dequeue(k)
		t.d.Assign(k.Lease, k.worker)
		t.d.SetClock(k.Lease, k.by.Clock)
		t.d.Lend(k.Lease)
		k.For = s.leaseTime(t, k.For)
		for i := range k.deliveries {
			for _, r := range k.deliveries[i].runs() {
				t.leasing.record(store.Lease{Range: r, ID: k.Lease, For: k.For})
				ids = append(ids, r)
			}
		}
	}
	s.whenRecorded(t, func() {
		t.leasing.unstarted = append(t.leasing.unstarted, ids...)
		for _, k := range served {
			if t.taking.takes[k.Lease] == k {
				t.answer(k, Answer{For: k.For, Limit: limit, Deliveries: k.deliveries})
			}
		}
	})
	s.callTake(t) // so that it is there when the lease ends
}

// looking reports whether the leader is still finding out what a durable can deliver.
func (s *Core) looking(t *durableDispatch) bool {
	d, _ := s.Machine.Durable(t.id)
	return !d.Paused() && (t.d.Blocked() || t.unread || t.taking.kept != 0 || d.Replaying() || s.halts[t.id] > 0 || t.announcement.pending)
}

// answerHurried gives empty answers to the hurried takes. While the leader is still finding out what is
// deliverable, they wait, but at most for the cluster's client_timeout.
func (s *Core) answerHurried(t *durableDispatch) {
	x := &t.taking
	if len(x.hurried) == 0 {
		return
	}
	looking := s.looking(t)
	x.hurried = slices.DeleteFunc(x.hurried, func(k *take) bool {
		switch {
		case x.takes[k.Lease] != k || k.deliveries != nil:
		case looking && s.now < k.until:
			return false
		default:
			if len(x.queue) > 1 && x.queue[0] == k {
				s.markReady(t) // for the next one
			}
			t.answer(k, Answer{})
		}
		return true
	})
}
