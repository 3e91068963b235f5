package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// maxPerTransaction bounds the messages or deletions of one transaction, so that its turns are short.
const maxPerTransaction = 1024

// recoverCall is a call of RecoverMessages.
type recoverCall struct {
	view          *catalog.View
	leader        *route.Target
	batch         message.Batch
	request       *perdurepb.RecoverMessagesRequest
	response      *perdurepb.RecoverMessagesResponse
	linkPositions map[string]store.Positions // by outlet, for the messages of a publisher
	ends          pathEnds                   // behind the links of the store, and of its dead-letter stores
	virtual       bool                       // the store has the messages of a virtual host

	perTransaction int               // messages of the next transaction
	refused        map[string]string // see refusals.labels
	stored         map[int]bool      // positions
}

// RecoverMessages implements perdurepb.AdminServer.
func (r *Recoverer) RecoverMessages(ctx context.Context, m *perdurepb.RecoverMessagesRequest) (*perdurepb.RecoverMessagesResponse, error) {
	t, err := r.Finder.StoreTarget(ctx, "", m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	call := &recoverCall{view: r.Realm.View(), leader: t, request: m, response: &perdurepb.RecoverMessagesResponse{}, perTransaction: maxPerTransaction}
	call.refused, call.stored = map[string]string{}, map[int]bool{}
	for _, label := range m.GetFull() {
		call.refused[label] = ""
	}
	if err := call.validate(); err != nil {
		return nil, err
	}
	var topology bool
	call.virtual, topology = virtualStore(call.view, t.Store.Name)
	if topology && !m.GetOfPublisher() {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
			"store %s has the queues and bindings of a virtual host, which cannot be recovered one by one; declare them again", t.Store.Name)
	}
	if f := cmp.Or(t.Admit(route.Publish), t.Held()); f != nil {
		return nil, f
	}
	if slices.ContainsFunc(m.GetMessages(), func(l *perdurepb.Lost) bool { return l.GetBorn() != 0 }) {
		_, err = t.Propose(ctx, noopCommand())
	}
	if err == nil && m.GetOfPublisher() && len(t.Store.Outgoing) > 0 {
		call.linkPositions = r.linkPositions(ctx, call.view, t.Store.Name)
	}
	if err == nil && !m.GetOfPublisher() {
		var q pathEndsRequest
		q, err = call.pathEndsRequest(ctx)
		call.ends = r.askPathEnds(ctx, call.view, q)
		if len(m.GetMessages()) > 0 {
			q.Keys = call.ends.keysOf(call.batch)
		}
		if len(q.Keys) > 0 {
			call.ends = r.askPathEnds(ctx, call.view, q)
		}
	}
	for next := 0; err == nil && next < len(m.GetMessages()); {
		next, err = call.storeNext(ctx, next)
	}
	for some := range slices.Chunk(m.GetDeletions(), maxPerTransaction) {
		if err == nil {
			err = call.deleteKeys(ctx, some)
		}
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	call.response.Stored = uint64(len(call.stored))
	if a := call.response; a.NoRoom > 0 && !m.GetCountFull() {
		return nil, fault.Newf(perdurepb.Reason_REASON_STORE_FULL, "store %s has recovered what fits; %d lost messages wait: %.1000s",
			t.Store.Name, a.NoRoom, strings.Join(a.Causes, "; "))
	}
	return call.response, nil
}

// validate checks the request, and opens its batch.
func (r *recoverCall) validate() (err error) {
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
func (r *recoverCall) onStore(ctx context.Context, f func(*service.Core, store.Store)) error {
	t, found := r.leader, false
	err := t.Do(ctx, func(svc *service.Core) {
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

// pathEndsRequest asks about the stores to which links may take the messages, also as dead letters.
func (r *recoverCall) pathEndsRequest(ctx context.Context) (q pathEndsRequest, err error) {
	var starts []string
	for _, l := range r.request.GetMessages() {
		if !slices.ContainsFunc(targetsOf(l), statefile.IsOutlet) {
			continue
		}
		starts = addSorted(starts, r.leader.Store.Name)
		if l.GetSeries() != 0 && !slices.Contains(q.Series, l.GetSeries()) {
			q.Series = append(q.Series, l.GetSeries())
		}
	}
	err = r.onStore(ctx, func(svc *service.Core, st store.Store) {
		svc.Durables(st.ID(), func(d store.Durable) bool {
			if letters, ok := svc.Store(d.Rules().GetDeadLetter()); ok && deadLettersOnExpiry(d) {
				starts = addSorted(starts, letters.Name())
			}
			return true
		})
	})
	for _, name := range starts {
		q.Paths = append(q.Paths, pathsFrom(r.view, name)...)
	}
	return q, err
}

// storeNext tries one transaction with the messages from a position on, and returns the position at which to continue.
func (r *recoverCall) storeNext(ctx context.Context, from int) (next int, err error) {
	tx := &transaction{recoverCall: r, from: from, to: min(from+r.perTransaction, r.batch.Count())}
	buffers, err := r.ensureBuffers(ctx, tx.from, tx.to)
	if err != nil {
		return from, err
	}
	if err := r.onStore(ctx, tx.filterMessages); err != nil {
		return from, err
	}
	command := &statepb.Transact{Settles: buffers, Removes: tx.removes, OnlyAdds: !r.request.GetOfPublisher()}
	batches, err := tx.encodeBatches(command)
	if errors.Is(err, message.ErrFull) && tx.halve() {
		return from, nil
	}
	if err != nil {
		return from, err
	}
	if len(batches)+len(command.Removes) > 0 {
		result, err := submit.One[store.Result](ctx, r.leader.Service.Group, store.AppendTransact(nil, 0, 0, 1, command, batches...))
		if err != nil {
			return from, err
		}
		if result.Code != store.OK {
			return from, tx.handleRefusal(ctx, result)
		}
		tx.countStored(result.Posts.IDs())
		r.response.Deleted += uint64(result.Removed)
	}
	if tx.again {
		return from, nil
	}
	tx.countLeftOut()
	r.perTransaction = min(2*r.perTransaction, maxPerTransaction)
	return tx.to, nil
}

// deleteKeys deletes the keys that have not changed since their lost deletions.
func (r *recoverCall) deleteKeys(ctx context.Context, deletions []*perdurepb.Lost) error {
	t := &statepb.Transact{}
	err := r.onStore(ctx, func(svc *service.Core, _ store.Store) {
		for _, l := range deletions {
			for _, name := range l.GetDurables() {
				if d, ok := svc.DurableByName(r.leader.Store.ID, name); ok && d.Kind().Keyed() {
					t.Removes = append(t.Removes, &statepb.RemoveKeys{Durable: d.ID(), Keys: []string{l.GetDeletedKey()}, Lost: l.GetId()})
				}
			}
		}
	})
	if err != nil || len(t.Removes) == 0 {
		return err
	}
	result, err := r.leader.Propose(ctx, store.AppendTransact(nil, 0, 0, 1, t))
	r.response.Deleted += uint64(result.Removed)
	return err
}
