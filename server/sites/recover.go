package sites

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/submit"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// recoverAtOnce bounds the messages or deletions of one transaction, so that its turns are short.
const recoverAtOnce = 1024

// recovery is a call of RecoverMessages.
type recovery struct {
	target  *route.Target
	batch   message.Batch
	request *perdurepb.RecoverMessagesRequest
	answer  *perdurepb.RecoverMessagesResponse
	missing map[string]bool
	atOnce  int                        // messages of a transaction
	crossed map[string]store.Positions // by outlet, for the messages of a publisher
	virtual bool                       // the store has the messages of a virtual host
}

// recoveredPost has messages that go to the same durables, and have one series.
type recoveredPost struct {
	*statepb.Recovery
	positions []int
}

// RecoverMessages implements perdurepb.AdminServer.
func (s *Sites) RecoverMessages(ctx context.Context, m *perdurepb.RecoverMessagesRequest) (*perdurepb.RecoverMessagesResponse, error) {
	t, err := s.Finder.StoreTarget(ctx, "", m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	r := &recovery{target: t, request: m, answer: &perdurepb.RecoverMessagesResponse{}, missing: map[string]bool{}, atOnce: recoverAtOnce}
	if err := r.check(); err != nil {
		return nil, err
	}
	var topology bool
	if r.virtual, topology = virtualStore(s.Realm.View(), t.Store.Name); topology && !m.GetOfPublisher() {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
			"store %s has the queues and bindings of a virtual host, which cannot be recovered one by one; declare them again", t.Store.Name)
	}
	if f := cmp.Or(t.Refuses(), t.Held()); f != nil {
		return nil, f
	}
	err = t.ReachLevel(ctx, store.LevelRecover, "the recovery of lost messages")
	if err == nil && m.GetOfPublisher() && len(t.Store.Outgoing) > 0 {
		r.crossed = s.crossedFrom(ctx, s.Realm.View(), t.Store.Name)
	}
	for next := 0; err == nil && next < len(m.GetMessages()); {
		next, err = r.store(ctx, next)
	}
	for some := range slices.Chunk(m.GetDeletions(), recoverAtOnce) {
		if err == nil {
			err = r.delete(ctx, some)
		}
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	r.answer.Missing = slices.Sorted(maps.Keys(r.missing))
	for i := 0; r.virtual && i < len(r.answer.Missing); i++ {
		r.answer.Missing[i] = asQueue(r.answer.Missing[i])
	}
	return r.answer, nil
}

// check validates the request, and opens its batch.
func (r *recovery) check() (err error) {
	invalid := func(format string, args ...any) error {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, format, args...)
	}
	m, last := r.request, uint64(0)
	for _, l := range m.GetMessages() {
		if l.GetId() <= last {
			return invalid("the ids of lost messages must ascend, and %v follows %v", message.ID(l.GetId()), message.ID(last))
		}
		if last = l.GetId(); !store.Recoverable(last) || l.GetSeries() != 0 && !store.Recoverable(l.GetNumber()) {
			return invalid("lost message %v has an id or an origin that no store gives", message.ID(last))
		}
	}
	if slices.ContainsFunc(m.GetDeletions(), func(l *perdurepb.Lost) bool { return l.GetId() == 0 || l.GetDeletedKey() == "" }) {
		return invalid("a lost deletion needs its id and its key")
	}
	if len(m.GetMessages()) == 0 {
		return nil
	}
	if r.batch, err = message.ParseBatch(m.GetBatch()); err == nil {
		err = r.batch.ValidateStored()
	}
	if err != nil {
		return invalid("the batch of lost messages is invalid: %v", err)
	}
	if r.batch.Count() != len(m.GetMessages()) {
		return invalid("the batch has %d messages, and the request describes %d", r.batch.Count(), len(m.GetMessages()))
	}
	return nil
}

// onStore calls f in a turn of the group.
func (r *recovery) onStore(ctx context.Context, f func(*service.Service, store.Store)) error {
	t, found := r.target, false
	err := t.Do(ctx, func(svc *service.Service) {
		var st store.Store
		if st, found = svc.Store(t.Store.ID); found {
			f(svc, st)
		}
	})
	if err == nil && !found {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "store %s was deleted", t.Store.Name)
	}
	return err
}

// store stores messages from a position on in one transaction, and returns the position at which to continue.
func (r *recovery) store(ctx context.Context, from int) (next int, err error) {
	var posts []*recoveredPost
	var unwanted []int // positions
	next = min(from+r.atOnce, r.batch.Count())
	trays, err := r.ensureTrays(ctx, from, next)
	if err != nil {
		return from, err
	}
	if err := r.onStore(ctx, func(svc *service.Service, st store.Store) { posts, unwanted = r.sort(svc, st, from, next) }); err != nil {
		return from, err
	}
	t, batches, size := &statepb.Transact{Settles: trays}, [][]byte(nil), 0
	for _, p := range posts {
		if size > message.MaxBatchSize { // each batch repeats the names of the fields
			next = p.positions[0]
			break
		}
		b, err := message.AppendSelection(nil, r.request.GetBatch(), p.positions)
		if err != nil {
			return from, err
		}
		t.Posts = append(t.Posts, &statepb.Post{Store: r.target.Store.ID, Bytes: uint32(len(b)), Recovery: p.Recovery})
		batches, size = append(batches, b), size+len(b)
	}
	if len(batches) > 0 {
		result, err := submit.One[store.Result](ctx, r.target.Service.Group, store.AppendTransact(nil, 0, 0, 1, t, batches...))
		switch {
		case err != nil || result.Code == store.Conflict: // a link or another call has brought one of them meanwhile
			return from, err
		case result.Code == store.StoreFull && next-from > 1: // so many may never fit
			r.atOnce = (next - from) / 2
			return from, nil
		case result.Code != store.OK:
			return from, fault.OfResult(result)
		}
		for i, first := range result.Posts.IDs() {
			a, n := r.answer, uint64(len(posts[i].positions))
			a.Stored, a.FirstId, a.LastId = a.Stored+n, cmp.Or(a.FirstId, uint64(first)), uint64(first)+n-1
		}
	}
	n, _ := slices.BinarySearch(unwanted, next)
	r.answer.Unwanted += uint64(n)
	return next, nil
}

// sort groups the messages between two positions that the store lacks. unwanted has those for a durable or a link
// that it does not have. They wait as a whole, because the store recovers each message only once.
func (r *recovery) sort(svc *service.Service, st store.Store, from, to int) (posts []*recoveredPost, unwanted []int) {
	queues := sync.OnceValue(func() map[string]string { return durablesOfQueues(svc, st) })
	var p *recoveredPost
	for i := from; i < to; i++ {
		given := r.request.GetMessages()[i]
		l := store.LostMessage{ID: message.ID(given.GetId()), Series: given.GetSeries(), Number: message.ID(given.GetNumber())}
		l.Alias, l.Durables = message.ID(given.GetAlias()), slices.Clone(given.GetDurables())
		if r.virtual {
			for at, name := range l.Durables {
				if _, exists := svc.DurableByName(st.ID(), name); !exists {
					l.Durables[at] = cmp.Or(queues()[queueOf(name)], name)
				}
			}
		}
		for _, name := range given.GetLinks() {
			l.Durables = append(l.Durables, statefile.OutletPrefix+name)
		}
		if r.request.GetOfPublisher() {
			if l.ID != l.Alias && !st.Lost(l.ID) { // the id may name another message, now or later
				unwanted, r.missing["a fork that has cut off their ids"] = append(unwanted, i), true
				continue
			}
			if l.Durables = st.Receivers(l.ID, r.crossed); len(st.Missing(l.Durables)) > 0 {
				continue // nothing would keep it
			}
			if l.ID != l.Alias {
				l.Series, l.Number = st.VagueSeries(l.ID, r.crossed), l.ID
			}
		}
		l.Keys = st.KeysOf(r.batch, i, l.Durables)
		durables, lacks := st.Lacks(l)
		if !lacks {
			continue
		}
		if !noteMissing(r.missing, st, durables) {
			unwanted = append(unwanted, i)
			continue
		}
		if p == nil || p.Series != l.Series || !slices.Equal(p.Durables, durables) || l.Series != 0 && uint64(l.Number) <= p.Numbers[len(p.Numbers)-1] {
			p = &recoveredPost{Recovery: &statepb.Recovery{Durables: durables, Series: l.Series, Had: !r.request.GetOfPublisher()}}
			posts = append(posts, p)
		}
		if p.positions, p.Ids = append(p.positions, i), append(p.Ids, uint64(l.ID)); l.Series != 0 {
			p.Numbers = append(p.Numbers, uint64(l.Number))
		}
		if l.Alias != 0 {
			p.Aliases = append(p.Aliases, uint64(l.Alias))
		}
	}
	return posts, unwanted
}

// delete deletes the keys that have not changed since their lost deletions.
func (r *recovery) delete(ctx context.Context, deletions []*perdurepb.Lost) error {
	t := &statepb.Transact{}
	err := r.onStore(ctx, func(svc *service.Service, _ store.Store) {
		for _, l := range deletions {
			for _, name := range l.GetDurables() {
				if d, ok := svc.DurableByName(r.target.Store.ID, name); ok && d.Kind().Keyed() {
					t.Removes = append(t.Removes, &statepb.RemoveKeys{Durable: d.ID(), Keys: []string{l.GetDeletedKey()}, Lost: l.GetId()})
				}
			}
		}
	})
	if err != nil || len(t.Removes) == 0 {
		return err
	}
	result, err := r.target.Propose(ctx, store.AppendTransact(nil, 0, 0, 1, t))
	r.answer.Deleted += uint64(result.Removed)
	return err
}
