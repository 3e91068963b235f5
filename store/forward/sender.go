package forward

import (
	"errors"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const (
	// Window bounds the bytes of the parcels that have no answer. The last parcel may exceed it.
	Window = 8 << 20
	// MaxParcels bounds their number.
	MaxParcels = 4096
	// stepParcels bounds the parcels of one step, so that its turn is short.
	stepParcels = 256
)

// The reasons for which a source sends nothing.
var (
	ErrNoOutlet  = errors.New("the cluster of the source has not adopted the link")
	ErrSuspended = errors.New("the cluster of the source is suspended")
	ErrSealed    = errors.New("the source is moving")
)

// phase says what a sender knows of the destination's positions.
type phase uint8

const (
	doubting phase = iota // it must ask for them
	asking                // it waits for the answer
	answered              // it must compare them with the outlet
	checking              // it waits for the answers that tell whether they are of this history
	sending
)

// Sender sends the backlog of one outlet. Create it with [NewSender].
type Sender struct {
	source, destination uint64
	to                  string

	phase  phase
	load   uint64          // the last load of the source when the sender asked
	before message.ID      // what the destination had confirmed then
	have   store.Positions // of the destination, by its answers
	sent   store.Positions // that it will have after all parcels

	term    uint64         // of the source when the sender asked
	newest  message.ID     // the last id of the source then
	barrier bool           // it has proposed a command since the answer
	leads   bool           // and that is committed
	checked store.Position // the last position that is known to be of this history
	wrong   store.Position // the last position that has turned out to be of another history

	flights []flight // the parcels without an answer, the oldest first
	bytes   int      // of these
	piece   int      // after a refusal: the most messages of the only parcel on the way; else 0
	refused bool

	proposing bool           // a command of the source is under way
	rewind    *Event         // if that command is a rewind
	told      store.Position // of the last event SourceLost
	gap       Event          // the last event for messages that the source cannot send again
	resend    resend
}

// resend follows the messages of a rewind until they have left the backlog.
type resend struct {
	after, last message.ID
	due         uint64 // what Outlet.Forwarded will be when all have crossed; 0 without a rewind
	before      uint64 // the same at the rewind
}

// flight is a parcel on its way.
type flight struct {
	last            store.Position
	messages, bytes int
	cut             bool // the batch has more messages for the destination
	void            bool // the sender asks again, so the answer does not matter
}

// NewSender returns the sender of the outlet from the store with an id to the store with a name.
func NewSender(source uint64, to string) *Sender { return &Sender{source: source, to: to} }

// Open begins a stream to the store with an id. The parcels of an earlier stream get no answers.
func (s *Sender) Open(destination uint64) {
	s.destination, s.phase, s.flights, s.bytes = destination, doubting, nil, 0
}

// Retry takes back the last parcels of [Sender.Next], which the caller could not send. The stream continues.
func (s *Sender) Retry(unsent int) {
	kept := len(s.flights) - unsent
	for _, f := range s.flights[kept:] {
		s.bytes -= f.bytes
	}
	s.flights = s.flights[:kept]
	s.doubt()
}

// doubt makes the sender ask for the positions again.
func (s *Sender) doubt() {
	s.phase = doubting
	for i := range s.flights {
		s.flights[i].void = true
	}
}

// Step is what the caller of [Sender.Next] must do.
type Step struct {
	Parcels []Parcel // send them in this order
	Command []byte   // propose it at the source, and then call [Sender.Applied]; sending continues meanwhile
	Event   *Event   // tell the operator
	Stall   error    // why nothing can be sent; try again later
	More    bool     // call Next again at once
}

// Next returns the next step. It needs a turn of the source's group. Call it after each other method, and
// when the outlet has gained messages.
func (s *Sender) Next(m *store.Machine) (step Step) {
	o, ok := m.Outlet(s.source, s.to)
	st, _ := m.Store(s.source)
	switch {
	case !ok:
		step.Stall = ErrNoOutlet
	case st.Sealed() != 0:
		step.Stall = ErrSealed
	case m.Suspended():
		step.Stall = ErrSuspended
	}
	if s.load != m.LastLoad() {
		s.resend = resend{} // it has counted another backlog
	}
	if step.Stall != nil || s.load != m.LastLoad() {
		s.doubt() // an operator may restore the destination too
	}
	if step.Stall != nil {
		return step
	}
	if step.Event = s.dropped(o); step.Event != nil {
		step.More = true // a step has only one event
		return step
	}
	if s.phase == answered && !s.proposing && s.check(m, o, st.Name(), &step) {
		s.compare(m, o, &step)
	}
	if s.phase == sending {
		s.send(m, o, st.Name(), &step)
	}
	if s.phase == doubting {
		s.phase, s.load, s.before = asking, m.LastLoad(), o.Confirmed()
		s.term, s.newest = m.Term(), st.LastID()
		step.Parcels = append(step.Parcels, Parcel{head: store.Forward{Store: s.destination, From: st.Name()}})
		s.flights = append(s.flights, flight{})
	}
	return step
}

// dropped returns an event if messages of a rewind have left the backlog without a confirmation.
func (s *Sender) dropped(o store.Outlet) (e *Event) {
	r := &s.resend
	if r.due == 0 {
		return nil
	}
	waiting := o.Pending().Count(r.after+1, r.last)
	if coming := o.Forwarded() + waiting; coming < r.due {
		e, r.due = &Event{Kind: DestinationLost, After: r.after, Last: r.last, Dropped: r.due - coming}, coming
	}
	if waiting == 0 {
		r.due = 0
	}
	return e
}

// check reports whether the positions are fit to be compared. A source from an older copy of its disk gives ids
// again, so the position may name another message than the source's. There are two proofs of that: the source had not
// given the id yet, or the destination does not know the origin of a message that the position covers.
func (s *Sender) check(m *store.Machine, o store.Outlet, from string, step *Step) bool {
	through, by := o.Reached(s.have)
	end, certain := s.have.End(by.Branch), o.Certain(by.Branch)
	switch {
	case through <= certain || end == s.checked && end != s.wrong:
		return true
	case end == s.wrong:
	case through <= s.newest:
		origins := o.LastOrigins(certain, through)
		for _, origin := range origins[:min(len(origins), MaxParcels)] {
			step.Parcels = append(step.Parcels, Parcel{head: store.Forward{Store: s.destination, From: from, Origin: origin}})
			s.phase, s.flights = checking, append(s.flights, flight{last: end})
		}
		return len(origins) == 0
	case m.Term() != s.term:
		s.doubt()
		return false
	case !s.leads: // a later leader may have given the id, so commit a command that changes nothing
		step.Command, s.barrier = s.settle(o, store.Position{}), true
		return false
	}
	s.wrong, s.have, s.sent = end, s.have.Detour(end, certain), s.sent.Detour(end, certain)
	if s.told != end {
		s.told, step.Event, step.More = end, &Event{Kind: SourceWentBack, After: certain, Last: end.ID}, true
	}
	return step.Event == nil // a step has only one event
}

// compare finds out whether one end has lost messages. The destination has lost only what it had confirmed
// before the question. Later confirmations may be newer than its answer.
//
// The rewind erases the evidence of a gap, and its outcome may be unknown. So the event for a gap comes before it.
func (s *Sender) compare(m *store.Machine, o store.Outlet, step *Step) {
	through, by := o.Reached(s.have)
	if through < by.ID && by != s.told {
		s.told, step.Event, step.More = by, &Event{Kind: SourceLost, After: through, Last: by.ID}, true
		return // a step has only one event
	}
	s.phase = sending
	if through >= min(s.before, o.Confirmed()) {
		return
	}
	s.rewind = &Event{Kind: DestinationLost, After: through, Last: o.Confirmed()}
	s.resend = resend{after: through, last: o.Confirmed(), before: o.Forwarded()}
	step.Command = s.settle(o, by)
	gap := *s.rewind
	if gap.Gone = m.Gone(o); gap.Gone > through && gap != s.gap {
		s.gap, step.Event = gap, &gap
	}
}

// settle returns the command that gives the outlet a position of the destination.
func (s *Sender) settle(o store.Outlet, by store.Position) []byte {
	s.proposing = true
	return store.AppendSettleLink(nil, &statepb.SettleLink{Durable: o.ID(), Branch: by.Branch, Id: uint64(by.ID), Rewind: s.rewind != nil, Load: s.load})
}

// send settles what the destination has, and fills the window.
func (s *Sender) send(m *store.Machine, o store.Outlet, from string, step *Step) {
	through, _ := o.Reached(s.sent)
	if through < o.Confirmed() { // the backlog lacks messages that the destination may need
		if !s.proposing {
			s.doubt()
		}
		return
	}
	if has, by := o.Reached(s.have); !s.proposing && o.Pending().Overlaps(0, has) {
		step.Command = s.settle(o, by)
	}
	room := min(stepParcels, MaxParcels-len(s.flights))
	if s.piece > 0 {
		room = 1 - len(s.flights)
	}
	if room <= 0 || s.bytes >= Window {
		return
	}
	found, next := m.Browse(store.Reading{Store: s.source, Durable: o.ID(), From: through + 1, Until: ^message.ID(0)}, room)
	if len(found) == 0 && next == 0 && len(s.flights) == 0 {
		s.refused = false // nothing is left to refuse
	}
	for _, batch := range found {
		p, cut := pack(batch, s.piece)
		p.waits = m.WaitingOf(o, p.batch.Runs)
		last := s.sent.Name(o.PositionOf(p.lastID()))
		p.head = store.Forward{Store: s.destination, From: from, After: s.sent.Last(), Last: last, Origin: o.OriginOf(p.batch.Runs)}
		p.head.Belated = o.Belated(p.lastID())
		p.head.Resent = p.head.Belated && o.Resends(p.lastID())
		s.sent, s.bytes = s.sent.With(p.head.Last), s.bytes+p.Bytes
		s.flights = append(s.flights, flight{last: p.head.Last, messages: p.Messages, bytes: p.Bytes, cut: cut})
		if step.Parcels = append(step.Parcels, p); s.bytes >= Window {
			return
		}
	}
	step.More = next != 0 && s.piece == 0 && len(s.flights) < MaxParcels
}

// Answered takes the answer to the oldest parcel that has none. If the destination has refused it, the error is
// a [*Refusal], and the caller should pause before it calls Next.
func (s *Sender) Answered(a Answer) error {
	if len(s.flights) == 0 {
		return errors.New("the destination has answered more than it was sent")
	}
	f := s.flights[0]
	s.flights, s.bytes = s.flights[1:], s.bytes-f.bytes
	switch {
	case f.void:
	case a.Code == store.Stale: // another sender was quicker, or the destination was restored
		s.doubt()
	case a.Code == store.SequenceReused && f.messages > 1: // halving finds the first message that the destination lacks
		s.doubt()
		s.piece = (f.messages + 1) / 2
	case a.Code != store.OK:
		s.doubt()
		s.refused = true
		if f.messages > 0 {
			s.piece = f.messages
		}
		if a.Code == store.StoreFull { // the whole batch may never fit
			s.piece = (s.piece + 1) / 2
		}
		return &Refusal{Code: a.Code, Detail: a.Detail}
	case s.phase == checking:
		if slices.Contains(a.Positions, store.Position{}) {
			s.wrong = f.last
		}
		if len(s.flights) == 0 {
			s.phase, s.checked = answered, f.last
		}
	case f.messages == 0:
		s.phase, s.have, s.sent = answered, slices.Clone(a.Positions), slices.Clone(a.Positions)
		s.barrier, s.leads = false, false
	default:
		s.have, s.checked, s.refused = s.have.With(f.last), f.last, false
		if s.piece *= 2; !f.cut {
			s.piece = 0
		}
	}
	return nil
}

// Applied takes the outcome of [Step.Command], which may be unknown. It returns an event for the operator, or nil.
func (s *Sender) Applied(r store.Result, err error) *Event {
	e := s.rewind
	s.leads = s.barrier && err == nil && r.Code == store.OK
	s.proposing, s.rewind = false, nil
	if e == nil || err != nil || r.Code != store.OK {
		return nil
	}
	s.resend.due = s.resend.before + r.Last
	if r.First > s.gap.Gone || e.After != s.gap.After { // more has expired since the event for the gap
		e.Gone = r.First
	}
	if s.gap, e.Resent = (Event{}), r.Last; e.Resent == 0 && e.Gone == 0 {
		return nil
	}
	return e
}

// Flowing reports whether the destination has answered, and takes what it needs.
func (s *Sender) Flowing() bool { return s.phase == sending && !s.refused }
