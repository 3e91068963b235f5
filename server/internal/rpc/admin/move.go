package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// One transaction takes messages out of a queue, and gives their copies to another one. So each message is in one of the two at all times.
// The client makes the copies, because a server does not decode AMQP. The leader leaves out what consumers hold (see service.Move), and
// what the target has no room for: a queue with 8 of 10 messages takes the first 2 of 5.

const (
	// maxMoved bounds the messages of one call. Each may need a batch, and one turn applies all.
	maxMoved = 2048
	// movedBatch is about the size of a new batch. The leader reads a whole batch to deliver one message.
	movedBatch = 64 << 10
	// movePause is the time between two looks while the holders are unknown, or while another move is under way.
	movePause = 20 * time.Millisecond
)

// queueMove is one call of MoveMessages.
type queueMove struct {
	request  *perdurepb.MoveMessagesRequest
	target   *route.Target
	topology uint64        // the store
	copies   message.Batch // check sets it

	// begin sets these.
	service.Move
	head    *statepb.Transact // without posts and ranges
	to      uint64
	room    store.Room
	weighed bool // the target limits its bytes, and would charge each message the average of its batch
	bodies  bool // that limit counts only bodies
}

// MoveMessages implements perdurepb.AdminServer.
func (adm *Admin) MoveMessages(ctx context.Context, m *perdurepb.MoveMessagesRequest) (*perdurepb.MoveMessagesResponse, error) {
	t, err := adm.Finder.StoreTarget(ctx, "", m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	topology, apart := adm.topologyBeside(t)
	q := &queueMove{request: m, target: t, topology: topology}
	if f := cmp.Or(apart, q.check(), t.Held(), t.Admit(route.Move)); f != nil {
		return nil, f
	}
	ctx, cancel := context.WithTimeout(ctx, submit.Timeout)
	defer cancel()
	if err := q.await(ctx); err != nil {
		return nil, t.Fault(err)
	}
	r, err := q.commit(ctx)
	if err != nil {
		return nil, t.Fault(err)
	}
	return r, nil
}

// topologyBeside returns the store with the topology of the virtual host whose messages t has.
func (adm *Admin) topologyBeside(t *route.Target) (uint64, *fault.Fault) {
	v := adm.Realm.View()
	for _, h := range v.Realm.VirtualHosts {
		messages, topology, _ := h.Stores()
		if messages != t.Store.Name {
			continue
		}
		if c, s := v.StoreNamed(topology); c != nil && c.ID == t.Cluster.ID {
			return s.ID, nil
		}
		return 0, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "the stores of virtual host %s are moving; try again", h.Name)
	}
	return 0, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "store %s has no queues; perdure amqp move works on those of a virtual host", t.Store.Name)
}

// check returns what is wrong with the request.
func (q *queueMove) check() *fault.Fault {
	const invalid = perdurepb.Reason_REASON_INVALID_ARGUMENT
	m, ids := q.request, q.request.GetIds()
	switch {
	case len(ids) == 0 || len(ids) > maxMoved || !slices.IsSorted(ids) || len(slices.Compact(slices.Clone(ids))) < len(ids):
		return fault.Newf(invalid, "the request must name 1 to %d messages in ascending order, as perdure amqp move does", maxMoved)
	case m.GetDurable() == m.GetTo() || len(m.GetKey()) != store.DigestLen || len(m.GetEntry()) > message.MaxNameLen:
		return fault.Newf(invalid, "the request needs two different durables, a key of %d bytes, and the name of an entry", store.DigestLen)
	}
	b, err := message.ParseBatch(m.GetBatch())
	switch {
	case err != nil:
		return fault.Newf(invalid, "the copies cannot be read: %v", err)
	case b.Count() != len(ids) || b.Header().HeadRawLen+b.Header().BodyRawLen > len(m.GetBatch()):
		return fault.Newf(invalid, "the request needs a copy of each of its %d messages, without compression", len(ids))
	}
	if err := b.Validate(message.HardMaxMessageSize); err != nil { // the store has accepted the originals, perhaps under a higher limit
		return fault.Newf(invalid, "a copy is not valid: %v", err)
	}
	q.copies = b
	return nil
}

// await waits until the move has begun.
func (q *queueMove) await(ctx context.Context) error {
	for {
		var refused error
		// The caller must learn whether the durables have halted, also if its client has gone.
		err := q.target.Service.Group.Do(context.WithoutCancel(ctx), func(now cluster.Now) { refused = q.begin(q.target.Service.Core, now) })
		if err != nil || !errors.Is(refused, service.ErrHoldersUnknown) && !errors.Is(refused, service.ErrHalted) {
			return cmp.Or(err, refused)
		}
		if !process.Pause(ctx, movePause) {
			return fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the move waits for the consumers of an earlier leader, or for another move; try again")
		}
	}
}

// begin looks at both durables in a turn of the group.
func (q *queueMove) begin(svc *service.Core, now cluster.Now) (err error) {
	m, t := q.request, q.target
	entries, ok := svc.DurableByName(q.topology, realm.TopologyDurable)
	if !ok {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have the topology of store %s yet; try again", t.Cluster.Name, t.Store.Name)
	}
	var both [2]store.Durable
	for i, name := range []string{m.GetDurable(), m.GetTo()} {
		both[i], ok = svc.DurableByName(t.Store.ID, name)
		if !ok || both[i].Internal() {
			return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %.300q", t.Store.Name, name)
		}
	}
	if t.StoreLineage(svc) != m.GetLineage() {
		return fault.Newf(perdurepb.Reason_REASON_EPOCH_CHANGED, "the ids may name other messages now: a saved state was loaded into store %s; browse again",
			t.Store.Name)
	}
	from, to := both[0], both[1]
	q.to, q.room, q.weighed = to.ID(), to.Room(), to.Rules().GetByteLimit() > 0
	q.bodies = svc.CountsBodies(to)
	q.head = &statepb.Transact{
		Settles:    []*statepb.SettleIn{{Durable: from.ID(), Strict: true, Rewinds: new(from.Rewinds())}},
		Conditions: []*statepb.Condition{{Store: q.topology, Durable: entries.ID(), Key: m.GetEntry(), Revision: m.GetRevision()}},
		Key:        &statepb.PublishKey{Store: t.Store.ID, Digest: m.GetKey()},
		Load:       new(svc.LastLoad()),
		UseReserve: true, // a full virtual host may need the move to get its room back
		// Dead letters may have taken the store beyond its reserve. A move replaces messages one for one, which bounds the growth.
		PassLimits: true,
		OnlyAdds:   true, // a publish may take the room meanwhile
	}
	q.Move, err = svc.BeginMove(from, to, m.GetIds(), now)
	return err
}

// commit proposes the transaction, and ends the halt when that has its result. It also proposes one without messages: an earlier
// call with the same key may have moved them.
func (q *queueMove) commit(ctx context.Context) (*perdurepb.MoveMessagesResponse, error) {
	g, svc := q.target.Service.Group, q.target.Service.Core
	done := make(chan submit.Outcome[store.Result], 1)
	command, fitting, err := q.command()
	if err == nil {
		err = g.Propose(ctx, cluster.Proposal{Command: command, Term: q.Term, Done: cluster.Then(func(r store.Result, err error) {
			svc.EndMove(q.Move)
			done <- submit.Outcome[store.Result]{Result: r, Err: err}
		})})
	}
	if err != nil {
		_ = g.Do(context.WithoutCancel(ctx), func(cluster.Now) { svc.EndMove(q.Move) }) // it fails only if the group has stopped
		return nil, err
	}
	var o submit.Outcome[store.Result]
	select {
	case o = <-done:
	case <-ctx.Done():
		o.Err = fmt.Errorf("%w: %w", cluster.ErrUnknownOutcome, context.Cause(ctx))
	}
	switch {
	case o.Err != nil:
		return nil, o.Err
	case o.Result.Code == store.StoreFull: // a client would wait at an error, and not try fewer
		return &perdurepb.MoveMessagesResponse{Full: o.Result.Detail}, nil
	case o.Result.Code != store.OK:
		return nil, fault.OfResult(o.Result)
	case !o.Result.Duplicate:
		return &perdurepb.MoveMessagesResponse{Moved: uint64(fitting), Held: q.Held, NoRoom: uint64(len(q.Free) - fitting)}, nil
	}
	r := &perdurepb.MoveMessagesResponse{Repeated: true}
	if firsts := o.Result.Posts.IDs(); len(firsts) > 0 {
		r.Moved = uint64(firsts[len(firsts)-1]-firsts[0]) + 1
	}
	return r, nil
}

// command returns the transaction for the first free messages that fit, and their number.
// The last one gets a batch of its own: a store remembers only the first id of each batch, and a repeat must learn the number.
func (q *queueMove) command() (command []byte, fitting int, err error) {
	ids, rest := q.request.GetIds(), q.Free
	for len(rest) > 0 && !q.room.Holds(uint64(len(rest)), 0) {
		rest = rest[:len(rest)-1]
	}
	together := movedBatch * len(ids) / len(q.copies.Bytes())
	if q.weighed {
		together = 1
	}
	var batches [][]byte
	for size := 0; len(rest) > 0; {
		n := max(1, min(together, len(rest)-1))
		batch, err := q.copies.AppendSelection(nil, rest[:n])
		if err != nil {
			return nil, 0, err
		}
		size += q.weight(batch)
		if !q.room.Holds(uint64(fitting+n), uint64(size)) {
			break
		}
		q.head.Posts = append(q.head.Posts, &statepb.Post{Store: q.target.Store.ID, Durable: q.to, Bytes: uint32(len(batch))})
		batches, fitting, rest = append(batches, batch), fitting+n, rest[n:]
	}
	in := q.head.Settles[0]
	for _, at := range q.Free[:fitting] {
		if n := len(in.Ranges); n > 0 && in.Ranges[n-1]+1 == ids[at] {
			in.Ranges[n-1]++
		} else {
			in.Ranges = append(in.Ranges, ids[at], ids[at])
		}
	}
	return store.AppendTransact(nil, 0, 0, 0, q.head, batches...), fitting, nil
}

// weight returns what a batch counts for in the target's limit of bytes. With such a limit, it has one message.
func (q *queueMove) weight(batch []byte) int {
	if h, err := message.ParseHeader(batch); err == nil && q.bodies {
		return h.BodyRawLen
	}
	return len(batch)
}
