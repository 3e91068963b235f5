package messaging

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// publishWindow bounds the unanswered batches of one stream. It is twice the number of
// outcomes that a session remembers, so no client needs more.
const publishWindow = 128

// publishStream is one publisher's stream. It proposes batches as they arrive. If too
// much waits in the group, Propose blocks, and with it the stream.
type publishStream struct {
	messaging  *Messaging
	stream     perdurepb.Messages_PublishServer
	target     *route.Target
	keeping    service.Publisher
	session    uint64
	bySubject  bool          // the endpoint must have the subject of each message
	wanted     bool          // each message must be wanted
	closed     *fault.Fault  // why the endpoint takes no batch of this client; nil if it does
	last       atomic.Uint64 // highest sequence that the session is known to have stored
	done       atomic.Uint64 // the same without a session, dropped batches included
	out        *streaming.Outbox[published]
	window     streaming.Window
	passing    passing
	unresolved atomic.Int64 // proposed batches whose outcome is unknown
	liveness   *streaming.Liveness
	lastRoutes atomic.Pointer[routesCondition]

	frame      perdurepb.PublishFrame // used by the receiver, again and again
	view       *catalog.View          // source of limit; used by the receiver
	limit      int                    // on the size of one message, in bytes
	durability perdurepb.Durability   // that the client's receipts name
	resent     *statepb.Resent        // until the first batch after a fork; used by the receiver
	clock      clusterClock
	trace      *publishTrace // nil while tracing is off

	response perdurepb.PublishResponse // used by the sender, again and again
	outcomes []perdurepb.PublishOutcome
}

// published is the outcome of a batch.
type published struct {
	sequence   uint64
	attempt    uint32
	refused    *fault.Fault // why this server proposed it without its messages
	result     store.Result
	stores     []string // of the batches of a transaction
	stored     func()   // see transaction
	optimistic bool     // see transaction
	missed     uint64   // of a batch that is not stored
	time       int64    // not 0: this is the answer to a request for the time, and has nothing else
}

// Publish implements perdurepb.MessagesServer.
func (msg *Messaging) Publish(stream perdurepb.Messages_PublishServer) error {
	first, err := stream.Recv()
	if err != nil {
		return fault.OfReceive(err)
	}
	open := first.GetOpen()
	if open == nil || len(first.GetBatch()) > 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the first frame of a publish stream must be open")
	}
	t, err := msg.Finder.StreamTarget(open.GetEndpoint(), open.GetStoreId())
	if err != nil {
		return fault.Of(err)
	}
	// A deposed leader may lack the session, or its latest batches. The client would then give up the
	// session, and report the outcome of the sent messages as unknown.
	if open.GetSession() != 0 {
		if err := t.Confirm(stream.Context()); err != nil {
			return t.StreamFault(err)
		}
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	p := &publishStream{
		messaging: msg, stream: stream, target: t, out: streaming.NewOutbox[published](), window: make(streaming.Window, publishWindow), liveness: liveness(t),
		bySubject: open.GetBySubject(), wanted: open.GetMustBeWanted(), closed: msg.Virtual.RefusesBatches(ctx, open.GetEndpoint()),
	}
	release, err := msg.Streams.Add(guard.OwnerOf(ctx), t.Store.ID, p.out.End)
	if err != nil {
		return err
	}
	defer release()
	opened, err := p.open(ctx, open)
	if err != nil {
		return t.StreamFault(err)
	}
	defer p.close()
	if err := stream.Send(&perdurepb.PublishResponse{Opened: opened}); err != nil {
		return err
	}
	msg.Process.SpawnThen(p.out.End, func() error { return p.receive(ctx) })
	err = streaming.Converse(ctx, msg.Process.Spawn, p.out, p.liveness, p.send, func() error {
		if f := t.Held(); f != nil { // otherwise the publisher would wait without learning why
			return fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "%s", f.Text)
		}
		return stream.Send(&perdurepb.PublishResponse{Heartbeat: true, Done: p.done.Load(), Time: p.clock.group.Wall()})
	})
	cancel(err)
	p.close() // at once, because route.StreamEnd may take time
	return t.StreamEnd(stream.Context(), err)
}

// open finds the publisher's session, or opens a new one.
func (p *publishStream) open(ctx context.Context, open *perdurepb.PublishOpen) (*perdurepb.PublishOpened, error) {
	t := p.target
	if p.wanted && open.GetNonpersistent() {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "must_be_wanted is for messages that are stored; give it or nonpersistent")
	}
	opened := &perdurepb.PublishOpened{
		StoreId: t.Store.ID, Store: t.Store.Name, MaxMessageSize: uint64(t.Store.MaxMessageSize), Durability: translate.Durability(t.Cluster.Durability),
		MessageLimit: uint64(t.Store.MessageLimit), ByteLimit: uint64(t.Store.ByteLimit), Compression: uint32(t.Store.Compression),
		Transactions: true, AnswersTime: true, PublishKeys: true, Closes: true, TwoSites: t.Cluster.Standby == realm.StandbySync,
		Noconfirm: t.Noconfirm() && !open.GetConfirm() && !open.GetNonpersistent(), Nonpersistent: open.GetNonpersistent(), HeartbeatMs: uint64(p.liveness.Heartbeat.Milliseconds()), TimeoutMs: uint64(p.liveness.Timeout.Milliseconds()),
	}
	opened.MustBeWanted, opened.Noconfirm = p.wanted, opened.Noconfirm && !p.wanted
	p.durability = opened.Durability
	opened.ReportsDone = opened.Noconfirm
	_, opened.Term = t.Service.Group.Leader()
	var epoch uint16
	var crossed crossing
	if err := t.Do(ctx, func(svc *service.Core) {
		p.clock.group = t.Service.Group
		st, ok := svc.Store(t.Store.ID)
		if !ok {
			crossed.refused = fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have store %s yet, or not any more; try again", t.Cluster.Name, t.Store.Name)
			return
		}
		epoch, opened.Lineage, opened.Forks = st.Epoch(), t.StoreLineage(svc), forksProto(st)
		opened.ReusedId = uint64(st.FirstReused())
		opened.Epoch = uint64(int64(t.Cluster.Epoch)+t.Store.Epochs)<<16 | uint64(epoch) // a session outlives a move
		if opened.Crossed = !opened.Noconfirm && !opened.Nonpersistent && open.GetSession() != 0 && open.GetEpoch() != opened.Epoch; opened.Crossed {
			crossed, p.resent = p.cross(svc, st, open, opened), resentBy(st, open)
		}
	}); err != nil {
		return nil, err
	}
	if crossed.refused != nil {
		return nil, crossed.refused
	}
	opened.Time = p.clock.group.Wall()
	if f := t.Admit(route.Publish); f != nil && opened.Noconfirm {
		return nil, f // the publisher would not learn that its batches are refused
	}
	p.passing.on = opened.Nonpersistent
	if p.messaging.Tracing != nil && !p.passing.on {
		p.trace = &publishTrace{stream: p, client: open.GetName()}
	}
	if !opened.Noconfirm && !p.passing.on {
		p.session = open.GetSession()
		if p.session == 0 || crossed.lost {
			r, err := t.Propose(ctx, store.AppendOpenSession(nil, t.Store.ID, epoch, uint64(time.Now().UnixMicro())))
			if err != nil {
				return nil, err
			}
			p.session = r.Session
		}
	}
	p.keeping = service.Publisher{ID: p.messaging.Process.NextID(), Session: p.session, Process: open.GetProcess(), Ended: p.onLeadershipLost}
	return opened, p.join(ctx, opened)
}

// join registers the stream with the service, which keeps its session alive.
func (p *publishStream) join(ctx context.Context, opened *perdurepb.PublishOpened) error {
	t := p.target
	var view store.Session
	var joined error
	known := p.session == 0
	var refusing []uint64
	err := t.Do(ctx, func(svc *service.Core) {
		if p.session != 0 {
			view, known = svc.Session(p.session)
			known = known && view.Store == t.Store.ID
		}
		if known {
			joined = svc.Keep(&p.keeping)
			refusing = svc.Refusing(p.keeping.Process)
		}
	})
	switch {
	case err != nil:
		return err
	case !known:
		return fault.Newf(perdurepb.Reason_REASON_SESSION_UNKNOWN, "store %s does not know publisher session %d: it expired or was closed; open a new one", t.Store.Name, p.session)
	case joined != nil:
		return joined
	}
	p.last.Store(view.Last)
	opened.Session, opened.LastSequence, opened.Attempt = p.session, view.Last, view.Attempt
	if view.Closed {
		opened.Attempt++
	}
	if p.session == 0 {
		return nil
	}
	return p.tellRefusing(ctx, refusing)
}

// onLeadershipLost ends the stream when this server no longer leads. The outcome of
// batches that are still being replicated is unknown.
func (p *publishStream) onLeadershipLost(why perdurepb.Reason) {
	if p.unresolved.Load() > 0 {
		why = perdurepb.Reason_REASON_OUTCOME_UNKNOWN
	}
	p.out.End(p.messaging.ending(why, "publishing to store "+p.target.Store.Name))
}

func (p *publishStream) close() {
	p.target.Service.Group.Go(func(cluster.Now) { p.target.Service.Core.Drop(&p.keeping) })
}

// receive proposes what the client sends, and returns why the stream ends.
func (p *publishStream) receive(ctx context.Context) error {
	for {
		err := p.stream.RecvMsg(&p.frame)
		if errors.Is(err, io.EOF) {
			// The client has closed its side. Wait until every batch is answered.
			return p.liveness.Settled(ctx, p.window)
		}
		if err != nil {
			return fault.OfReceive(err)
		}
		p.liveness.Beat()
		if err := p.take(ctx, &p.frame); err != nil {
			return err
		}
	}
}

func (p *publishStream) take(ctx context.Context, m *perdurepb.PublishFrame) error {
	switch {
	case m.GetOpen() != nil:
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "this publish stream is open already")
	case len(m.GetBatch()) > 0:
		if err := p.follow(); err != nil {
			return err
		}
		if p.trace != nil {
			p.trace.begin(m)
		}
		if m.GetTransaction() {
			return p.transact(ctx, m)
		}
		if p.passing.on {
			return p.pass(ctx, m)
		}
		return p.propose(ctx, m)
	case m.GetHeartbeat() && m.GetClose():
		return p.endSession(ctx)
	case m.GetHeartbeat() && m.GetSequence() != 0:
		return p.answerTime(ctx)
	case m.GetHeartbeat():
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "publish frame %d has no batch; send a heartbeat frame to keep the stream open", m.GetSequence())
}

// endSession ends the session after the batches before, and then the stream. In a suspended cluster the
// session stays, so that the state does not change between two saves.
func (p *publishStream) endSession(ctx context.Context) error {
	if p.session != 0 && p.target.Suspended() == nil {
		if err := p.liveness.Hold(func() error {
			_, err := p.target.Propose(ctx, store.AppendCloseSession(nil, p.session))
			return err
		}); err != nil {
			return err
		}
	}
	return p.liveness.Settled(ctx, p.window)
}

// answerTime tells the client the time of the cluster, from which its delays count. The answer takes
// a place in the window, as an outcome does.
func (p *publishStream) answerTime(ctx context.Context) error {
	if err := p.liveness.Acquire(ctx, p.window); err != nil {
		return err
	}
	h := p.target.Service
	h.Group.Go(func(now cluster.Now) {
		p.out.Put(published{time: h.Group.Time(now)})
	})
	return nil
}

// follow takes over what a new view of the realm says of the store. If the durability has
// changed, it returns an error, which ends the stream: the client learns the durability that its
// receipts name when it opens the next one.
func (p *publishStream) follow() error {
	v := p.messaging.Realm.View()
	if v == p.view {
		return nil
	}
	p.view, p.limit = v, int(p.target.Store.MaxMessageSize)
	c, st := v.Store(p.target.Store.ID)
	if st == nil {
		return nil
	}
	p.limit = int(st.MaxMessageSize)
	var change string
	switch {
	case p.session == 0:
		return nil
	case translate.Durability(c.Durability) != p.durability:
		change = fmt.Sprint("durability ", c.Durability)
	case st.Compression != p.target.Store.Compression:
		change = fmt.Sprint("compression ", st.Compression)
	default:
		return nil
	}
	why := perdurepb.Reason_REASON_NOT_LEADER
	if p.unresolved.Load() > 0 {
		why = perdurepb.Reason_REASON_OUTCOME_UNKNOWN
	}
	return fault.Newf(why, "publishing to store %s ended: messages have %s from now on; connect again", st.Name, change)
}

// This fails to compile if an entry cannot be built in the memory of a received frame.
const _ = uint(perdurepb.BatchFront - cluster.EntryFront - store.PublishHeaderLen)

func (p *publishStream) propose(ctx context.Context, m *perdurepb.PublishFrame) error {
	sequence, attempt, batch := m.GetSequence(), m.GetAttempt(), m.GetBatch()
	memory, release := m.Take()
	refused, err := p.checkInTurn(ctx, sequence, batch)
	if err != nil {
		return err
	}
	if refused != nil {
		if p.session == 0 {
			p.messaging.Refusals.Add(refused.Reason)
			return refused
		}
		return p.refuse(ctx, sequence, attempt, refused)
	}
	if p.resent != nil {
		p.noteResent(ctx)
	}
	head := store.AppendPublishHeader(make([]byte, 0, store.PublishHeaderLen), p.target.Store.ID, p.session, attempt, sequence)
	if p.wanted {
		head = store.AppendPublishWantedHeader(appendDelays(head[:0], m), p.target.Store.ID, p.session, attempt, sequence)
	} else if hasControl(batch) {
		head = store.AppendPublishMoreHeader(appendDelays(head[:0], m), p.target.Store.ID, p.session, attempt, sequence)
	}
	return p.submit(ctx, sequence, attempt, nil, nil, cluster.Proposal{Command: head, Body: batch, Memory: memory, Release: release})
}

// refuse closes the attempt in the log, after the batches before the refused one. An empty
// batch does that on every replica.
func (p *publishStream) refuse(ctx context.Context, sequence uint64, attempt uint32, why *fault.Fault) error {
	head := store.AppendPublishHeader(make([]byte, 0, store.PublishHeaderLen), p.target.Store.ID, p.session, attempt, sequence)
	return p.submit(ctx, sequence, attempt, why, nil, cluster.Proposal{Command: head})
}

// submit proposes a batch or transaction, whose outcome the client gets later. t is nil for a batch.
func (p *publishStream) submit(ctx context.Context, sequence uint64, attempt uint32, refused *fault.Fault, t *transaction, proposal cluster.Proposal) error {
	if err := p.liveness.Acquire(ctx, p.window); err != nil {
		return err
	}
	began := time.Since(p.messaging.Process.Began)
	var done func(store.Result, error)
	if p.session == 0 {
		done = func(r store.Result, err error) {
			p.timed(began, r, err)
			p.unconfirmed(sequence, r, err)
		}
	} else {
		p.unresolved.Add(1)
		stores, stored := t.aftermath()
		optimistic := t != nil && t.optimistic
		done = func(r store.Result, err error) {
			p.timed(began, r, err)
			p.unresolved.Add(-1)
			if err != nil {
				p.out.End(err)
				return
			}
			if r.Code == store.OK {
				p.last.Store(r.Last)
			} else {
				p.lastRoutes.Store(nil)
			}
			p.out.Put(published{sequence: sequence, attempt: attempt, refused: refused, result: r, stores: stores, stored: stored, optimistic: optimistic})
		}
	}
	if t != nil && t.standIn {
		done = unlessCarriedOut(sequence, done)
	}
	if p.trace != nil {
		done = p.trace.ending(done, refused)
	}
	proposal.Done = cluster.Then(done)
	err := p.liveness.Hold(func() error { return p.target.Service.Group.Propose(ctx, proposal) })
	if err != nil && p.session != 0 {
		p.unresolved.Add(-1)
	}
	return err
}

// timed records how long it took to store a batch.
func (p *publishStream) timed(began time.Duration, r store.Result, err error) {
	if err == nil && r.Code == store.OK {
		p.target.Service.Publishing.Record(time.Since(p.messaging.Process.Began) - began)
	}
}

// unconfirmed ends a batch in noconfirm mode. The client gets outcomes only of batches that
// were not stored, and learns with the heartbeats how far the server has come.
func (p *publishStream) unconfirmed(sequence uint64, r store.Result, err error) {
	if err != nil || r.Code != store.OK {
		p.messaging.Dropped.Add(1)
	}
	if err == nil {
		p.done.Store(sequence)
		if r.Code != store.OK {
			p.out.Put(published{sequence: sequence, result: r}) // send gives the place in the window back
			return
		}
	}
	// A client that has closed its side waits until all its batches are done.
	p.window.Release(1)
	if err != nil {
		p.out.End(err)
	}
}

// stored reports whether the session is known to have stored a batch.
func (p *publishStream) stored(sequence uint64) bool {
	return p.session != 0 && sequence <= p.last.Load()
}

// check validates a batch before it enters the log. After that its checksums are right,
// everything in it decodes, and no message exceeds the store's limit. Batches that the
// session has already stored are not checked again.
func (p *publishStream) check(sequence uint64, batch []byte) *fault.Fault {
	if p.stored(sequence) {
		return nil
	}
	if p.closed != nil {
		return p.closed
	}
	b, err := message.ParseBatch(batch)
	if err != nil {
		return batchFault(sequence, err, perdurepb.Reason_REASON_BATCH_TOO_LARGE)
	}
	if err := b.Validate(p.limit); err != nil {
		return batchFault(sequence, err, perdurepb.Reason_REASON_MESSAGE_TOO_LARGE)
	}
	if p.bySubject {
		name := p.target.Endpoint.Name
		if f := checkSubjects(b, name, p.view.Endpoints[name].Subjects); f != nil {
			return f
		}
	}
	return p.target.Admit(route.Publish)
}

func batchFault(sequence uint64, err error, tooLarge perdurepb.Reason) *fault.Fault {
	f := fault.Of(fmt.Errorf("batch %d: %w", sequence, err))
	if errors.Is(err, message.ErrTooLarge) {
		f.Reason = tooLarge
	}
	return f
}

// send sends the outcomes of batches. It can reuse the messages, because gRPC has
// encoded them when Send returns.
func (p *publishStream) send(all []published) error {
	if cap(p.outcomes) < len(all) {
		p.outcomes = make([]perdurepb.PublishOutcome, max(len(all), 2*cap(p.outcomes)))
	}
	r := &p.response
	r.Time = p.clock.tell()
	r.Outcomes, r.AskedTime = r.Outcomes[:0], 0
	for i := range all {
		if all[i].time != 0 {
			r.AskedTime = all[i].time
			continue
		}
		o := &p.outcomes[:len(all)][i]
		all[i].outcome(o)
		if o.Error != nil {
			if !all[i].optimistic { // the gateway sends its messages again
				p.messaging.Refusals.Add(o.Error.GetReason())
			}
			p.messaging.noteRefusal(p.target, o.Error)
			p.nameLimits(o.Error, all[i].result.Durable)
		} else if all[i].stored != nil {
			all[i].stored()
		}
		r.Outcomes = append(r.Outcomes, o)
	}
	if err := p.stream.Send(r); err != nil {
		return err
	}
	p.window.Release(len(all))
	return nil
}

// nameLimits adds the present limits of a full store to its refusal, so that the client can split a batch that never fits.
// If a durable has refused the batch, the lower limits of both count.
func (p *publishStream) nameLimits(e *perdurepb.Error, durable uint64) {
	if e.GetReason() != perdurepb.Reason_REASON_STORE_FULL {
		return
	}
	if _, st := p.messaging.Realm.View().Store(p.target.Store.ID); st != nil {
		e.MessageLimit, e.ByteLimit = uint64(st.MessageLimit), uint64(st.ByteLimit)
	}
	if durable == 0 {
		return
	}
	var rules *statepb.Rules
	err := p.target.Do(p.stream.Context(), func(svc *service.Core) {
		if d, ok := svc.Durable(durable); ok {
			rules = d.Rules()
		}
	})
	if lower := func(a, b uint64) uint64 { return min(a-1, b-1) + 1 }; err == nil { // 0 is no limit
		e.MessageLimit, e.ByteLimit = lower(e.MessageLimit, rules.GetMessageLimit()), lower(e.ByteLimit, rules.GetByteLimit())
	}
}

// outcome translates the result of a publish for the client.
func (p *published) outcome(o *perdurepb.PublishOutcome) {
	r := &p.result
	o.Sequence, o.Attempt, o.FirstId, o.Count = p.sequence, p.attempt, uint64(r.First), r.Count
	o.Duplicate, o.Interested, o.Error, o.Posts, o.Stores = r.Duplicate, r.Interested, nil, nil, nil
	o.Missed, o.Unwanted = p.missed, []byte(r.Unwanted)
	if r.Posts != "" {
		o.Posts, o.Stores = postsOf(r.Posts), p.stores
	}
	if r.Code == store.OK {
		return
	}
	f := fault.OfResult(*r)
	switch {
	case p.refused == nil || r.Code != store.Corrupt && r.Code != store.Declined:
	case r.Last < p.sequence || r.Code == store.Declined:
		f = p.refused
	default:
		// An earlier stream of the session had proposed the batch, and it is stored.
		// The client must send the whole batch again to have it recognised as a
		// duplicate.
		f = fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "batch %d is stored already; send it again on another stream", p.sequence)
	}
	f.Last = r.Last
	o.Error = f.Proto()
}
