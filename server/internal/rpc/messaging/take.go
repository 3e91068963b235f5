package messaging

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// maxTake bounds the messages of a take, and defaultTakeBytes their bytes if the client names no limit.
	maxTake          = 10_000
	defaultTakeBytes = 4 << 20
	// A lease runs for minLeaseMs to maxLeaseMs milliseconds.
	minLeaseMs, maxLeaseMs = 100, 12 * 3600 * 1000

	// maxOpenTakes bounds the takes of a stream whose answers are not sent. Beyond it, the stream ends. It leaves the Go
	// client room for as many abandoned takes as waiting ones.
	maxOpenTakes = 2 * streaming.MaxSettled
	// ticketWindow bounds the unanswered tickets of a stream. Beyond it, the server stops reading.
	ticketWindow = 1024
	// takeFrameBytes is the size beyond which a frame takes no further batch.
	takeFrameBytes = 256 << 10
)

// taken is an item for a take stream: the answer to a take, or to a ticket.
type taken struct {
	answer service.Answer
	result *perdurepb.SettleResult
}

// takeStream is the stream on which a client takes and settles messages of one durable.
type takeStream struct {
	messaging *Messaging
	stream    perdurepb.Messages_TakeServer
	first     *perdurepb.TakeRequest
	target    *route.Target
	taker     *service.Taker
	own       dispatch.Caller // the client of the stream
	lineage   uint64
	ordered   bool // the durable is a standard one
	out       *streaming.Outbox[taken]
	window    streaming.Window // of tickets
	posted    streaming.Window // of frames that wait for their turn
	liveness  *streaming.Liveness
	over      atomic.Bool // the service has ended the stream
	feed      feed

	// Of the goroutine that sends.
	frame *perdurepb.TakeResponse
	bytes int    // of its batches
	lease uint64 // of the answer that it delivers

	mu struct {
		sync.Mutex
		unanswered map[uint64]bool // by the lease of a take: the client has abandoned it; nil once the stream has given them up
	}
}

// Take implements perdurepb.MessagesServer.
func (msg *Messaging) Take(stream perdurepb.Messages_TakeServer) error {
	first, err := stream.Recv()
	if err != nil {
		return fault.OfReceive(err)
	}
	if len(first.GetAbandon())+len(first.GetSettlements())+len(first.GetTakes())+len(first.GetHurry()) > 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the first frame only opens the stream; send takes and settlements in the next one")
	}
	t, err := msg.Finder.StreamTarget(first.GetEndpoint(), 0)
	if err != nil {
		return fault.Of(err)
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	p := &takeStream{
		messaging: msg, stream: stream, first: first, target: t, out: streaming.NewOutbox[taken](), frame: new(perdurepb.TakeResponse),
		window: make(streaming.Window, ticketWindow), posted: make(streaming.Window, maxPosted), liveness: liveness(t),
	}
	p.mu.unanswered = map[uint64]bool{}
	who := guard.CallerOf(ctx)
	p.own = dispatch.Caller{
		ID: cmp.Or(first.GetProcess(), rand.Uint64()|1), Name: first.GetName(), Address: who.Address, User: who.Name, Endpoint: first.GetEndpoint(), Brief: true,
	}
	release, err := msg.Streams.Add(guard.OwnerOf(ctx), t.Store.ID, p.out.End)
	if err != nil {
		return err
	}
	defer release()
	if err := p.open(ctx); err != nil {
		p.close()
		return t.StreamFault(err)
	}
	p.feed.open(msg, stream, t, p.taker.Clock, meter.Consumer{Heartbeat: p.flushAndBeat, End: cancel, Ended: p.whyUnwanted})
	opened := &perdurepb.TakeOpened{
		Lineage: p.lineage, Ordered: p.ordered, HeartbeatMs: uint64(p.liveness.Heartbeat.Milliseconds()), TimeoutMs: uint64(p.liveness.Timeout.Milliseconds()),
	}
	if err = stream.Send(&perdurepb.TakeResponse{Opened: opened}); err == nil {
		msg.Process.SpawnThen(p.out.End, func() error { return p.receive(ctx) })
		err = streaming.Converse(ctx, msg.Process.Spawn, p.out, p.liveness, func(items []taken) error { return p.send(ctx, items) }, p.heartbeat)
	}
	cancel(err)
	p.close() // at once, because route.StreamEnd may take time
	return t.StreamEnd(stream.Context(), err)
}

// open finds the durable, and adds the stream to its dispatch.
func (p *takeStream) open(ctx context.Context) error {
	t, name := p.target, p.first.GetDurable()
	if err := message.ValidName(name); err != nil {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "durable name: %v", err)
	}
	// The client abandons what it has asked of earlier leaders, so this one must know all of that.
	if err := t.Confirm(ctx); err != nil {
		return err
	}
	p.taker = &service.Taker{
		Process: p.first.GetProcess(),
		Clock:   new(dispatch.Clock),
		Answer:  func(a service.Answer) { p.out.Put(taken{answer: a}) },
		Ended: func(why perdurepb.Reason) {
			p.over.Store(true)
			p.out.End(p.messaging.ending(why, "taking from durable "+name))
		},
	}
	for {
		var refused error
		var id uint64
		if err := t.Do(ctx, func(svc *service.Core) { id, refused = p.attach(svc) }); err != nil {
			return err // the turn may still come
		}
		if refused != nil || p.lineage != 0 {
			return refused
		}
		// The first take of a durable gives it the lineage of its receipts.
		if f := t.Suspended(); f != nil {
			return f
		}
		if _, err := t.Propose(ctx, store.AppendLease(nil, id, 0, nil)); err != nil {
			return err
		}
	}
}

// attach opens the taker and sets the lineage, unless the durable has none yet. It runs in a turn of the group.
func (p *takeStream) attach(svc *service.Core) (id uint64, err error) {
	t, name := p.target, p.first.GetDurable()
	d, ok := svc.DurableByName(t.Store.ID, name)
	switch {
	case !ok:
		return 0, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %s, and a take does not create one; create it first", t.Store.Name, name)
	case d.Kind().Keyed():
		return 0, fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s is %v, and only standard and shared durables hand out messages; read or watch its keys instead", name, d.Kind())
	}
	if p.lineage = svc.LeaseLineage(t.Place(), d); p.lineage == 0 {
		return d.ID(), nil
	}
	p.taker.Durable, p.ordered = d.ID(), d.Kind() == durable.KindStandard
	return d.ID(), svc.OpenTaker(p.taker)
}

// close removes the stream from the dispatch. It releases the messages of the takes that the client has no answer to.
func (p *takeStream) close() {
	if p.taker == nil {
		return
	}
	p.mu.Lock()
	unanswered := slices.Collect(maps.Keys(p.mu.unanswered))
	p.mu.unanswered = nil
	p.mu.Unlock()
	h := p.target.Service
	h.Group.Go(func(now cluster.Now) {
		p.feed.close(now) // the leases outlast the stream
		h.Core.CloseTaker(p.taker, unanswered)
	})
}

// receive passes the client's frames to the group, and returns why the stream ends.
func (p *takeStream) receive(ctx context.Context) error {
	for {
		m, err := p.stream.Recv()
		if errors.Is(err, io.EOF) {
			return p.liveness.Settled(ctx, p.window)
		}
		if err != nil {
			return fault.OfReceive(err)
		}
		p.liveness.Beat()
		if err := p.post(ctx, m); err != nil {
			return err
		}
	}
}

// post hands a frame to the group.
func (p *takeStream) post(ctx context.Context, m *perdurepb.TakeRequest) error {
	if m.RelayWaits != nil {
		return p.liveness.Hold(func() error { return p.feed.hearRelay(ctx, m.GetRelayWaits()) })
	}
	call, weight, err := p.call(m)
	if err != nil || weight == 0 {
		return err
	}
	if ticket := m.GetTicket(); ticket != 0 {
		if err := p.liveness.Acquire(ctx, p.window); err != nil {
			return err
		}
		call.Done = func(refusals []byte) {
			p.out.Put(taken{result: &perdurepb.SettleResult{Ticket: ticket, Refusals: refusals}})
		}
	}
	if err := p.liveness.Hold(func() error { return p.posted.Acquire(ctx) }); err != nil {
		return err
	}
	if err := p.expect(call.Takes, call.Abandon); err != nil {
		return err
	}
	h := p.target.Service
	h.Group.Go(func(now cluster.Now) {
		p.posted.Release(1)
		h.Core.Call(p.taker, call, now)
	})
	if weight <= lightCall {
		return nil
	}
	// The meter counts a frame until the next Recv. So a heavy one ends its turn before that.
	return p.liveness.Hold(func() error { return h.Group.Do(ctx, func(cluster.Now) {}) })
}

// lightCall is the weight up to which frames wait for their turn without being counted.
const lightCall = 8 << 10

// expect notes takes that need an answer, and those whose answer needs no messages.
func (p *takeStream) expect(takes []service.Take, abandoned []uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.unanswered == nil {
		return io.EOF
	}
	if len(p.mu.unanswered)+len(takes) > maxOpenTakes {
		return fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the stream has more than %d takes without an answer; read the answers, or wait with fewer takes", maxOpenTakes)
	}
	for _, lease := range abandoned {
		_, open := p.mu.unanswered[lease]
		if open {
			p.mu.unanswered[lease] = true
		}
	}
	for _, k := range takes {
		if _, twice := p.mu.unanswered[k.Lease]; twice {
			return fault.Of(service.ErrLeaseInUse)
		}
		p.mu.unanswered[k.Lease] = false
	}
	return nil
}

// call checks and translates a frame. weight is about how many bytes the result takes.
func (p *takeStream) call(m *perdurepb.TakeRequest) (c service.Call, weight int, err error) {
	bad := func(format string, args ...any) (service.Call, int, error) {
		return service.Call{}, 0, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, format, args...)
	}
	const noLease = "%016x is not the number of a lease; set its highest bit"
	c = service.Call{Abandon: m.GetAbandon(), Hurry: m.GetHurry()}
	if at := slices.IndexFunc(c.Abandon, func(n uint64) bool { return !store.IsLease(n) }); at >= 0 {
		return bad(noLease, c.Abandon[at])
	}
	c.Receipts = make([]service.Receipts, len(m.GetSettlements()))
	left := uint64(streaming.MaxSettled)
	for i, s := range m.GetSettlements() {
		switch verb, ms := s.GetVerb(), s.GetMs(); {
		case verb < perdurepb.LeaseSettlement_VERB_ACK || verb > perdurepb.LeaseSettlement_VERB_REJECT:
			return bad("verb %d of a settlement is not known", verb)
		case !store.IsLease(s.GetLease()):
			return bad(noLease, s.GetLease())
		case s.GetFirst() == 0 || s.GetFirst() > s.GetLast() || s.GetLast() == math.MaxUint64 || s.GetLast()-s.GetFirst() >= left:
			return bad("invalid settlement: ids %d to %d; a frame may settle %d messages", s.GetFirst(), s.GetLast(), streaming.MaxSettled)
		case ms > maxNackDelay || verb == perdurepb.LeaseSettlement_VERB_EXTEND && !leaseTime(ms) || len(s.GetReason()) > service.MaxReason:
			return bad("invalid settlement: a time of %d ms, and a reason of %d bytes", ms, len(s.GetReason()))
		}
		left -= s.GetLast() - s.GetFirst() + 1
		weight += len(s.GetReason())
		c.Receipts[i] = service.Receipts{
			Range: service.Range{First: message.ID(s.GetFirst()), Last: message.ID(s.GetLast())}, Lease: s.GetLease(),
			Verb: s.GetVerb(), Time: int64(s.GetMs()) * 1e6, Reason: s.GetReason(), Foreign: s.GetLineage() != p.lineage,
		}
		c.Receipts[i].Astray = c.Receipts[i].Foreign && s.GetEndpoint() != "" && !p.leadsHere(s.GetEndpoint())
		if s.GetVerb() == perdurepb.LeaseSettlement_VERB_EXTEND {
			c.Receipts[i].Caller = p.caller(s.GetCaller(), &weight)
		}
	}
	c.Takes = make([]service.Take, len(m.GetTakes()))
	for i, k := range m.GetTakes() {
		switch n := k.GetMaxMessages(); {
		case !store.IsLease(k.GetLease()):
			return bad(noLease, k.GetLease())
		case n == 0 || n > maxTake || !leaseTime(k.GetLeaseMs()):
			return bad("invalid take: %d messages for %d ms; take 1 to %d, for %d to %d ms", n, k.GetLeaseMs(), maxTake, minLeaseMs, maxLeaseMs)
		}
		credit := dispatch.Credit{Messages: uint64(k.GetMaxMessages()), Bytes: min(k.GetMaxBytes(), maxCreditBytes)}
		if credit.Bytes == 0 {
			credit.Bytes = defaultTakeBytes
		}
		c.Takes[i] = service.Take{
			Lease: k.GetLease(), Client: cmp.Or(k.GetWorker(), p.first.GetProcess()), Caller: p.caller(k.GetCaller(), &weight),
			Credit: credit, For: int64(k.GetLeaseMs()) * 1e6,
		}
	}
	return c, weight + 8*(len(c.Abandon)+len(c.Hurry)) + 64*(len(c.Receipts)+len(c.Takes)) + int(min(m.GetTicket(), 1)), nil
}

// caller returns the program for which the client calls, and adds its size to weight.
func (p *takeStream) caller(m *perdurepb.Caller, weight *int) *dispatch.Caller {
	if m.GetId() == 0 {
		return &p.own
	}
	guard.Shorten(&m.Name)
	guard.Shorten(&m.Address)
	*weight += len(m.Name) + len(m.Address)
	return &dispatch.Caller{ID: m.Id, Name: m.Name, Address: m.Address, User: p.own.User, Endpoint: p.own.Endpoint, Gateway: true, Brief: m.Brief}
}

// leadsHere reports whether an endpoint leads to the store of the stream. An unknown one does not, so the answer
// tells no user whether an endpoint of another store exists.
func (p *takeStream) leadsHere(endpoint string) bool {
	return p.messaging.Realm.View().Endpoints[endpoint].Store == p.target.Store.Name
}

// leaseTime reports whether a client may ask for a lease of so many milliseconds.
func leaseTime(ms uint64) bool { return ms == 0 || minLeaseMs <= ms && ms <= maxLeaseMs }

func (p *takeStream) heartbeat() error {
	if !meter.Of(p.stream.Context()).Left() {
		return nil // the client has something to read
	}
	return p.stream.Send(&perdurepb.TakeResponse{})
}

// flushAndBeat is the heartbeat of a stream that waits for room.
func (p *takeStream) flushAndBeat() error {
	err := p.flush()
	if err != nil {
		return err
	}
	return p.stream.Send(&perdurepb.TakeResponse{})
}

// send sends answers in as few frames as their size allows. The answers that the log has not recorded come
// last, when a majority has confirmed that this server still leads.
func (p *takeStream) send(ctx context.Context, items []taken) error {
	read := cutter{log: p.target.Service.Log, cache: &p.messaging.cuts}
	var opinions []*perdurepb.TakeOutcome
	for i := range items {
		if r := items[i].result; r != nil {
			p.frame.Results = append(p.frame.Results, r)
			continue
		}
		a := &items[i].answer
		outcome := &perdurepb.TakeOutcome{Lease: a.Lease, LeaseMs: uint64((a.For + 999_999) / 1e6), AckTimeoutMs: uint64((a.Limit + 999_999) / 1e6)}
		if a.Refused != nil {
			outcome.Error = fault.Of(a.Refused).Proto()
		}
		if a.Deliveries == nil && !a.Abandoned {
			opinions = append(opinions, outcome)
			continue
		}
		err := p.deliver(ctx, &read, a, outcome)
		if errors.Is(err, errAbandoned) {
			p.frame.Outcomes = append(p.frame.Outcomes, &perdurepb.TakeOutcome{Lease: a.Lease})
		} else if err != nil {
			return err
		}
	}
	if err := p.flush(); err != nil || opinions == nil {
		return err
	}
	if err := p.target.Confirm(ctx); err != nil || p.over.Load() {
		return err
	}
	p.frame.Outcomes = opinions
	return p.flush()
}

// deliver waits until the messages of an answer have room, and adds them and the outcome to the frame. A large answer leaves at once.
func (p *takeStream) deliver(ctx context.Context, read *cutter, a *service.Answer, outcome *perdurepb.TakeOutcome) error {
	p.lease = a.Lease
	err := p.ifAbandoned()
	if err != nil {
		return err
	}
	var bytes uint64
	for i := range a.Deliveries {
		bytes += a.Deliveries[i].Bytes
	}
	if meter.Large(int64(bytes)) {
		err = p.flush() // the earlier answers need not wait
		if err != nil {
			return err
		}
	}
	added := 0
	return p.feed.deliver(ctx, bytes, func(room meter.Grant) error {
		err := p.addAll(ctx, room, read, a, &added, outcome)
		if err != nil || !meter.Large(room.Bytes()) {
			return err
		}
		return p.flush()
	})
}

// errAbandoned ends the wait of an answer. Otherwise callers that give up and take again would keep the stream busy with messages that nobody reads.
var errAbandoned = errors.New("the client has abandoned the take")

// ifAbandoned returns errAbandoned if the client has abandoned the answer that the stream delivers.
func (p *takeStream) ifAbandoned() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.unanswered[p.lease] {
		return errAbandoned
	}
	return nil
}

// whyUnwanted returns an error if the answer that waits for room is no longer needed.
func (p *takeStream) whyUnwanted() error { return cmp.Or(p.out.Ended(), p.ifAbandoned()) }

// addAll adds the deliveries of an answer that are not added yet, and then its outcome.
func (p *takeStream) addAll(ctx context.Context, room meter.Grant, read *cutter, a *service.Answer, added *int, outcome *perdurepb.TakeOutcome) error {
	for ; *added < len(a.Deliveries); *added++ {
		err := p.add(ctx, room, read, a.Lease, &a.Deliveries[*added])
		if err == nil {
			continue
		}
		_, larger := errors.AsType[meter.NeedsRoom](err)
		if larger {
			return cmp.Or(p.flush(), err)
		}
		refused, err := p.cutShort(*a, *added, err)
		if err != nil {
			return err
		}
		if refused != nil {
			outcome.Error = refused.Proto()
		}
		break
	}
	p.frame.Outcomes = append(p.frame.Outcomes, outcome)
	return nil
}

// add reads the messages of a delivery, and adds them to the frame.
func (p *takeStream) add(ctx context.Context, room meter.Grant, read *cutter, lease uint64, d *service.Delivery) error {
	described := new(perdurepb.Delivery)
	batch, err := p.feed.load(room, read, d, described)
	if errors.Is(err, cluster.ErrCollected) { // compaction has moved the messages, or they were deleted
		var moved service.Delivery
		err := p.target.Do(ctx, func(svc *service.Core) { moved = svc.StillPending(p.taker.Durable, *d) })
		switch {
		case err != nil:
			return err
		case p.over.Load() || len(moved.Ranges) > 0 && moved.Batch.Index == d.Batch.Index:
			return fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "the log of service %s has replaced its content; take again", p.target.Service.Name)
		case len(moved.Ranges) == 0:
			return nil
		}
		return p.add(ctx, room, read, lease, &moved)
	}
	if err == nil && p.bytes > 0 && p.bytes+len(batch) > takeFrameBytes {
		err = p.flush()
	}
	if err != nil {
		return err
	}
	p.frame.Batches = append(p.frame.Batches, &perdurepb.TakenBatch{Lease: lease, Delivery: described, Batch: batch})
	if p.bytes += len(batch); p.bytes > takeFrameBytes {
		return p.flush()
	}
	return nil
}

// flush sends the frame, unless it is empty. From then on, the client may have the leases of its outcomes.
func (p *takeStream) flush() error {
	r := p.frame
	if len(r.Batches)+len(r.Outcomes)+len(r.Results) == 0 {
		return nil
	}
	p.frame, p.bytes = new(perdurepb.TakeResponse), 0
	p.mu.Lock()
	closed := p.mu.unanswered == nil
	for _, o := range r.Outcomes {
		delete(p.mu.unanswered, o.Lease)
	}
	p.mu.Unlock()
	if closed {
		return io.EOF // the messages were released, and may belong to others
	}
	defer p.window.Release(len(r.Results))
	if p.messaging.Tracing != nil {
		return p.sendTraced(r)
	}
	return p.stream.Send(r)
}
