package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// takeIdle is how long a takeStream stays open without calls.
const takeIdle = 30 * time.Second

// errIdle ends a takeStream that has no calls.
var errIdle = errors.New("client: no call uses the stream")

// takeKey names a takeStream of a client.
type takeKey struct{ endpoint, durable string }

func (k takeKey) validate() error {
	if err := cmp.Or(message.ValidName(k.endpoint), message.ValidName(k.durable)); err != nil {
		return clienterr.Refusal(ErrInvalidName, err, "%v", err)
	}
	return nil
}

// takeStream carries the takes and settlements of one durable to its leader. The first call starts it. It ends with
// the client, with a permanent error, or when it is idle; then the next call starts another one.
//
// When a link ends, the next one abandons the takes without an answer, and repeats them under new leases. It
// repeats settlements as they are. One goroutine, run, opens links and reads them. A second one sends.
type takeStream struct {
	takeKey
	c    *Client
	ctx  context.Context
	stop context.CancelCauseFunc
	done chan struct{} // closed when run has ended
	wake wakeUp        // of the sender

	mu struct {
		sync.Mutex
		over    bool  // it accepts no more calls
		down    error // why the last attempt to connect failed; nil while there is a link
		used    bool  // a call came since the sender has looked
		tickets uint64
		paused  int // releases that wait; see releaseExpired

		// Not sent on the present link.
		abandon []uint64
		settles []*settleCall
		takes   []*takeCall
		hurry   []uint64

		// Sent on it, and not answered.
		open    map[uint64]*takeCall   // by lease
		flights map[uint64]*takeFlight // by ticket
	}
}

// takeCall is a call of Take. The lock of its stream guards the fields after done.
type takeCall struct {
	options TakeOptions
	done    chan struct{}
	hurried bool   // its wait is over
	sent    bool   // to some server
	of      *grant // nil unless it is open
	taken   []Taken
	err     error
}

// takeFlight is a frame with a ticket.
type takeFlight struct {
	abandon []uint64
	settles []*settleCall
	since   time.Time
}

// takeLink is one stream of a takeStream.
type takeLink struct {
	*route.Link
	stream grpc.BidiStreamingClient[perdurepb.TakeRequest, perdurepb.TakeResponse]
	opened *perdurepb.TakeOpened
}

// submit hands calls to the stream of a durable, and starts it if necessary. joined says that it was there.
func (c *Client) submit(key takeKey, settle *settleCall, take *takeCall) (s *takeStream, joined bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return nil, false, ErrClosed
	}
	if s = c.mu.takeStreams[key]; s != nil {
		if joined, err = s.add(settle, take); joined || err != nil {
			return s, joined, err
		}
	}
	s = &takeStream{takeKey: key, c: c, done: make(chan struct{}), wake: newWakeUp()}
	s.ctx, s.stop = context.WithCancelCause(c.ctx)
	s.mu.open, s.mu.flights = map[uint64]*takeCall{}, map[uint64]*takeFlight{}
	c.mu.takeStreams[key], c.mu.children[s] = s, struct{}{}
	_, err = s.add(settle, take)
	c.spawned.Go(s.run)
	return s, false, err
}

// add queues calls, and reports whether the stream accepts them.
func (s *takeStream) add(settle *settleCall, take *takeCall) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.over {
		return false, nil
	}
	if take != nil {
		if len(s.mu.takes)+len(s.mu.open) >= MaxWaitingTakes {
			e := clienterr.Refusal(ErrOverloaded, nil, "%d takes of this client wait already, which is its limit; try later", MaxWaitingTakes)
			e.Retryable = true
			return false, e
		}
		s.mu.takes = append(s.mu.takes, take)
	}
	if settle.done != nil {
		s.mu.settles = append(s.mu.settles, settle)
	}
	s.mu.used = true
	s.wake.nudge()
	return true, nil
}

// await waits for the answers to calls that add has accepted.
func (s *takeStream) await(ctx context.Context, settle *settleCall, take *takeCall) (results []error, taken []Taken, err error) {
	if take != nil && take.options.Wait > 0 {
		defer time.AfterFunc(take.options.Wait, func() { s.hurry(take) }).Stop()
	}
	if settle.done != nil {
		select {
		case <-settle.done:
		case <-ctx.Done():
			s.leaveSettle(ctx, settle)
		}
		if settle.err != nil {
			s.leaveTake(take, settle.err, true)
			return nil, nil, settle.err
		}
	}
	if take == nil {
		return settle.results, nil, nil
	}
	select {
	case <-take.done:
	case <-ctx.Done():
		s.leaveTake(take, s.gaveUp(ctx), false)
	}
	taken, take.taken = take.taken, nil // the runtime keeps a stopped timer for a while, and with it the take
	return settle.results, taken, take.err
}

// gaveUp returns the error of a call whose ctx has ended.
func (s *takeStream) gaveUp(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.down != nil {
		return route.EndOf(ctx, s.mu.down)
	}
	return context.Cause(ctx)
}

// refusedUnsent reports whether the stream has ended with a server's final refusal before it sent the calls. If so,
// it makes them ready for another stream.
func (s *takeStream) refusedUnsent(settle *settleCall, take *takeCall) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	why, refused := errors.AsType[*Error](context.Cause(s.ctx))
	if !refused || why.Retryable || settle.sent || take != nil && take.sent {
		return false
	}
	if settle.done != nil {
		settle.done, settle.err, settle.left = make(chan struct{}), nil, false
	}
	if take != nil {
		take.done, take.err = make(chan struct{}), nil
	}
	return true
}

// hurry ends the wait of a take.
func (s *takeStream) hurry(take *takeCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.over {
		return // another stream may have the take now
	}
	if take.hurried = true; take.of != nil && !closed(take.done) {
		s.mu.hurry = append(s.mu.hurry, take.of.lease)
		s.wake.nudge()
	}
}

func closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// leaveTake ends a take for its caller, and abandons its lease. If it has its answer, that happens only if the
// caller does not want the answer.
func (s *takeStream) leaveTake(take *takeCall, err error, unwanted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if take == nil || closed(take.done) && !unwanted {
		return
	}
	if at := slices.Index(s.mu.takes, take); at >= 0 {
		s.mu.takes = slices.Delete(s.mu.takes, at, at+1)
	}
	s.endTake(take, err)
}

// endTake fails a take that is not queued. The lock is held.
func (s *takeStream) endTake(take *takeCall, err error) {
	s.abandon(take)
	if take.err = err; !closed(take.done) {
		close(take.done)
	}
}

// abandon gives up the lease under which a take was sent, if any. The lock is held.
func (s *takeStream) abandon(take *takeCall) {
	if take.of != nil {
		delete(s.mu.open, take.of.lease)
		s.mu.abandon = append(s.mu.abandon, take.of.lease)
		s.wake.nudge()
	}
	take.of, take.taken = nil, nil
}

// leaveSettle ends a call for its caller, whose ctx has ended.
func (s *takeStream) leaveSettle(ctx context.Context, call *settleCall) {
	err := s.gaveUp(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := slices.Index(s.mu.settles, call); at >= 0 {
		s.mu.settles = slices.Delete(s.mu.settles, at, at+1)
	}
	call.fail(err)
}

// fail ends a call without results, unless it has ended. The lock is held.
func (call *settleCall) fail(err error) {
	if closed(call.done) {
		return
	}
	if call.err, call.left = err, true; call.sent && !errors.Is(err, ErrNoSuchDurable) {
		call.err = clienterr.Unknown(err)
	}
	close(call.done)
}

func (s *takeStream) uses() string { return s.endpoint }

// Close ends the takes, and gives the server a moment to confirm that and the settlements. Only Client.Close
// calls it, once.
func (s *takeStream) Close(context.Context) error {
	s.mu.Lock()
	s.mu.over = true
	s.endTakes(ErrClosed)
	s.endIfIdle()
	s.mu.Unlock()
	awaitGrace(s.done)
	s.stop(ErrClosed)
	<-s.done
	return nil
}

// endTakes fails all takes. The lock is held.
func (s *takeStream) endTakes(err error) {
	for _, take := range slices.AppendSeq(s.mu.takes, maps.Values(s.mu.open)) {
		s.endTake(take, err)
	}
	s.mu.takes = nil
}

// busy reports whether the stream has something to send, or waits for an answer. The lock is held.
func (s *takeStream) busy() bool {
	return len(s.mu.abandon)+len(s.mu.settles)+len(s.mu.takes)+len(s.mu.open)+len(s.mu.flights)+s.mu.paused > 0
}

// endIfIdle ends the stream unless it is busy. The lock is held.
func (s *takeStream) endIfIdle() {
	if !s.busy() {
		s.mu.over = true
		s.stop(errIdle)
	}
}

// run serves the stream, and fails its calls when it has ended.
func (s *takeStream) run() {
	defer close(s.done)
	down := func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.down = err
		s.endIfIdle()
	}
	stream := route.Resumable[*takeLink]{
		Target: s.c.router.LeaderOf(s.endpoint), Life: s.ctx, Policy: route.ResumeAlways, Open: s.openLink, Serve: s.serve,
		Resuming: down, Failed: down,
	}
	err := stream.Read()
	s.mu.Lock()
	s.mu.over = true
	s.stop(err)
	s.endTakes(err)
	for _, call := range s.mu.settles {
		call.fail(err)
	}
	s.mu.settles = nil
	s.mu.Unlock()
	s.c.mu.Lock()
	if s.c.mu.takeStreams[s.takeKey] == s {
		delete(s.c.mu.takeStreams, s.takeKey)
	}
	s.c.mu.Unlock()
	s.c.release(s)
}

// openLink opens a stream at one server.
func (s *takeStream) openLink(ctx context.Context, to *route.Link) (*takeLink, error) {
	l := &takeLink{Link: to}
	err := l.Handshake(ctx, func(messages perdurepb.MessagesClient) (err error) {
		if l.stream, err = messages.Take(l.Ctx); err != nil {
			return err
		}
		_ = l.stream.Send(&perdurepb.TakeRequest{Endpoint: s.endpoint, Durable: s.durable, Name: s.c.cfg.Name, Process: s.c.process}) // Recv has the reason
		first, err := l.stream.Recv()
		l.opened = first.GetOpened()
		return err
	})
	if err != nil {
		return nil, err
	}
	l.Watch(l.opened.GetHeartbeatMs(), l.opened.GetTimeoutMs())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.down = nil
	s.wake.nudge()
	return l, nil
}

// serve returns why a link has ended. It queues everything again that has no answer.
func (s *takeStream) serve(l *takeLink) error {
	err := l.Converse(func() { s.send(l) }, func() error { return s.receive(l) })
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, take := range s.mu.open {
		s.abandon(take)
		s.mu.takes = append(s.mu.takes, take)
	}
	var again []*settleCall
	for _, ticket := range slices.Sorted(maps.Keys(s.mu.flights)) {
		f := s.mu.flights[ticket]
		s.mu.abandon = append(s.mu.abandon, f.abandon...)
		again = append(again, slices.DeleteFunc(f.settles, func(call *settleCall) bool { return call.left })...)
	}
	clear(s.mu.flights)
	s.mu.settles, s.mu.hurry = append(again, s.mu.settles...), nil
	if errors.Is(err, ErrDurableDeleted) || errors.Is(err, ErrNoSuchStore) || errors.Is(err, ErrNoSuchEndpoint) {
		return route.Reopen(err) // some calls may be later than that, and mean a new durable of the same name
	}
	return err
}

// send sends calls and heartbeats until the link ends.
func (s *takeStream) send(l *takeLink) {
	tick := time.NewTicker(route.Beat(l.opened.GetHeartbeatMs()))
	defer tick.Stop()
	for used := time.Now(); ; {
		var frame *perdurepb.TakeRequest
		select {
		case <-s.wake:
			runtime.Gosched() // callers that have just got an answer may join the frame
			frame = s.nextFrame(l)
		case <-tick.C:
			frame, used = new(perdurepb.TakeRequest), s.look(l, used)
		case <-l.Ctx.Done():
			return
		}
		if frame != nil && l.stream.Send(frame) != nil {
			return // receive finds out why
		}
	}
}

// look does what is due between calls. It gets and returns when the stream was used last.
func (s *takeStream) look(l *takeLink, used time.Time) time.Time {
	s.mu.Lock()
	owed, now := len(s.mu.flights) > 0, time.Now()
	oldest := now
	for _, f := range s.mu.flights {
		if f.since.Before(oldest) {
			oldest = f.since
		}
	}
	if s.mu.used || s.busy() {
		s.mu.used, used = false, now
	} else if now.Sub(used) > takeIdle {
		s.endIfIdle()
	}
	s.mu.Unlock()
	l.Late(oldest)
	if l.MayMove(owed) {
		l.Move()
	}
	return used
}

// nextFrame returns a frame with the calls that wait, or nil. A take follows the settlements that came before it.
func (s *takeStream) nextFrame(l *takeLink) *perdurepb.TakeRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.abandon)+len(s.mu.settles)+len(s.mu.takes)+len(s.mu.hurry) == 0 {
		return nil
	}
	frame, f := new(perdurepb.TakeRequest), takeFlight{}
	n := min(len(s.mu.abandon), MaxWaitingTakes)
	f.abandon, s.mu.abandon = s.mu.abandon[:n:n], s.mu.abandon[n:]
	n = 0
	for room := MaxSettlements; n < len(s.mu.settles) && s.mu.settles[n].messages <= room; n++ {
		call := s.mu.settles[n]
		call.repeated, call.sent, room = call.sent, true, room-call.messages
		frame.Settlements = append(frame.Settlements, call.runs...)
	}
	f.settles, s.mu.settles = s.mu.settles[:n:n], s.mu.settles[n:]
	if len(f.abandon)+len(f.settles) > 0 {
		s.mu.tickets++
		s.mu.flights[s.mu.tickets] = &takeFlight{f.abandon, f.settles, time.Now()}
		frame.Abandon, frame.Ticket = f.abandon, s.mu.tickets
	}
	if len(s.mu.abandon)+len(s.mu.settles) > 0 || len(frame.Settlements) > MaxSettlements/2 { // the takes may not fit beside so many
		s.wake.nudge()
		return frame
	}
	frame.Hurry = slices.DeleteFunc(s.mu.hurry, func(lease uint64) bool { return s.mu.open[lease] == nil })
	for _, take := range s.mu.takes {
		o, lease := &take.options, rand.Uint64()|leaseBit
		take.of = &grant{takeKey: s.takeKey, lineage: l.opened.GetLineage(), lease: lease, ordered: l.opened.GetOrdered()}
		take.sent, s.mu.open[lease] = true, take
		frame.Takes = append(frame.Takes, &perdurepb.Take{
			Lease: lease, MaxMessages: uint32(max(o.Max, 1)), MaxBytes: uint64(o.MaxBytes), LeaseMs: milliseconds(o.Lease), Worker: o.Worker,
			Caller: o.Caller.proto(),
		})
		if take.hurried {
			frame.Hurry = append(frame.Hurry, lease)
		}
	}
	clear(s.mu.takes)
	s.mu.takes, s.mu.hurry = s.mu.takes[:0], nil
	return frame
}

// receive hands answers to the callers that wait, and returns why the link has ended.
func (s *takeStream) receive(l *takeLink) error {
	for {
		frame, err := l.stream.Recv()
		if err != nil {
			return l.Reason(err)
		}
		l.Heard()
		if err := s.answer(frame); err != nil {
			return clienterr.Temporary(ErrCorrupt, err, "server %s has sent messages that do not decode: %v", l.Address, err)
		}
	}
}

// releaseExpired gives back messages that have expired on their way, after releasePause. Some rules keep an expired message
// for its holder, so the end of the lease would count as a failed delivery. The lock is held.
func (s *takeStream) releaseExpired(of *grant, ids idRanges) {
	call := &settleCall{messages: ids.messages(), results: make([]error, ids.messages()), done: make(chan struct{})}
	for _, r := range ids {
		call.runs = append(call.runs, &perdurepb.LeaseSettlement{
			Verb: perdurepb.LeaseSettlement_VERB_RELEASE, Lineage: of.lineage, Lease: of.lease, First: uint64(r.first), Last: uint64(r.last),
		})
	}
	s.mu.paused++
	time.AfterFunc(releasePause, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.paused--
		s.mu.settles = append(s.mu.settles, call)
		s.wake.nudge()
	})
}

// answer takes a frame of the server. It ignores the answers to abandoned takes.
func (s *takeStream) answer(frame *perdurepb.TakeResponse) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range frame.GetBatches() {
		if take := s.mu.open[b.GetLease()]; take != nil {
			var expired idRanges
			if take.taken, expired, err = appendTaken(take.taken, take.of, b); err != nil {
				return err
			}
			if len(expired) > 0 {
				s.releaseExpired(take.of, expired)
			}
		}
	}
	for _, o := range frame.GetOutcomes() {
		take := s.mu.open[o.GetLease()]
		if take == nil {
			continue
		}
		delete(s.mu.open, o.GetLease())
		take.of.limit = time.Duration(o.GetAckTimeoutMs()) * time.Millisecond
		switch take.of.time = time.Duration(o.GetLeaseMs()) * time.Millisecond; {
		case o.GetError() != nil:
			take.of, take.err = nil, clienterr.Of(o.GetError())
		case len(take.taken) == 0 && o.GetLeaseMs() != 0: // its messages have expired or were deleted, and others may follow
			take.of, take.taken, s.mu.takes = nil, nil, append(s.mu.takes, take)
			s.wake.nudge()
			continue
		}
		close(take.done)
	}
	for _, r := range frame.GetResults() {
		if f := s.mu.flights[r.GetTicket()]; f != nil {
			delete(s.mu.flights, r.GetTicket())
			refusals := r.GetRefusals()
			for _, call := range f.settles {
				if refusals = call.refuse(refusals); !call.left {
					close(call.done)
				}
			}
		}
	}
	if s.mu.over {
		s.endIfIdle()
	}
	return nil
}
