package sites

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/alias"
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

	// sort sets these.
	level  store.Level
	lastID message.ID
	posts  []*recoveredPost
	left   perdurepb.RecoverMessagesResponse // only what stays out
	filled map[string]bool                   // the targets that are full afterwards
	again  bool                              // some targets need copies of their own, which the next step makes

	guarded []string // the durables for which guard has set a condition
}

// recoveredPost has messages that go to the same durables, and have one series.
type recoveredPost struct {
	*statepb.Recovery
	positions []int
	verdicts  []verdict
}

// sort judges the messages that the store lacks, and groups them.
func (s *recoveryStep) sort(svc *service.Service, st store.Store) {
	t := newTriage(svc, st, s.virtual)
	maps.Copy(t.full, s.full)
	s.level, s.lastID, s.filled = svc.Level(), st.LastID(), t.full
	for i := s.from; i < s.to; i++ {
		c, lacks := s.describe(st, i)
		switch {
		case !lacks:
		case !s.request.GetOfPublisher():
			v := t.judge(c)
			s.noteLeft(t, v)
			s.post(i, c, v)
		case !c.Rest: // the message is an ordinary publish for the durables that match it
			v := verdict{stores: true, ttl: c.ttl}
			for _, name := range c.Durables {
				v.targets = append(v.targets, pairing{former: name, present: name})
			}
			s.post(i, c, v)
		}
	}
}

// describe returns a message with the durables that lack it.
func (s *recoveryStep) describe(st store.Store, i int) (c candidate, lacks bool) {
	given := s.request.GetMessages()[i]
	l := store.LostMessage{ID: message.ID(given.GetId()), Series: given.GetSeries(), Number: message.ID(given.GetNumber())}
	l.Alias, l.Durables = message.ID(given.GetAlias()), slices.Clone(given.GetDurables())
	l.Rest = given.GetRest() && s.level >= store.LevelDebts
	for _, name := range given.GetLinks() {
		l.Durables = append(l.Durables, statefile.OutletPrefix+name)
	}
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
	l.Durables, lacks = st.Lacks(l)
	if st.OnlyOwes(l) {
		l.Rest, l.Series, l.Alias = true, 0, 0
	}
	body, _ := s.batch.Body(i) // check has validated it. The message takes at least so much room
	ttl, _, _ := s.batch.Control(i)
	return candidate{LostMessage: l, born: given.GetBorn(), ttl: ttl, bytes: uint64(len(body)), successors: given.GetSuccessors()}, lacks
}

func (s *recoveryStep) noteLeft(t *triage, v verdict) {
	left := &s.left
	for _, p := range v.targets {
		switch {
		case p.why == whyMissing:
			left.Missing = withNames(left.Missing, t.obstacle(p))
		case p.why == whyFull && p.refuses:
			left.Refusing = withNames(left.Refusing, t.obstacle(p))
		case p.why == whyFull:
			left.Full = withNames(left.Full, t.obstacle(p))
		case p.why == whyApart:
			s.again = true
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

// withNames adds names to a sorted set.
func withNames(set []string, names ...string) []string {
	for _, name := range names {
		if at, found := slices.BinarySearch(set, name); !found {
			set = slices.Insert(set, at, name)
		}
	}
	return set
}

// post adds a message to the last post, or to a new one.
func (s *recoveryStep) post(position int, c candidate, v verdict) {
	if !v.stores {
		return
	}
	var durables []string
	var debts, payments []uint64
	alone := false // a queue would charge each message the average of its batch
	for _, to := range v.targets {
		if to.why == "" && to.present != statefile.RetainedName {
			durables, alone = append(durables, to.present), alone || s.virtual && to.weighed
		}
		switch {
		case to.why == "" && c.Rest:
			_, paid := alias.OfDebt(to.former, c.ID)
			payments = append(payments, uint64(paid))
		case to.why != "" && !c.Rest && s.level >= store.LevelDebts:
			owed, _ := alias.OfDebt(to.former, c.ID)
			debts = append(debts, uint64(owed))
		}
	}
	if alone || len(s.posts) == 0 || !s.posts[len(s.posts)-1].takes(c, durables) {
		s.posts = append(s.posts, &recoveredPost{Recovery: &statepb.Recovery{Durables: durables, Series: c.Series, Had: !s.request.GetOfPublisher()}})
	}
	p := s.posts[len(s.posts)-1]
	p.positions, p.verdicts, p.Ids = append(p.positions, position), append(p.verdicts, v), append(p.Ids, uint64(c.ID))
	p.Owed, p.Paid = append(p.Owed, debts...), append(p.Paid, payments...)
	if c.Series != 0 {
		p.Numbers = append(p.Numbers, uint64(c.Number))
	}
	if c.Alias != 0 {
		p.Aliases = append(p.Aliases, uint64(c.Alias))
	}
}

func (p *recoveredPost) takes(c candidate, durables []string) bool {
	return p.Series == c.Series && slices.Equal(p.Durables, durables) && c.Rest == (len(p.Paid) > 0) &&
		(c.Series == 0 || uint64(c.Number) > p.Numbers[len(p.Numbers)-1])
}

// fill gives a transaction its posts, and returns their batches. The error is message.ErrFull if they are too large together.
func (s *recoveryStep) fill(t *statepb.Transact) (batches [][]byte, _ error) {
	size := 0
	for _, p := range s.posts {
		if size > message.MaxBatchSize { // each batch repeats the names of the fields
			return nil, message.ErrFull
		}
		b, err := s.encode(p)
		if err != nil {
			return nil, err
		}
		t.Posts = append(t.Posts, &statepb.Post{Store: s.target.Store.ID, Bytes: uint32(len(b)), Recovery: p.Recovery})
		batches, size = append(batches, b), size+len(b)
	}
	return batches, nil
}

// encode returns the batch of a post. Each message has the rest of its time to live.
func (s *recoveryStep) encode(p *recoveredPost) ([]byte, error) {
	if !slices.ContainsFunc(p.verdicts, func(v verdict) bool { return v.ttl != 0 }) {
		return s.batch.AppendSelection(nil, p.positions)
	}
	var b message.Builder
	b.AllowReserved()
	for i, position := range p.positions {
		m, err := s.batch.Message(position)
		if err != nil {
			return nil, err
		}
		m.TTL = time.Duration(p.verdicts[i].ttl)
		if err := b.Add(&m); err != nil {
			return nil, err
		}
	}
	return b.AppendTo(nil, message.Options{}), nil
}

// guard makes sure that a transaction discards nothing, or returns a target that has no room for it. Below store.LevelOnlyAdds,
// the machine cannot check the room. But only new ids take room, so the transaction demands that the store has given none since the look.
func (s *recoveryStep) guard(t *statepb.Transact) (full string) {
	if s.level >= store.LevelOnlyAdds {
		t.OnlyAdds = !s.request.GetOfPublisher()
		return ""
	}
	sums := map[string]amount{}
	for i, p := range s.posts {
		each := (int(t.Posts[i].Bytes) + len(p.positions) - 1) / len(p.positions)
		for _, v := range p.verdicts {
			for _, to := range v.targets {
				if to.why != "" || !to.bounded {
					continue
				}
				sum := sums[to.present].plus(amount{1, uint64(each)})
				if !to.room.Fits(sum.Messages, sum.Bytes) {
					return inWords(to.present, s.virtual)
				}
				sums[to.present] = sum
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
		for _, name := range s.guarded { // their room is never certain, and the other targets must not wait for them
			s.full[inWords(name, s.virtual)] = true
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
