package messaging

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// maxParts bounds the batches, durables and conditions of a transaction, which are applied
	// in one turn of the group.
	maxParts = 4096
	// maxHead bounds the head of a transaction, which is decoded at once.
	maxHead = 1 << 20
)

// transact proposes a transaction. It shares its session, window and outcomes with batches. If
// this server refuses it, that closes the attempt, as with a batch, unless it may be a repeat.
func (p *publishStream) transact(ctx context.Context, m *perdurepb.PublishFrame) error {
	sequence, attempt, data := m.GetSequence(), m.GetAttempt(), m.GetBatch()
	memory, release := m.Take()
	if p.session == 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "a transaction needs a publisher session, and endpoint %s confirms nothing; open the stream with confirm", p.target.Endpoint.Name)
	}
	decided := sequence <= p.last.Load()
	t, refused := p.transaction(ctx, data)
	if refused == nil && !decided {
		var err error
		if refused, err = p.checkPosts(ctx, t); err != nil {
			return err
		}
	}
	switch {
	case refused == nil:
	case refused.Reason == perdurepb.Reason_REASON_NOT_LEADER:
		// The session has moved with its store, and only the new part can decide.
		if p.unresolved.Load() > 0 || decided {
			return fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "%s", refused.Text)
		}
		return refused
	case t != nil && t.head.Key != nil && (decided || sparesRepeats(refused)):
		if t, memory, release = t.onlyRepeat(), nil, nil; !sparesRepeats(refused) {
			refused = nil
		}
	case decided:
		// It is not possible any more, but it was carried out or refused before. The state machine
		// says which, or that it cannot tell.
		t, refused, memory, release = t.onlyBatches(), nil, nil, nil
	default:
		return p.refuse(ctx, sequence, attempt, refused)
	}
	head := store.AppendTransact(appendDelays(nil, m), p.session, attempt, sequence, t.head)
	if decided {
		t.stored = nil
	}
	return p.submit(ctx, sequence, attempt, refused, t, cluster.Proposal{Command: head, Body: t.body, Memory: memory, Release: release})
}

// transaction is a transaction of a client in the terms of the state machine.
type transaction struct {
	head       *statepb.Transact
	body       []byte // the batches
	into       []*route.Target
	bySubject  []bool // for each batch: its endpoint must have the subject of each message
	stored     func() // if not nil, it runs after the commit, and may block
	standIn    bool   // its key is from declineAlone
	posted     bool   // head has all posts
	optimistic bool   // see virtual.Hosts.IsOptimistic
}

// onlyBatches returns what lets a session recognize a repeat that the leader can no longer translate. t may be nil.
// The result names a load that never was, so the state machine refuses it unless it is a repeat.
func (t *transaction) onlyBatches() *transaction {
	if t == nil || !t.posted {
		return &transaction{head: new(statepb.Transact)}
	}
	return &transaction{head: &statepb.Transact{Posts: t.head.Posts, Load: proto.Uint64(math.MaxUint64)}, body: t.body, into: t.into}
}

// aftermath returns what the outcome of a transaction needs, so that its batches need not stay in memory. t may be nil.
func (t *transaction) aftermath() (stores []string, stored func()) {
	if t == nil {
		return nil, nil
	}
	stores = make([]string, len(t.into))
	for i, into := range t.into {
		stores[i] = into.Store.Name
	}
	return stores, t.stored
}

// transaction translates a transaction, and checks that the client may do all of it.
// With a refusal, it is nil or incomplete.
func (p *publishStream) transaction(ctx context.Context, data []byte) (*transaction, *fault.Fault) {
	if len(data) < 4 || uint64(binary.LittleEndian.Uint32(data)) > uint64(len(data)-4) {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the transaction is cut off")
	}
	n := 4 + int(binary.LittleEndian.Uint32(data))
	if n-4 > maxHead {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the conditions, deleted keys and acknowledgements of the transaction take %d bytes, but at most %d are allowed; split it", n-4, maxHead)
	}
	var m perdurepb.Transaction
	if _, f := guard.CheckShape(data[4:n], &m); f != nil {
		return nil, f
	}
	if err := proto.Unmarshal(data[4:n], &m); err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the head of the transaction does not decode: %v", err)
	}
	if parts := len(m.GetPosts()) + len(m.GetAcked()) + len(m.GetConditions()) + len(m.GetFences()) + keysOf(&m); parts > maxParts || parts == 0 {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the transaction has %d batches, durables, conditions and deleted keys; it must have 1 to %d", parts, maxParts)
	}
	t := &transaction{head: &statepb.Transact{MustBeWanted: p.wanted, UseReserve: m.GetUseReserve(), PassLimits: movesLetters(ctx, &m)}, body: data[n:]}
	for _, part := range []func(context.Context, *perdurepb.Transaction, *transaction) error{p.posts, p.publishKey, p.acked, p.conditions, p.keys, p.virtual} {
		if err := part(ctx, &m, t); err != nil {
			return t, fault.Of(err)
		}
	}
	return t, nil
}

// virtual refuses what would damage a virtual host.
func (p *publishStream) virtual(ctx context.Context, m *perdurepb.Transaction, t *transaction) (err error) {
	t.stored, err = p.messaging.Virtual.Transaction(ctx, m, t.body)
	return err
}

// denied records why the client may not use an endpoint in a transaction, and returns that error. The
// client gets it in an outcome, which the guard does not see.
func (p *publishStream) denied(ctx context.Context, endpoint string, why error) error {
	p.messaging.Guard.RecordAction(guard.CallerOf(ctx), "Transact", "endpoint "+endpoint, why)
	return why
}

// endpointTarget resolves an endpoint of a transaction, which must lead to the cluster of this stream. It must
// also reach the durable, unless that is empty.
func (p *publishStream) endpointTarget(ctx context.Context, endpoint, durable string, may realm.Permission) (*route.Target, error) {
	if err := guard.MayOn(ctx, may, endpoint, durable); err != nil {
		return nil, p.denied(ctx, endpoint, err)
	}
	return p.neighbour(ctx, endpoint)
}

// neighbour is endpointTarget without the check of a permission.
func (p *publishStream) neighbour(ctx context.Context, endpoint string) (*route.Target, error) {
	t, err := p.messaging.Finder.ResolveFor(guard.CallerOf(ctx), endpoint)
	if err != nil {
		return nil, err
	}
	if own, err := p.messaging.Finder.Resolve(p.target.Endpoint.Name); err == nil && own.Cluster.ID != p.target.Cluster.ID {
		return nil, fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "endpoint %s leads to cluster %s now; connect again", own.Endpoint.Name, own.Cluster.Name)
	}
	if t.Cluster.ID != p.target.Cluster.ID {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "a transaction is for stores of one cluster and storage class: endpoint %s leads to cluster %s, and endpoint %s to cluster %s",
			p.target.Endpoint.Name, p.target.Cluster.Name, endpoint, t.Cluster.Name)
	}
	t.Service = p.target.Service
	if f := t.Arriving(ctx); f != nil {
		return nil, f
	}
	return t, nil
}

func (p *publishStream) posts(ctx context.Context, m *perdurepb.Transaction, t *transaction) error {
	left := uint64(len(t.body))
	for i, post := range m.GetPosts() {
		into, err := p.endpointTarget(ctx, post.GetEndpoint(), "", realm.MayPublish)
		if err != nil {
			return err
		}
		if uint64(post.GetBytes()) > left {
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "batch %d of the transaction is cut off", i+1)
		}
		left -= uint64(post.GetBytes())
		t.into, t.bySubject = append(t.into, into), append(t.bySubject, post.GetBySubject())
		t.head.Posts = append(t.head.Posts, &statepb.Post{Store: into.Store.ID, Bytes: post.GetBytes()})
	}
	if left > 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%d bytes follow the last batch of the transaction", left)
	}
	t.posted = true
	return nil
}

// acked translates the acknowledgements. An id names the same message only within a lineage. It
// is compared in a turn of the group, and the state machine refuses the transaction if a saved
// state was loaded since.
func (p *publishStream) acked(ctx context.Context, m *perdurepb.Transaction, t *transaction) error {
	if len(m.GetAcked()) == 0 {
		return nil
	}
	from := make([]*route.Target, len(m.GetAcked()))
	ranges := 0
	for i, a := range m.GetAcked() {
		var err error
		if from[i], err = p.endpointTarget(ctx, a.GetEndpoint(), a.GetDurable(), realm.MaySubscribe); err != nil {
			return err
		}
		if err := p.messaging.Virtual.Acked(ctx, a); err != nil {
			return err
		}
		if ranges += len(a.GetRanges()) / 2; ranges > streaming.MaxSettled || len(a.GetRanges())%2 != 0 || len(a.GetRanges()) == 0 {
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "a transaction acknowledges %d ranges of messages; it may have 1 to %d, each with a first and a last id", ranges, streaming.MaxSettled)
		}
		for r := range slices.Chunk(a.GetRanges(), 2) {
			if r[0] > r[1] || r[0] == 0 {
				return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "invalid acknowledgement: ids %d to %d", r[0], r[1])
			}
		}
		t.head.Settles = append(t.head.Settles, &statepb.SettleIn{Durable: a.GetDurableId(), Ranges: a.GetRanges(), Strict: true})
	}
	var foreign error
	var beyond *route.Target // whose endpoint does not reach the durable
	err := p.target.Do(ctx, func(svc *service.Core) {
		t.head.Load = proto.Uint64(svc.LastLoad())
		for i, a := range m.GetAcked() {
			d, ok := svc.Durable(a.GetDurableId())
			same := ok && from[i].Lineage(svc, d.ID()) == a.GetLineage()
			if !same && a.GetDurable() != "" { // its store may have moved, and then it has another id
				d, ok = svc.DurableByName(from[i].Store.ID, a.GetDurable())
				same = ok && (d.Leasing() && svc.LeaseLineage(from[i].Place(), d) == a.GetLastingLineage() || svc.LastingLineage(from[i].Place(), d) == a.GetLastingLineage())
				same = same || ok && from[i].StoreLineage(svc) == a.GetLastingLineage() // the client has browsed the messages
			}
			switch {
			case !ok || d.Store() != from[i].Store.ID:
				foreign = deliveryGone("the durable of a message that the transaction acknowledges is not in store %s any more", from[i].Store.Name)
			case !from[i].Endpoint.Reaches(d.Name()):
				beyond = from[i]
			case d.Internal() || d.Kind().Keyed():
				foreign = fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the transaction acknowledges messages of a durable of store %s whose messages nobody acknowledges", from[i].Store.Name)
			case !same:
				foreign = deliveryGone("durable %s was rewound or moved, or a saved state was loaded, "+
					"since it delivered the messages that the transaction acknowledges; it delivers the pending ones again", d.Name())
			default:
				t.head.Settles[i].Durable, t.head.Settles[i].Rewinds = d.ID(), proto.Uint64(d.Rewinds())
			}
		}
	})
	if err != nil {
		return err
	}
	if beyond != nil {
		return p.denied(ctx, beyond.Endpoint.Name, unreached(beyond))
	}
	return foreign
}

func deliveryGone(format string, args ...any) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_CONFLICT, format, args...).Because(cause.DeliveryGone)
}

func (p *publishStream) conditions(ctx context.Context, m *perdurepb.Transaction, t *transaction) error {
	if len(m.GetFences()) > 0 { // the outcome tells whether a lock is held
		own := p.target.Endpoint.Name
		if err := guard.MayCoordinate(ctx, own); err != nil {
			return p.denied(ctx, own, err)
		}
	}
	for _, f := range m.GetFences() {
		t.head.Fences = append(t.head.Fences, &statepb.Fence{Lock: f.GetLock(), Name: f.GetName(), Token: f.GetToken()})
	}
	for _, c := range m.GetConditions() {
		if c.GetDurable() != "" {
			continue // see keys
		}
		of, err := p.endpointTarget(ctx, c.GetEndpoint(), "", realm.MayPublish)
		if err != nil {
			return err
		}
		t.head.Conditions = append(t.head.Conditions, &statepb.Condition{Store: of.Store.ID, LastId: c.GetLastId()})
	}
	return nil
}

// checkPosts does for the batches of a transaction what check does for others.
func (p *publishStream) checkPosts(ctx context.Context, t *transaction) (refused *fault.Fault, err error) {
	at, inflated := t.body, false
	batches := make([][]byte, len(t.into))
	for i, post := range t.head.Posts {
		batches[i], at = at[:post.Bytes], at[post.Bytes:]
		inflated = inflated || inflates(batches[i])
	}
	kind := t.kind(batches)
	var noMemory *fault.Fault // each other refusal comes first, because this one uses up the sequence
	check := func() {
		for i, b := range batches {
			f := cmp.Or(validatePost(t.into[i], i, b, t.bySubject[i]), t.into[i].Admit(kind))
			if f != nil && f.Cause != cause.Memory {
				refused = f
				return
			}
			noMemory = cmp.Or(noMemory, f)
		}
	}
	if !inflated {
		check()
	} else {
		err = p.liveness.Hold(func() error { return p.messaging.inflating.do(ctx, check) })
	}
	if refused != nil || err != nil {
		return refused, err
	}
	if noMemory != nil {
		p.declineAlone(t)
		return noMemory, nil
	}
	return p.checkMatching(ctx, batches, t.into...)
}

// validatePost returns what is wrong with a batch of a transaction, or nil.
func validatePost(t *route.Target, i int, batch []byte, bySubject bool) *fault.Fault {
	b, err := message.ParseBatch(batch)
	if err != nil {
		return batchFault(uint64(i+1), err, perdurepb.Reason_REASON_BATCH_TOO_LARGE)
	}
	if err := b.Validate(int(t.Store.MaxMessageSize)); err != nil {
		return batchFault(uint64(i+1), fmt.Errorf("endpoint %s: %w", t.Endpoint.Name, err), perdurepb.Reason_REASON_MESSAGE_TOO_LARGE)
	}
	if bySubject {
		return checkSubjects(b, t.Endpoint.Name, t.Endpoint.Subjects)
	}
	return nil
}

// postsOf returns the first ids of the batches of a transaction.
func postsOf(p store.Posts) []uint64 {
	ids := make([]uint64, 0, len(p)/8)
	for _, id := range p.IDs() {
		ids = append(ids, uint64(id))
	}
	return ids
}
