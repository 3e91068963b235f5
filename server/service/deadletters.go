package service

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The dispatchers park failed messages. Package upkeep takes them from here, and proposes
// transactions that move them to a dead-letter store or delete them. If that is not possible, they
// stay parked and are tried again. The next leader finds those that have had too many deliveries
// in the replicated record; a message that a stream has rejected is delivered once more.
// Condemned messages take the same way: see condemned.go.

const (
	// MaxReason is the longest reason of a rejected message, in bytes.
	MaxReason = 1024

	// Failed messages that cannot be moved are tried again after a pause, which doubles.
	minPostpone = 100e6 // nanoseconds
	maxPostpone = 10e9
)

// failing is what the leader knows of the failed messages of a durable, beside the dispatcher.
type failing struct {
	most    uint32           // failed deliveries of a message; the dispatcher has the same number
	listed  bool             // in dispatchState.failing
	reasons dispatch.Reasons // of rejected messages
	errors  dispatch.Reasons // of the last delivery of other failed messages
	from    message.ID       // what is below was tried in this round
	due     int64            // Mono, of the next attempt
	pause   int64            // the last one
	why     string           // the messages are still here
	trimmed uint64           // messages whose Trim is not applied yet
}

// Reject ends deliveries: the messages are not delivered again.
type Reject struct {
	Range
	Reason string
}

// Failure is a message that a durable gives up.
type Failure struct {
	ID       message.ID
	Why      store.Why
	Letter   bool   // it moves to the dead-letter store; otherwise it is deleted
	Failed   uint32 // deliveries
	Rejected bool
	Reason   string // that the subscriber gave with its rejection, or else with its last nack
	Batch    store.Batch
}

// Failures are some of the failed messages of a durable.
type Failures struct {
	Durable         uint64
	Name, StoreName string
	To              uint64 // the dead-letter store; 0: all these messages are deleted
	Named           string // the dead-letter store in the own rules of the durable, if they have one
	Load, Rewinds   uint64 // with others, the ids may belong to other messages or deliveries
	Messages        []Failure
}

func (f *failing) reject(runs []Range, reason string) {
	for _, r := range runs {
		f.reasons.Set(r, reason)
	}
}

// explain keeps the reason of a nack for those of its messages that have failed by it.
func (t *durableDispatch) explain(n Nack, failed uint64) {
	for _, r := range t.d.Parked(n.First, failed, nil) {
		if r.First <= n.Last {
			t.failing.errors.Set(Range{First: r.First, Last: min(r.Last, n.Last)}, n.Reason)
		}
	}
}

// scanDurables starts the dispatch of durables that need one even without a subscriber: those with failed
// messages, holders, leases or an excess.
func (s *Core) scanDurables() {
	if s.scannedRevision == s.Machine.Revision() {
		return
	}
	s.scannedRevision = s.Machine.Revision()
	for _, id := range slices.Concat(s.Machine.Failing(), s.Machine.WithHolders(), s.Machine.WithLeases()) {
		if t, err := s.dispatchOf(id); err == nil {
			s.markReady(t)
		}
	}
	s.noteCondemned(s.Machine.WithCondemned())
	s.noteOverfull(s.Machine.WithOverfull())
}

// limitDeliveries tells the dispatcher how many deliveries may fail. If that has changed, parked
// messages are judged again, unless they were rejected.
func (s *Core) limitDeliveries(t *durableDispatch) {
	d, ok := s.Machine.Durable(t.id)
	if !ok {
		return
	}
	if n := d.Rules().GetMaxDeliveries(); n != t.failing.most {
		t.d.Unpark(0, ^message.ID(0))
		t.failing.most = n
		t.d.LimitDeliveries(n)
		s.markReady(t)
	}
}

// noteFailures tells the server that the durable has failed messages.
func (s *Core) noteFailures(t *durableDispatch) {
	if t.d.Failures() > 0 {
		s.listFailing(t)
	}
}

func (s *Core) listFailing(t *durableDispatch) {
	if !t.failing.listed {
		t.failing.listed = true
		s.failing = append(s.failing, t)
		s.OnFailed()
	}
	s.hastenFailing(t)
}

// hastenFailing ends the pause of a durable whose messages waited only for their holders. It may have others by now.
func (s *Core) hastenFailing(t *durableDispatch) {
	if f := &t.failing; f.due != 0 && f.why == "" {
		f.due = 0
		s.OnFailed()
	}
}

// NextFailures returns at most n failed messages of one durable. If ok is false, there are none
// now; then wait is after how many nanoseconds to ask again, or 0 if OnFailed will be called.
func (s *Core) NextFailures(n uint64, now cluster.Now) (f Failures, wait int64, ok bool) {
	if !s.led {
		return f, 0, false
	}
	if s.Machine.Suspended() {
		return f, maxPostpone, false
	}
	for range len(s.failing) { // in turns, so that a durable that keeps discarding holds up no other
		t := s.failing[0]
		if s.failing = s.failing[1:]; s.durables[t.id] == t {
			s.limitDeliveries(t)
		}
		if s.durables[t.id] != t || t.d.Failures()+s.condemned(t) == 0 {
			t.failing = failing{most: t.failing.most, trimmed: t.failing.trimmed}
			continue
		}
		if s.failing = append(s.failing, t); t.failing.due <= now.Mono {
			if f = s.failuresOf(t, n, now); len(f.Messages) > 0 {
				return f, 0, true
			}
			if t.failing.from == 0 { // nothing was skipped, so subscribers hold all that is left
				t.failing.pause, t.failing.why = 0, ""
			}
			t.failing.from = 0
			t.failing.postpone(now)
		}
		if left := t.failing.due - now.Mono; wait == 0 || left < wait {
			wait = left
		}
	}
	return f, wait, false
}

func (s *Core) failuresOf(t *durableDispatch, n uint64, now cluster.Now) Failures {
	d, ok := s.Machine.Durable(t.id)
	if !ok {
		return Failures{}
	}
	f := Failures{Durable: t.id, Name: d.Name(), Load: s.Machine.LastLoad(), Rewinds: d.Rewinds(), Named: d.Own().GetDeadLetter()}
	if st, ok := s.Machine.Store(d.Store()); ok {
		f.StoreName = st.Name()
	}
	for _, r := range t.d.Parked(t.failing.from, n, nil) {
		for id := r.First; id <= r.Last; id++ {
			if d.Pending().Contains(id) { // else an acknowledgement was applied
				x := Failure{ID: id, Why: store.Failed, Failed: r.Ended}
				if x.Reason, x.Rejected = t.failing.reasons.Of(id); !x.Rejected {
					x.Reason, _ = t.failing.errors.Of(id)
				}
				f.Messages = append(f.Messages, x)
			}
		}
	}
	// A message that has failed and is condemned leaves as a failed one.
	f.Messages = append(f.Messages, s.unheldCondemned(t, d, n, now)...)
	slices.SortStableFunc(f.Messages, func(a, b Failure) int { return cmp.Compare(a.ID, b.ID) })
	f.Messages = slices.CompactFunc(f.Messages, func(a, b Failure) bool { return a.ID == b.ID })
	f.Messages = f.Messages[:min(uint64(len(f.Messages)), n)]
	to := s.Machine.LetterStore(d)
	for i := range f.Messages {
		x := &f.Messages[i]
		ended, _ := d.Counts(x.ID)
		x.Failed += ended
		x.Batch, _ = s.Machine.Batch(d.Store(), x.ID)
		if x.Letter = to != 0 && d.Letters(x.Why); x.Letter {
			f.To = to
		}
	}
	return f
}

// Buried tells the service that failed messages of a durable were moved or deleted.
func (s *Core) Buried(durable uint64) {
	if t := s.durables[durable]; t != nil {
		t.failing.pause, t.failing.why = 0, ""
		t.failing.reasons.Sweep(t.source)
		t.failing.errors.Sweep(t.source)
	}
}

// Skip tells the service that a failed message cannot be moved, for a reason that does not
// concern the others.
func (s *Core) Skip(durable uint64, id message.ID, why string) {
	if t := s.durables[durable]; t != nil {
		t.failing.from, t.failing.why = id+1, why
	}
}

// Postpone tells the service that no failed message of a durable can be moved now.
func (s *Core) Postpone(durable uint64, why string, now cluster.Now) {
	if t := s.durables[durable]; t != nil {
		t.failing.why = why
		t.failing.postpone(now)
	}
}

func (f *failing) postpone(now cluster.Now) {
	f.pause = min(max(2*f.pause, minPostpone), maxPostpone)
	f.due = now.Mono + f.pause
}

// Failed returns how many failed messages a durable still has, and why.
func (s *Core) Failed(durable uint64) (messages uint64, why string) {
	t := s.durables[durable]
	if t == nil {
		return 0, ""
	}
	d, ok := s.Machine.Durable(durable)
	if messages = t.d.Failures(); !ok || t.failing.why == "" || d.Condemned().Len() == 0 { // without a why, these wait only for their holders
		return messages, t.failing.why
	}
	for _, r := range t.d.Parked(0, messages, nil) { // some may have expired too
		messages -= d.Condemned().Of(int(store.Expired)).Count(r.First, r.Last) + d.Condemned().Of(int(store.Discarded)).Count(r.First, r.Last)
	}
	return messages + d.Condemned().Len(), t.failing.why
}

// Rejected returns how many of the failed messages of a durable were rejected. No change of its rules brings these back.
func (s *Core) Rejected(durable uint64) uint64 {
	if t := s.durables[durable]; t != nil && t.d.Failures() > 0 {
		return t.d.Rejections()
	}
	return 0
}
