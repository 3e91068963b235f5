package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/idle"
	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/internal/recycle"
	"github.com/perdure/perdure/internal/usertext"
)

// staleTerm is how long a server with a lower term than the last leader counts as a
// deposed leader that does not know it yet.
const staleTerm = 10 * time.Second

// subscribeLink is a subscription's stream.
type subscribeLink struct {
	*route.Link
	stream  grpc.BidiStreamingClient[perdurepb.SubscribeRequest, perdurepb.SubscribeResponse]
	opened  *perdurepb.SubscribeOpened
	history uint64      // of the subscription, when the stream began
	wake    *idle.Alarm // of the sender
	sender  sync.WaitGroup
	idler   lean.Idler
	owed    time.Time // since when the server owes the answer to a settlement; zero if it does not

	idle   bool        // the stream began without credit in messages
	moving atomic.Bool // the stream is being closed, and a direct one takes its place
	left   bool        // the server has ended the stream after the client's close
	lost   error       // why the server delivers no more; the subscription's lock guards it

	// crossed are the messages of earlier streams that the program has given back on this one. A copy
	// may have been on its way, and then the server sends a second one. Only its set of ids is used.
	crossed echoes

	prefetch prefetch
	token    atomic.Uint64 // of the subscriber's group; 0 while it waits, or is in none
}

// target returns the server that the subscription needs.
func (s *Subscription) target() route.Target {
	return route.Target{Router: s.c.router, Endpoint: s.endpoint, Retry: s.cfg.retry}
}

// run serves the stream until the subscription ends, and then calls unfollow. It returns early while the
// server rests, and the next frame starts it again.
func (s *Subscription) run(stream *route.Resumable[*subscribeLink], unfollow func() bool) {
	err := stream.Run()
	for errors.Is(err, idle.ErrResting) {
		if stream.Current.idler.Sleep(func() { go s.run(stream, unfollow) }) {
			return
		}
		err = stream.Run()
	}
	defer close(s.done)
	defer unfollow()
	s.mu.Lock()
	answered := stream.Current.left && s.mu.ending != crashing
	s.mu.Unlock()
	s.c.noteClosed(s.id, answered)
	s.streamEnded(err)
}

// streamEnded ends the subscription, whose stream has ended for good. It reports a reason that the
// program has not caused.
func (s *Subscription) streamEnded(err error) {
	if s.unsubscribed(err) {
		err = ErrClosed
	}
	if !errors.Is(err, ErrClosed) {
		s.c.cfg.Log.Error("subscription ended", "endpoint", s.endpoint, "durable", s.Durable(), "err", err)
	}
	if errors.Is(err, ErrForceClosed) {
		s.c.events.taken(s)
	}
	s.end(err)
}

// serve sends settlements and reads frames, and returns why the link has ended, or idle.ErrResting.
func (s *Subscription) serve(l *subscribeLink) error {
	s.startSender(l)
	err := s.receive(l)
	if errors.Is(err, idle.ErrResting) {
		return err
	}
	l.finish()
	if s.deposed(err) {
		err = route.Reopen(notItsTurn(err))
	}
	if closed := s.detach(err); closed || s.ctx.Err() != nil {
		return ErrClosed
	}
	return err
}

// open returns the request of the subscriber.
func (s *Subscription) open() *perdurepb.SubscribeOpen {
	open := &perdurepb.SubscribeOpen{
		Holder: s.holder(), Endpoint: s.endpoint, Durable: s.cfg.durable, Subscriber: s.cfg.subscriber,
		Kind: s.cfg.kind.proto(), Matcher: s.cfg.matcher, Process: s.c.process, Name: s.c.cfg.Name, Turn: s.turn(),
		CreditMessages: uint64(s.cfg.prefetch), CreditBytes: uint64(s.cfg.prefetchBytes), MustExist: s.cfg.mustExist, NoLocal: s.cfg.noLocal, NonpersistentBytes: nonPersistentRoom, From: s.cfg.from,
	}
	open.Idle = s.beginsIdle()
	if last := s.opened(); last != nil {
		open.ResumesDurable, open.ResumesLineage = last.DurableId, last.Lineage
	}
	s.declare(open)
	return open
}

// openLink opens a stream at one server.
func (s *Subscription) openLink(ctx context.Context, to *route.Link) (*subscribeLink, error) {
	open := s.open()
	l := &subscribeLink{Link: to, idle: open.Idle, wake: idle.NewAlarm(), prefetch: newPrefetch()}
	err := l.Handshake(ctx, func(messages perdurepb.MessagesClient) (err error) {
		subscribe := messages.Subscribe
		if open.Turn != nil {
			subscribe = messages.SubscribeInTurn
		}
		if l.stream, err = subscribe(l.Ctx); err != nil {
			return err
		}
		_ = l.stream.Send(&perdurepb.SubscribeRequest{Open: open}) // Recv has the reason if it fails
		for l.opened == nil {
			response, err := l.stream.Recv()
			if err != nil {
				return err
			}
			if response.Error != nil {
				return clienterr.Of(response.Error)
			}
			l.opened = response.Opened
		}
		if err := s.checkTerm(l); err != nil {
			return err
		}
		return s.checkPool(l)
	})
	if s.deposed(err) {
		err = notItsTurn(err)
	}
	if err != nil {
		return nil, err
	}
	l.Watch(l.opened.HeartbeatMs, l.opened.TimeoutMs)
	l.joinPulse()
	s.attach(l)
	return l, nil
}

// checkTerm refuses a leader of an earlier term: it was deposed and may deliver
// messages that were already settled at the next leader. A cluster that was formed again
// starts with low terms, and the durable then has another lineage. In case it has not, an earlier term is accepted after staleTerm.
func (s *Subscription) checkTerm(l *subscribeLink) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	same := s.mu.opened != nil && s.mu.opened.Lineage == l.opened.Lineage
	if same && l.opened.Term < s.mu.term && l.opened.DurableId == s.mu.durable && time.Since(s.mu.termSeen) < staleTerm {
		return &Error{Reason: "NOT_LEADER", Retryable: true, Message: fmt.Sprintf("server %s leads in term %v, the last leader in %v",
			l.Address, usertext.Term(l.opened.Term), usertext.Term(s.mu.term))}
	}
	return nil
}

// attach makes l the stream of the subscription. Acknowledgements that the last
// stream did not confirm are sent first.
func (s *Subscription) attach(l *subscribeLink) {
	s.c.cfg.Log.Info("subscription connected", "endpoint", s.endpoint, "durable", l.opened.Durable, "server", l.Address, "relay", l.Path.Load().Relay())
	s.down.clear()
	if before := s.opened(); before != nil && before.Store == l.opened.Store && (l.opened.Created || l.opened.Expired) {
		s.reportExpiry(l.opened)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.opened != nil && !continues(s.mu.opened, l.opened) {
		// The durable was rewound, or its store has other content. Earlier deliveries
		// no longer count: their messages are gone or will be redelivered, and their ids
		// may name other messages.
		s.mu.ledger.fail(errReplaced)
		s.mu.holding.clear()
		s.mu.history++
	}
	l.history = s.mu.history
	s.mu.link, s.mu.opened, s.mu.waitsSince = l, l.opened, l.opened.WaitsSince
	l.token.Store(l.opened.Token)
	s.holdUnder(l.opened.Token)
	s.mu.term, s.mu.termSeen, s.mu.durable = l.opened.Term, time.Now(), l.opened.DurableId
	s.mu.passed = 0
	given := s.mu.ledger.givenBack()
	again := s.mu.ledger.restart()
	if l.opened.Resumed {
		s.resume(given, again)
	}
	s.openCredit(l)
	s.mu.echoes = echoes{ranges: again, open: len(again) > 0}
	if s.mu.ledger.idle() || s.mu.flushers > 0 {
		s.mu.settled.wake() // no answer will come that would wake them
	}
	l.wake.Wake()
	s.c.observer.look()
}

// reportExpiry tells the program that it continues with a new durable.
func (s *Subscription) reportExpiry(o *perdurepb.SubscribeOpened) {
	s.c.cfg.Log.Warn("the durable had expired or was lost, and its messages are gone", "endpoint", s.endpoint, "durable", o.Durable)
	s.c.events.add(Event{
		Name: EventDataLoss, Reason: ReasonDurableGone, Endpoint: s.endpoint, Store: o.Store, Durable: o.Durable,
		Message: fmt.Sprintf("durable %q of store %q had expired or was lost; the new one lacks the messages until now", o.Durable, o.Store),
	})
}

// detach drops the stream and its deliveries that were not handed out. It reports
// whether the subscription is over, because it is being closed and needs no other
// stream to send acknowledgements.
func (s *Subscription) detach(err error) bool {
	if s.ctx.Err() == nil {
		s.c.cfg.Log.Info("subscription's stream ended", "endpoint", s.endpoint, "err", err)
		s.down.set(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.termSeen = time.Now()
	s.losePassed()
	if s.dropPrefetched(); errors.Is(err, ErrDisconnected) {
		s.mu.holding.clear() // an operator has taken the messages from the program
	}
	s.mu.left = s.mu.ending.closes() && s.mu.link != nil && s.mu.link.left
	s.mu.link, s.mu.queue = nil, nil
	s.endCredit()
	s.c.observer.look()
	return s.mu.ending.closes() && !s.needsFlushStream()
}

// needsFlushStream reports whether Close must open another stream, to send unconfirmed
// acknowledgements. Abandon needs one until a server has answered. On a standard durable, that stream would end the subscription of a
// newer subscriber. So the client does not send them there, and the messages may be
// redelivered. The caller holds the lock.
func (s *Subscription) needsFlushStream() bool {
	needed := !s.mu.ledger.idle()
	if s.mu.ending == crashing {
		needed = !s.mu.left
	}
	return needed && s.mu.opened.Kind != perdurepb.Kind_KIND_STANDARD
}

// opened returns the server's description of the durable.
func (s *Subscription) opened() *perdurepb.SubscribeOpened {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.opened
}

// startSender starts the sender of a link, unless it has one.
func (s *Subscription) startSender(l *subscribeLink) {
	if l.wake.Start != nil {
		return
	}
	send := func() {
		if sleeps := s.sendLoop(l); !sleeps {
			l.sender.Done()
		}
	}
	l.sender.Add(1)
	l.wake.Start = func() { go send() }
	l.wake.Start()
}

// finish ends the link, and waits for its sender.
func (l *subscribeLink) finish() {
	l.Share.Load().Leave()
	l.End()
	if slept := l.wake.Interrupt(); !slept {
		l.sender.Wait()
	}
}

// sendLoop sends settlements and credit when woken, sends heartbeats, and at the
// end asks the server to close. It reports whether it has only returned to sleep.
func (s *Subscription) sendLoop(l *subscribeLink) (sleeps bool) {
	tick := time.NewTicker(route.Beat(l.opened.HeartbeatMs))
	defer tick.Stop()
	cork, share := lean.CorkOf(l.stream.Context()), l.Share.Load()
	sent := false // since the last tick
	for {
		silent := false
		select {
		case <-l.wake.C:
		case <-tick.C:
			silent = true
		case <-l.prefetch.timer.C:
			s.renew(l)
		case <-l.Ctx.Done():
			return false
		}
		frames, closes := s.flush(l, silent)
		switch due := silent && !sent; {
		case closes:
			share.SetQuiet(false)
			frames = append(frames, &perdurepb.SubscribeRequest{Close: true, Begun: s.begun()})
		case len(frames) > 0:
			share.SetQuiet(false)
		case (due || share.Quiet()) && s.rest(l):
			frames = append(frames, &perdurepb.SubscribeRequest{Heartbeat: true, Pulse: share.ID()})
		case due:
			frames = append(frames, &perdurepb.SubscribeRequest{Heartbeat: true})
		}
		sent = len(frames) > 0 && !silent
		if len(frames) > 1 {
			cork.Hold()
		}
		for _, f := range frames {
			if l.stream.Send(f) != nil {
				return false // receive finds out why
			}
		}
		cork.Flush()
		if closes {
			_ = l.stream.CloseSend() // receive finds out why it failed
			return false
		}
		if share.Quiet() && l.Ctx.Err() == nil && l.wake.Sleep() {
			return true
		}
	}
}

// flush returns what is to be sent now. tick says that it is also time to see whether the
// server answers.
func (s *Subscription) flush(l *subscribeLink, tick bool) (frames []*perdurepb.SubscribeRequest, closes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.link != l {
		return nil, false
	}
	if tick && !l.owed.IsZero() {
		l.Late(l.owed)
	}
	// The subscriber closes this stream, so it must hold nothing.
	// Between the two streams, a standby would take the durable over.
	if tick && !s.cfg.standby && s.drained() && !slices.ContainsFunc(s.mu.queue, (*chunk).holds) && l.MayMove(false) {
		l.moving.Store(true)
	}
	s.mu.timed = false
	frames = s.mu.ledger.flush()
	if !s.mu.ending.closes() {
		frames = s.appendCredit(frames)
	}
	s.mu.echoes.flushed(s.mu.ledger.token)
	if l.owed.IsZero() && s.mu.ledger.unanswered() {
		l.owed = time.Now()
	}
	if tick && isLost(s.mu.err) && s.drained() {
		s.mu.ending.advance(closing)
	}
	return frames, s.mu.ending.closes() || l.moving.Load()
}

// receive reads frames until the stream ends, and returns why it did. It returns idle.ErrResting after a shared heartbeat.
func (s *Subscription) receive(l *subscribeLink) error {
	received, share := new(perdurepb.DeliveryFrame), l.Share.Load()
	into, pooled := any(received), &recycle.Receiver{Frame: received}
	if s.cfg.gateway.Recycle {
		into = pooled
	}
	for frame := &received.SubscribeResponse; ; {
		err := l.stream.RecvMsg(into)
		if l.left = errors.Is(err, io.EOF); l.left && l.moving.Load() {
			l.Move()
		} else if l.left {
			return &Error{Reason: "UNAVAILABLE", Retryable: true, Message: fmt.Sprintf("server %s ended the stream", l.Address)}
		}
		if err != nil {
			return l.Reason(err)
		}
		share.Heard(frame.Rests)
		if share.Covered() {
			l.Pause()
			return idle.ErrResting
		}
		l.Heard()
		switch {
		case frame.Error != nil:
			err := clienterr.Of(frame.Error)
			if !isLost(err) {
				return err
			}
			s.meetLost(l, err)
		case frame.Opened != nil:
			s.activated(l, frame.Opened.Token)
		case frame.Settled != nil:
			if err := s.confirmed(l, frame.Settled); err != nil {
				return err
			}
		case frame.Steered != nil:
			s.takeSteered(frame.Steered)
		case frame.Delivery.GetNonpersistent():
			if err := s.receivePassed(l, frame); err != nil {
				return err
			}
		case frame.Delivery != nil:
			if err := s.deliver(l, frame, pooled.Memory); err != nil {
				return err
			}
		}
		if share.Quiet() && !frame.Heartbeat {
			l.wake.Wake()
		}
	}
}

// meetLost records that the next messages are lost. The program first gets those that have arrived, and the stream
// stays open until it has settled them.
func (s *Subscription) meetLost(l *subscribeLink, err error) {
	s.c.cfg.Log.Error("subscription ends at lost messages", "endpoint", s.endpoint, "durable", l.opened.Durable, "err", err)
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.lost = err; len(s.mu.queue) == 0 {
		s.halt(err)
	}
}

// confirmed takes the answer to a settlement. An error ends the stream; the
// next one settles again.
func (s *Subscription) confirmed(l *subscribeLink, f *perdurepb.Settled) error {
	var err error
	if f.Error != nil {
		refused := clienterr.Of(f.Error)
		if refused.Retryable {
			return refused
		}
		err = refused
		s.c.cfg.Log.Debug("settlement refused", "endpoint", s.endpoint, "err", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.mu.ledger.waiting[f.Token]; a != nil && err != nil {
		// The caller of AckSync hears that this acknowledgement failed, and may undo its
		// work. So a redelivered copy must reach the application.
		s.mu.echoes.remove(a.ids)
	}
	held := s.mu.ledger.withholds()
	s.mu.ledger.settled(f.Token, err)
	if l.owed = (time.Time{}); s.mu.ledger.unanswered() {
		l.owed = time.Now()
	}
	if e := &s.mu.echoes; !e.empty() && !e.open && s.mu.ledger.confirmed(e.token) {
		*e = echoes{}
	}
	if held {
		s.nudgeLocked()
	}
	if s.mu.ledger.idle() || s.mu.flushers > 0 {
		s.mu.settled.wake()
	}
	return nil
}

// deliver puts a frame of messages into the queue. memory is as in a chunk.
func (s *Subscription) deliver(l *subscribeLink, frame *perdurepb.SubscribeResponse, memory []byte) error {
	c, err := newChunk(s, l, frame)
	if err != nil {
		return clienterr.Temporary(ErrCorrupt, err, "delivery from server %s: %v", l.Address, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.memory = memory
	s.mu.credit.Received(c.left, frame.Delivery.Bytes)
	s.mu.seat.count(c.left)
	s.mu.awaited, s.mu.busy = frame.Delivery.Awaited, true
	if !s.mu.echoes.empty() {
		if copies := s.dropEchoes(c); len(copies) > 0 {
			s.mu.ledger.again(copies)
			l.wake.Wake()
		}
	}
	s.prefetched(c)
	if s.hold(c); c.left < c.count {
		l.wake.Wake() // the copies have freed credit
	}
	if s.mu.err != nil || l.moving.Load() {
		return nil // the server takes the messages back when the stream is closed
	}
	s.mu.queue = append(s.mu.queue, c)
	s.passOn()
	return nil
}
