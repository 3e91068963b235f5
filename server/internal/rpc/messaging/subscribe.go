package messaging

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
)

const (
	// maxPosted bounds the frames of one client that wait for the group's loop.
	maxPosted = 64

	// settleWindow bounds the unanswered settlements of one stream.
	settleWindow = 4096
	// maxNackDelay is a year, in milliseconds.
	maxNackDelay = 365 * 24 * 3600 * 1000
)

// subscribeHeartbeat is shared, so nobody changes it.
var subscribeHeartbeat = &perdurepb.SubscribeResponse{Heartbeat: true}

// delivered is an item for a subscribe stream: a delivery, or the answer to a
// settlement.
type delivered struct {
	delivery service.Delivery
	settled  *perdurepb.Settled
	steered  *perdurepb.Steered
	opened   *perdurepb.SubscribeOpened // ends the wait of a subscriber
	again    bool                       // ends the withholding of deliveries
}

// subscribeStream is one subscriber's stream.
type subscribeStream struct {
	messaging *Messaging
	stream    perdurepb.Messages_SubscribeServer
	target    *route.Target
	sub       *service.Subscription
	name      string // of the durable
	release   func() // removes the stream from those of the server
	attached  bool   // or waits for its turn
	out       *streaming.Outbox[delivered]
	window    streaming.Window // of settlements
	posted    chan struct{}
	noLocal   bool        // the subscriber refuses the messages of its own client
	over      atomic.Bool // the handed-out messages were given back, and may belong to others
	liveness  *streaming.Liveness
	from      message.ID // the first message that a new durable may get; 0: only new ones
	at        []int      // scratch
	withholds bool       // a delivery was damaged; used by the sender
	rests     bool       // the last frame was a shared heartbeat; used by the sender

	feed      feed
	response  perdurepb.SubscribeResponse // used by the sender, again and again
	described perdurepb.Delivery

	continues bool // the subscription has ended, and the next stream decides about its settlements; used in turns

	inTurn   bool   // the subscriber must not displace another one
	await    func() // attaches a subscriber that waits for its turn; nil for others
	waitedIn uint64 // the lineage that such a subscriber was told

	lasting uint64 // the lasting lineage of the durable
	token   uint64 // of the subscriber's group, when it attached

	sent atomic.Uint64 // the id of the last message

	idle    bool             // the subscriber begins without credit in messages
	steered bool             // the client has sent a Steer; used by the receiver
	pooled  bool             // the first one had a pool
	steers  streaming.Window // of those without an answer

	resumes *resumption // nil for a new subscriber, and once it has attached
	heard   atomic.Bool // the client has sent more than its first frame
}

// Subscribe implements perdurepb.MessagesServer.
//
// Its goroutine is the only one that a resting stream keeps, and would keep a grown stack too. So another one opens the stream.
func (msg *Messaging) Subscribe(stream perdurepb.Messages_SubscribeServer) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	p := &subscribeStream{messaging: msg, stream: stream}
	defer p.close()
	if err := msg.Process.Aside(func() error { return p.begin(ctx, cancel) }); err != nil {
		return err
	}
	err := streaming.Converse(ctx, msg.Process.Spawn, p.out, p.liveness, p.send, p.heartbeat)
	cancel(err)
	p.end(stream.Context(), err) // at once, because route.StreamEnd may take time
	return p.target.StreamEnd(stream.Context(), err)
}

// begin answers the first frame, and starts the receiver.
func (p *subscribeStream) begin(ctx context.Context, end func(error)) error {
	msg := p.messaging
	first, err := p.stream.Recv()
	if err != nil {
		return fault.OfReceive(err)
	}
	open := first.GetOpen()
	if open == nil {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the first frame of a subscribe stream must be open")
	}
	t, err := msg.Finder.StreamTarget(open.GetEndpoint(), 0)
	if err != nil {
		return fault.Of(err)
	}
	p.target, p.out, p.liveness = t, streaming.NewOutbox[delivered](), liveness(t)
	p.window, p.steers, p.posted = make(streaming.Window, settleWindow), make(streaming.Window, settleWindow), make(chan struct{}, maxPosted)
	p.idle = open.GetIdle()
	if p.release, err = msg.Streams.Add(guard.OwnerOf(ctx), t.Store.ID, p.out.End); err != nil {
		return err
	}
	if f := t.Suspended(); f != nil {
		return f
	}
	opened, err := p.open(ctx, open)
	if err != nil {
		return t.StreamFault(err)
	}
	p.attached = true
	heartbeat := func() error { return p.stream.Send(subscribeHeartbeat) }
	p.feed.subscribes = true
	p.feed.open(msg, p.stream, t, &p.sub.Clock, meter.Consumer{Heartbeat: heartbeat, End: end, Ended: p.whyOver})
	opened.Steers, opened.SharesHeartbeats, opened.ClusterId = true, true, t.Cluster.ID
	guard.DescribeStream(ctx, hosted.Subscriber{Durable: p.name, Service: t.Service, ID: p.sub.ID})
	if err := p.stream.Send(&perdurepb.SubscribeResponse{Opened: opened}); err != nil {
		p.end(p.stream.Context(), err)
		return err
	}
	if p.await != nil {
		msg.Process.Spawn(p.await)
	}
	streaming.AllowRest(&msg.pulses, p.out, p.liveness, p.sharedHeartbeat)
	p.listen(ctx)
	return nil
}

// close undoes as much as begin has done.
func (p *subscribeStream) close() {
	if p.attached {
		p.detach()
	}
	if p.release != nil {
		p.release()
	}
}

// ended ends the stream because the subscription is over. It runs in a turn of the
// group.
func (p *subscribeStream) ended(why perdurepb.Reason, durable string) {
	p.over.Store(true)
	p.continues = why == perdurepb.Reason_REASON_NOT_LEADER
	p.out.End(p.messaging.ending(why, "the subscription of durable "+durable))
}

func (p *subscribeStream) detach() {
	t := p.target
	t.Service.Group.Go(func(cluster.Now) {
		t.Service.Core.Withdraw(p.sub)
		t.Service.Core.Detach(p.sub.ID)
		t.Service.Core.Unsteer(p.sub)
	})
}

// receive passes the client's frames to the group's loop, and returns why the stream
// ends. It returns nil if the receiver sleeps.
func (p *subscribeStream) receive(ctx context.Context) error {
	for {
		m, err := p.stream.Recv()
		if err != nil && !errors.Is(err, io.EOF) {
			return fault.OfReceive(err)
		}
		pulse := pulseOf(m)
		p.liveness.Heard(ctx, pulse)
		p.heard.Store(true)
		if err != nil || m.GetClose() {
			return p.finish(ctx, m.GetBegun())
		}
		if pulse != 0 && p.sleep(ctx) {
			return nil
		}
		if err := p.take(ctx, m); err != nil {
			return err
		}
	}
}

// finish gives unsettled messages back at once. It then waits until every settlement of
// the client is answered.
func (p *subscribeStream) finish(ctx context.Context, begun *perdurepb.Begun) error {
	p.over.Store(true)
	if begun == nil {
		p.detach()
	} else if err := p.leave(begun.GetIds()); err != nil {
		return err
	}
	return p.liveness.Settled(ctx, p.window)
}

// leave detaches a subscriber that names the messages that its program has begun.
func (p *subscribeStream) leave(ids []uint64) error {
	if len(ids)%2 != 0 || len(ids) > 2*streaming.MaxSettled || !slices.IsSorted(ids) || slices.Contains(ids, 0) || slices.Contains(ids, math.MaxUint64) {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "begun has %d ids; it needs at most %d ascending ranges, each with a first and a last id", len(ids), streaming.MaxSettled)
	}
	var begun []service.Range
	for r := range slices.Chunk(ids, 2) {
		begun = append(begun, service.Range{First: message.ID(r[0]), Last: message.ID(r[1])})
	}
	h := p.target.Service
	h.Group.Go(func(cluster.Now) {
		h.Core.Withdraw(p.sub)
		h.Core.Leave(p.sub.ID, begun)
	})
	return nil
}

func (p *subscribeStream) take(ctx context.Context, m *perdurepb.SubscribeRequest) error {
	switch {
	case m.GetOpen() != nil:
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "this subscribe stream is open already")
	case m.RelayWaits != nil:
		return p.liveness.Hold(func() error { return p.feed.hearRelay(ctx, m.GetRelayWaits()) })
	case m.GetSettle() == nil && m.GetCredit() == nil && m.GetSteer() == nil:
		return nil
	}
	settlement, err := p.settlement(m.GetSettle())
	if err != nil {
		return err
	}
	if settlement.Done != nil {
		if err := p.liveness.Acquire(ctx, p.window); err != nil {
			return err
		}
	}
	steer, err := p.steer(ctx, m.GetSteer())
	if err != nil {
		return err
	}
	err = p.liveness.Hold(func() error {
		select {
		case p.posted <- struct{}{}:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-p.target.Service.Group.Done():
			return cluster.ErrStopped
		}
	})
	if err != nil {
		return err
	}
	svc, settles, c := p.target.Service.Core, m.GetSettle() != nil, m.GetCredit()
	p.target.Service.Group.Go(func(now cluster.Now) {
		<-p.posted
		if settles {
			svc.Settle(p.sub.ID, settlement, now)
		}
		if steer != nil {
			svc.Steer(p.sub, *steer, now)
		}
		if c != nil {
			svc.GrantPassed(p.sub.ID, c.GetNonpersistentBytes())
			svc.SetBurst(p.sub.ID, c.GetBurst())
			svc.Grant(p.sub.ID, dispatch.Credit{Messages: c.GetMessages(), Bytes: min(c.GetBytes(), maxCreditBytes)})
		}
	})
	if weightOf(settlement)+8*len(m.GetSteer().GetPool().GetStreams()) <= lightSettlement {
		return nil
	}
	// The meter counts a frame until the next Recv. So a heavy settlement ends its turn before that.
	return p.liveness.Hold(func() error { return p.target.Service.Group.Do(ctx, func(cluster.Now) {}) })
}

// lightSettlement is the weight up to which settlements wait for their turn without being counted.
const lightSettlement = 512

// weightOf returns about how many bytes the lists of a settlement take.
func weightOf(s service.Settlement) int {
	n := 16 * len(s.Acks)
	for i := range s.Nacks {
		n += 64 + len(s.Nacks[i].Reason)
	}
	for i := range s.Rejects {
		n += 64 + len(s.Rejects[i].Reason)
	}
	return n
}

// settlement checks and translates the acknowledgements and nacks of a client.
func (p *subscribeStream) settlement(m *perdurepb.Settle) (service.Settlement, error) {
	s := service.Settlement{Now: m.GetNow()}
	bad := func(format string, args ...any) (service.Settlement, error) {
		return service.Settlement{}, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, format, args...)
	}
	if len(m.GetAcks())%2 != 0 {
		return bad("acks has %d ids; each range needs a first and a last id", len(m.GetAcks()))
	}
	if n := len(m.GetAcks())/2 + len(m.GetNacks()) + len(m.GetExtensions()) + len(m.GetRejects()); n > streaming.MaxSettled {
		return bad("a frame settles %d ranges, but at most %d are allowed; send several frames", n, streaming.MaxSettled)
	}
	if n := len(m.GetAcks()) / 2; n > 0 {
		s.Acks = make([]service.Range, 0, n)
	}
	for r := range slices.Chunk(m.GetAcks(), 2) {
		if r[0] > r[1] || r[0] == 0 {
			return bad("invalid ack: ids %d to %d", r[0], r[1])
		}
		s.Acks = append(s.Acks, service.Range{First: message.ID(r[0]), Last: message.ID(r[1])})
	}
	for _, n := range m.GetNacks() {
		if n.GetFirst() > n.GetLast() || n.GetFirst() == 0 || n.GetDelayMs() > maxNackDelay || len(n.GetReason()) > service.MaxReason {
			return bad("invalid nack: ids %d to %d, delay %d ms, a reason of %d bytes", n.GetFirst(), n.GetLast(), n.GetDelayMs(), len(n.GetReason()))
		}
		nack := service.Nack{
			Range: service.Range{First: message.ID(n.GetFirst()), Last: message.ID(n.GetLast())}, Delay: int64(n.GetDelayMs()) * 1e6, Reason: n.GetReason(),
		}
		switch {
		case n.GetRelease() && n.GetBegun():
			nack.How = service.Cancelled
		case n.GetRelease():
			nack.How = service.Released
		}
		s.Nacks = append(s.Nacks, nack)
	}
	for _, e := range m.GetExtensions() {
		if e.GetFirst() > e.GetLast() || e.GetFirst() == 0 || e.GetForMs() > maxNackDelay {
			return bad("invalid extension: ids %d to %d, for %d ms", e.GetFirst(), e.GetLast(), e.GetForMs())
		}
		s.Nacks = append(s.Nacks, service.Nack{
			Range: service.Range{First: message.ID(e.GetFirst()), Last: message.ID(e.GetLast())}, Delay: int64(e.GetForMs()) * 1e6, How: service.Extended,
		})
	}
	var err error
	if s.Rejects, err = p.rejected(m.GetRejects()); err != nil {
		return service.Settlement{}, err
	}
	if token := m.GetToken(); token != 0 {
		s.Done = func(owner, lost bool) { p.answer(token, owner, lost) }
	}
	return s, nil
}

// answer sends the result of a settlement. It runs in a turn of the group.
func (p *subscribeStream) answer(token uint64, owner, lost bool) {
	a := &perdurepb.Settled{Token: token}
	switch {
	case lost, !owner && p.continues:
		a.Error = fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "leadership was lost before the acknowledgement was applied").Proto()
	case !owner:
		a.Error = fault.Newf(perdurepb.Reason_REASON_NOT_OWNER, "another subscriber has some of these messages; the rest was settled").Proto()
	}
	p.out.Put(delivered{settled: a})
}

// rejected checks and translates the messages that a client rejects.
func (p *subscribeStream) rejected(list []*perdurepb.Reject) (rejects []service.Reject, err error) {
	for _, r := range list {
		if r.GetFirst() > r.GetLast() || r.GetFirst() == 0 || len(r.GetReason()) > service.MaxReason {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "invalid reject: ids %d to %d, a reason of %d bytes; at most %d are allowed", r.GetFirst(), r.GetLast(), len(r.GetReason()), service.MaxReason)
		}
		rejects = append(rejects, service.Reject{Range: service.Range{First: message.ID(r.GetFirst()), Last: message.ID(r.GetLast())}, Reason: r.GetReason()})
	}
	return rejects, nil
}
