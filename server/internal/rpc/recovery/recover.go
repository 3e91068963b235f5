package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// recoverAtOnce bounds the messages or deletions of one transaction, so that its turns are short.
	recoverAtOnce = 1024
	// mostOvertaken is how often in a row publishers may come between a look and its transaction, below store.LevelOnlyAdds.
	mostOvertaken = 64
	// A call waits so long in all, with such pauses, for messages on their way. They may count twice, or go elsewhere.
	arrivalPatience, arrivalPause = 3 * time.Second, 100 * time.Millisecond
)

// recovery is a call of RecoverMessages.
type recovery struct {
	poll    *roomPoll
	view    *catalog.View
	target  *route.Target
	batch   message.Batch
	request *perdurepb.RecoverMessagesRequest
	answer  *perdurepb.RecoverMessagesResponse
	crossed map[string]store.Positions // by outlet, for the messages of a publisher
	virtual bool                       // the store has the messages of a virtual host

	atOnce    int             // messages of the next transaction
	overtaken int             // transactions in a row
	waited    time.Duration   // see arrivalPatience
	full      map[string]bool // targets in words
	stored    map[int]bool    // positions
}

// RecoverMessages implements perdurepb.AdminServer.
func (s *Recoverer) RecoverMessages(ctx context.Context, m *perdurepb.RecoverMessagesRequest) (*perdurepb.RecoverMessagesResponse, error) {
	t, err := s.Finder.StoreTarget(ctx, "", m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	r := &recovery{view: s.Realm.View(), target: t, request: m, answer: &perdurepb.RecoverMessagesResponse{}, atOnce: recoverAtOnce}
	r.poll, r.full, r.stored = s.newRoomPoll(r.view), map[string]bool{}, map[int]bool{}
	for _, target := range m.GetFull() {
		r.full[target] = true
	}
	if err := r.check(); err != nil {
		return nil, err
	}
	var topology bool
	if r.virtual, topology = virtualStore(r.view, t.Store.Name); topology && !m.GetOfPublisher() {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
			"store %s has the queues and bindings of a virtual host, which cannot be recovered one by one; declare them again", t.Store.Name)
	}
	if f := cmp.Or(t.Refuses(), t.Held()); f != nil {
		return nil, f
	}
	err = t.ReachLevel(ctx, store.LevelRecover, "the recovery of lost messages")
	if err == nil && slices.ContainsFunc(m.GetMessages(), func(l *perdurepb.Lost) bool { return l.GetBorn() != 0 }) {
		_, err = t.Propose(ctx, tick())
	}
	if err == nil && m.GetOfPublisher() && len(t.Store.Outgoing) > 0 {
		r.crossed = s.crossedFrom(ctx, r.view, t.Store.Name)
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
	r.answer.Stored = uint64(len(r.stored))
	if a := r.answer; a.NoRoom > 0 && !m.GetCountFull() {
		return nil, fault.Newf(perdurepb.Reason_REASON_STORE_FULL, "store %s has recovered what fits; %d lost messages wait for room in %.1000s",
			t.Store.Name, a.NoRoom, strings.Join(slices.Concat(a.Full, a.Refusing), ", "))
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
		last = l.GetId()
		if !store.Recoverable(last) || !store.Recoverable(cmp.Or(l.GetFormer(), last)) || l.GetSeries() != 0 && !store.Recoverable(l.GetNumber()) {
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

// store tries one transaction with the messages from a position on, and returns the position at which to continue.
func (r *recovery) store(ctx context.Context, from int) (next int, err error) {
	s := &recoveryStep{recovery: r, from: from, to: min(from+r.atOnce, r.batch.Count())}
	began := time.Now()
	s.lookOnward(ctx)
	trays, err := r.ensureTrays(ctx, s.from, s.to)
	if err != nil {
		return from, err
	}
	if err := r.onStore(ctx, s.sort); err != nil {
		return from, err
	}
	if s.unsettled && r.waited < arrivalPatience {
		if !process.Pause(ctx, arrivalPause) {
			return from, context.Cause(ctx)
		}
		r.waited += time.Since(began)
		return from, nil
	}
	t := &statepb.Transact{Settles: trays, Removes: s.removes}
	batches, err := s.fill(t)
	if errors.Is(err, message.ErrFull) && s.halve() {
		return from, nil
	}
	if errors.Is(err, message.ErrFull) && len(s.posts) > 1 { // the copies of one message do not fit into one transaction
		s.full[lettersInWords(s.posts[1].verdicts[0].targets[0].present, r.virtual)] = true
		return from, nil
	}
	if err != nil {
		return from, err
	}
	if full := s.guard(t); full != "" {
		s.noRoomIn(full)
		return from, nil
	}
	if len(batches)+len(t.Removes) > 0 {
		result, err := submit.One[store.Result](ctx, r.target.Service.Group, store.AppendTransact(nil, 0, 0, 1, t, batches...))
		if err != nil {
			return from, err
		}
		if result.Code != store.OK {
			return from, s.refused(ctx, result)
		}
		s.countStored(result.Posts.IDs())
		r.answer.Deleted += uint64(result.Removed)
		if err := s.awaitLetters(ctx, result.Posts.IDs()); err != nil {
			return from, err
		}
	}
	if s.again {
		return from, nil
	}
	s.countLeft()
	r.overtaken, r.atOnce = 0, min(2*r.atOnce, recoverAtOnce)
	return s.to, nil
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
