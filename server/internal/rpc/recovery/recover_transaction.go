package recovery

import (
	"cmp"
	"context"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// recoveryStep is one transaction of a recovery. Its judgements count only if the store takes it.
type recoveryStep struct {
	*recovery
	from, to int // positions
	links    *linkRooms
	onward   []onwardFacts // of the messages between them

	// sort sets these.
	level     store.Level
	lastID    message.ID
	posts     []*recoveredPost
	removes   []*statepb.RemoveKeys             // of the keys whose lost values have expired
	room      store.Room                        // of the store
	givesUp   bool                              // beyond that room, the store gives up retained messages
	left      perdurepb.RecoverMessagesResponse // only what stays out
	filled    map[string]bool                   // the targets that are full afterwards
	again     bool                              // some targets need copies of their own, which the next step makes
	unsettled bool                              // see triage.unsettled

	guarded []string // the targets, in words, for which guard has set a condition
}

// lookOnward finds out what the messages meet behind their targets. It asks other servers, so it comes before the turn.
func (s *recoveryStep) lookOnward(ctx context.Context) {
	messages := s.request.GetMessages()[s.from:s.to]
	s.links, s.onward = &linkRooms{}, make([]onwardFacts, len(messages))
	if s.request.GetOfPublisher() {
		return
	}
	crosses := func(l *perdurepb.Lost) bool { return slices.ContainsFunc(targetsOf(l), statefile.IsOutlet) }
	s.links = s.poll.lookAlongLinks(ctx, s.target.Store.Name, slices.ContainsFunc(messages, crosses))
	lost := make([]store.LostMessage, len(messages))
	for i, l := range messages {
		lost[i] = store.LostMessage{Series: l.GetSeries(), Durables: targetsOf(l)}
		s.onward[i] = onwardFactsOf(s.links, s.batch, s.from+i, lost[i].Durables)
	}
	s.links.findValues(ctx, s.onward)
	s.links.findKept(ctx, lost)
}

// targetsOf returns the names of a message's durables and outlets.
func targetsOf(l *perdurepb.Lost) []string {
	names := slices.Clone(l.GetDurables())
	for _, to := range l.GetLinks() {
		names = append(names, statefile.OutletPrefix+to)
	}
	return names
}

// sort judges the messages that the store lacks, and groups them. It ends the step before a second copy of a message.
func (s *recoveryStep) sort(svc *service.Service, st store.Store) {
	t := newTriage(svc, st, s.view, s.links)
	maps.Copy(t.full, s.full)
	t.refusing = slices.Clone(s.answer.Refusing)
	t.patient = slices.Contains(s.answer.Refusing, linkOrder)
	s.level, s.lastID, s.filled = svc.Level(), st.LastID(), t.full
	s.room, s.givesUp = svc.RoomOf(st)
	seen := map[message.ID]bool{}
	for i := s.from; i < s.to; i++ {
		c, lacks := s.describe(st, i)
		switch {
		case !lacks:
		case seen[c.Original()]:
			s.to = i
		case !s.request.GetOfPublisher():
			seen[c.Original()] = true
			v := t.judge(c)
			s.noteLeft(t, c, v)
			s.post(st, i, c, v)
		case !c.Rest: // the message is an ordinary publish for the durables that match it
			v := verdict{stores: true, ttl: c.ttl}
			for _, name := range append(c.Durables, statefile.RetainedName) {
				v.targets = append(v.targets, pairing{former: name, present: name})
			}
			s.post(st, i, c, v)
		}
	}
	switch { // the next call must know of linkOrder, even if no other target has waited yet
	case t.patient:
		s.left.Refusing = withNames(s.left.Refusing, linkOrder)
	case t.full[linkOrder]:
		s.left.Full = withNames(s.left.Full, linkOrder)
	}
	s.unsettled = t.unsettled
}

// describe returns a message with the durables that lack it.
func (s *recoveryStep) describe(st store.Store, i int) (c candidate, lacks bool) {
	given := s.request.GetMessages()[i]
	l := store.LostMessage{ID: message.ID(given.GetId()), Series: given.GetSeries(), Number: message.ID(given.GetNumber())}
	l.Alias, l.Durables = message.ID(given.GetAlias()), targetsOf(given)
	l.Former, l.Rest, l.Unretained = message.ID(given.GetFormer()), given.GetRest(), given.GetUnretained()
	if s.request.GetOfPublisher() {
		if l.ID != l.Alias && !st.Lost(l.ID) { // the id may name another message, now or later
			s.left.Unwanted++
			s.left.Missing = withNames(s.left.Missing, "a fork that has cut off their ids")
			return c, false
		}
		l.Durables = st.Receivers(l.ID, s.crossed)
		if len(st.Missing(l.Durables)) > 0 {
			return c, false // nothing would keep it
		}
		if l.ID != l.Alias {
			l.Series, l.Number = st.VagueSeries(l.ID, s.crossed), l.ID
		}
	}
	l.Keys = st.KeysOf(s.batch, i, l.Durables)
	l, lacks = st.Due(l)
	body, _ := s.batch.Body(i) // check has validated it. The message takes at least so much room
	ttl, _, _ := s.batch.Control(i)
	c = candidate{LostMessage: l, born: given.GetBorn(), ttl: ttl, bytes: uint64(len(body)), successors: given.GetSuccessors()}
	c.letters, c.onward = map[string][]string{}, s.onward[i-s.from]
	for name, queues := range given.GetLetters() {
		c.letters[name] = queues.GetDurables()
	}
	return c, lacks
}

// noteLeft handles the targets that do not get a message with the others.
func (s *recoveryStep) noteLeft(t *triage, c candidate, v verdict) {
	left := &s.left
	for _, p := range v.targets {
		switch {
		case p.why == whyMissing:
			left.Missing = withNames(left.Missing, t.obstacle(p))
		case p.why == whyFull && p.refuses:
			left.Refusing = withNames(left.Refusing, t.obstacle(p))
		case p.why == whyFull:
			left.Full = withNames(left.Full, t.obstacle(p))
		case p.why == whyApart && t.keepsDebts():
			s.again = true
		case p.deletes:
			s.removes = append(s.removes, &statepb.RemoveKeys{Durable: p.id, Keys: []string{c.Keys[p.former]}, Lost: uint64(c.ID)})
		}
	}
	if v.has(whyMissing) {
		left.Unwanted++
	}
	if v.has(whyFull) {
		left.NoRoom++
	}
	if v.has(whyExpired) {
		left.Expired++
	}
}

// guard makes sure that a transaction discards nothing, or returns a target that has no room for it. Below store.LevelOnlyAdds,
// the machine cannot check the room. But only new ids take room, so the transaction demands that the store has given none since the look.
func (s *recoveryStep) guard(t *statepb.Transact) (full string) {
	if s.level >= store.LevelOnlyAdds {
		t.OnlyAdds = !s.request.GetOfPublisher()
		return ""
	}
	sums := map[string]amount{}
	fits := func(target string, room store.Room, more amount) bool {
		sums[target] = sums[target].plus(more)
		return room.Fits(sums[target].Messages, sums[target].Bytes)
	}
	for i, p := range s.posts {
		each := (int(t.Posts[i].Bytes) + len(p.positions) - 1) / len(p.positions)
		for _, v := range p.verdicts {
			if s.givesUp && !s.request.GetOfPublisher() && !fits(wholeStore, s.room, amount{1, uint64(each)}) {
				return wholeStore
			}
			for _, to := range v.targets {
				if to.why != "" || !to.bounded {
					continue
				}
				if target := inWords(to.present, s.virtual); !fits(target, to.room, amount{to.adds, uint64(each)}) {
					return target
				}
			}
		}
	}
	if len(sums) > 0 {
		s.guarded = slices.Collect(maps.Keys(sums))
		t.Conditions = []*statepb.Condition{{Store: s.target.Store.ID, LastId: uint64(s.lastID)}}
	}
	return ""
}

// halve lets the next step try fewer messages. It reports false if this one has only one.
func (s *recoveryStep) halve() bool {
	s.atOnce = max(1, (s.to-s.from)/2)
	return s.to-s.from > 1
}

// noRoomIn takes a target for full if not even one message fits.
func (s *recoveryStep) noRoomIn(target string) {
	if !s.halve() {
		s.full[target] = true
	}
}

// refused prepares the next step after a refusal, or returns the error that ends the call.
func (s *recoveryStep) refused(ctx context.Context, r store.Result) error {
	switch {
	case r.Code == store.Conflict && r.First == 0: // a link or another call has brought one of them meanwhile
		return nil
	case r.Code == store.Conflict && s.overtaken < mostOvertaken:
		s.overtaken++
		return nil
	case r.Code == store.Conflict:
		s.overtaken = 0
		for _, target := range s.guarded { // their room is never certain, and the other targets must not wait for them
			s.full[target] = true
		}
		return nil
	case r.Code != store.StoreFull:
		return fault.OfResult(r)
	case s.halve():
		return nil
	}
	target := wholeStore
	err := s.onStore(ctx, func(svc *service.Service, _ store.Store) {
		if d, ok := svc.Durable(r.Durable); ok {
			target = inWords(d.Name(), s.virtual)
		}
	})
	if err == nil && (s.request.GetOfPublisher() || s.full[target]) {
		return fault.OfResult(r)
	}
	s.full[target] = true
	return err
}

func (s *recoveryStep) countStored(firsts []message.ID) {
	for i, first := range firsts {
		a, positions := s.answer, s.posts[i].positions
		a.FirstId, a.LastId = cmp.Or(a.FirstId, uint64(first)), uint64(first)+uint64(len(positions))-1
		for _, at := range positions {
			s.stored[at] = true
		}
	}
}

func (s *recoveryStep) countLeft() {
	a, left := s.answer, &s.left
	a.Unwanted, a.NoRoom, a.Expired = a.Unwanted+left.Unwanted, a.NoRoom+left.NoRoom, a.Expired+left.Expired
	a.Missing, a.Full, a.Refusing = withNames(a.Missing, left.Missing...), withNames(a.Full, left.Full...), withNames(a.Refusing, left.Refusing...)
	s.full = s.filled
}
