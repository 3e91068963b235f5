package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// publishLink is a publisher's stream. The publisher's lock guards sending and the
// fields after it.
type publishLink struct {
	*route.Link
	stream   grpc.BidiStreamingClient[perdurepb.PublishRequest, perdurepb.PublishResponse]
	opened   *perdurepb.PublishOpened
	asked    uint64 // the session that was asked for
	unfit    error  // why the publisher cannot use the stream; nil if it is attached
	wake     wakeUp
	sending  bool          // a goroutine is in Send, without the lock
	idle     chan struct{} // closed when Send has returned; nil if no one waits for that
	sent     bool          // since the sender looked last
	asking   bool          // a request for the time is unanswered
	inFlight int           // batches and requests that the server has not answered
	progress time.Time     // when it answered last, or began to owe an answer
	fastest  time.Duration // the least time for a confirmation; 0 before the first one
	wakes    time.Time     // the moment of the last timer that due has set
	drained  chan struct{} // Close waits here until the stream has ended
	handed   uint64        // the last batch that was sent to an endpoint that confirms nothing
	done     uint64        // the last of these that the server has reported; used by the receiver
	over     bool          // the server ended the stream without an error
	request  perdurepb.PublishRequest
	received perdurepb.OutcomeFrame
}

// stream returns the publisher's stream. It outlasts the retry duration, which limits only how long each
// message waits.
func (p *Publisher) stream() *route.Resumable[*publishLink] {
	return &route.Resumable[*publishLink]{
		Target: route.Target{Router: p.c.router, Endpoint: p.endpoint, Retry: p.cfg.retry},
		Life:   p.ctx, Policy: route.ResumeForever, Open: p.openLink, Serve: p.serve,
		Failed: p.noteOutage,
	}
}

// noteOutage records why a try to connect has failed. It logs that if a message has waited for long.
func (p *Publisher) noteOutage(err error) {
	p.mu.Lock()
	p.mu.down = err
	oldest := p.oldest()
	waits := oldest != nil && time.Since(oldest.born) >= quietOutage
	p.mu.Unlock()
	if waits {
		p.c.logWait(waitKind{endpoint: p.endpoint}, err)
	}
}

// oldest returns the oldest batch that has no outcome, or nil.
func (p *Publisher) oldest() *batch {
	if len(p.mu.win.batches) > 0 {
		return p.mu.win.batches[0]
	}
	return p.mu.opening
}

// run serves the stream until the publisher ends.
func (p *Publisher) run(stream *route.Resumable[*publishLink]) {
	defer close(p.done)
	err := stream.Run()
	if p.ctx.Err() == nil {
		p.c.cfg.Log.Error("publisher ended", "endpoint", p.endpoint, "err", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end(err)
}

// serve sends batches and reads outcomes, and returns why the link has ended.
func (p *Publisher) serve(l *publishLink) error {
	err := l.unfit
	if err != nil {
		l.End()
	} else {
		err = l.Converse(func() { p.sendLoop(l) }, func() error { return p.receive(l) })
		if drained := p.detach(l, err); drained != nil {
			close(drained)
			<-p.ctx.Done() // Close ends the publisher, so it needs no other stream
		}
	}
	return cmp.Or(context.Cause(p.ctx), err)
}

// openLink opens a stream at one server, resuming the session if there is one.
func (p *Publisher) openLink(ctx context.Context, to *route.Link) (*publishLink, error) {
	p.mu.Lock()
	open := &perdurepb.PublishOpen{
		Endpoint: p.endpoint, StoreId: p.mu.win.store,
		Session: p.mu.win.session, Epoch: p.mu.win.epoch, Name: p.c.cfg.Name, Process: p.c.process,
		Confirm: p.cfg.confirm, Nonpersistent: p.cfg.nonpersistent, BySubject: p.cfg.bySubject, MustBeWanted: p.cfg.mustBeWanted,
		Lineage: p.mu.place.lineage,
		// Once a bound publisher has begun, a loss would give its batches other numbers.
		CrossesForks: !p.bound() || p.mu.win.foreign && p.cfg.lineage != 0,
	}
	open.FirstUnconfirmed, open.Unconfirmed = p.mu.win.first, uint32(p.mu.win.sent())
	p.mu.Unlock()
	l := &publishLink{Link: to, asked: open.Session, wake: newWakeUp()}
	err := l.Handshake(ctx, func(messages perdurepb.MessagesClient) (err error) {
		if l.stream, err = messages.Publish(l.Ctx); err != nil {
			return err
		}
		_ = l.stream.Send(&perdurepb.PublishRequest{Open: open}) // Recv has the reason if it fails
		for l.opened == nil {
			response, err := l.stream.Recv()
			if err != nil {
				return err
			}
			l.opened = response.Opened
		}
		return nil
	})
	switch {
	case sessionGone(err) && p.bound():
		return nil, p.doubt(err)
	case sessionGone(err): // or its store is gone; the next try opens a new session
		p.forgetSession(err)
		return nil, route.Reopen(err)
	case err != nil:
		return nil, err
	}
	l.Watch(l.opened.HeartbeatMs, l.opened.TimeoutMs)
	l.unfit = p.attach(l)
	return l, nil
}

// finish ends the stream after the last outcome. If the endpoint confirms nothing, it waits until the
// server has received all batches: cutting the stream could lose some. Otherwise it ends the session. If that
// fails, the session expires by itself.
func (p *Publisher) finish(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.hangUp(ctx, func(l *publishLink) bool { return l.opened.Noconfirm }, (*publishLink).closeSend); err != nil {
		return errors.Join(ErrOutcomeUnknown, err)
	}
	if !p.bound() && !p.mu.named {
		ctx, cancel := context.WithTimeout(ctx, closeGrace)
		defer cancel()
		_ = p.hangUp(ctx, func(l *publishLink) bool { return l.opened.Session != 0 }, (*publishLink).closeSession)
	}
	return p.mu.cut
}

// hangUp sends the last frame if the link needs one, and waits until the server has ended the stream, or
// ctx ends. The lock is held, but not meanwhile.
func (p *Publisher) hangUp(ctx context.Context, needs func(*publishLink) bool, send func(*publishLink)) error {
	for l := p.mu.link; l != nil && needs(l); l = p.mu.link {
		changed, last := make(chan struct{}), !l.sending
		if last {
			l.sending, l.drained = true, changed // no one else sends from here on
		} else {
			l.idle = changed
		}
		p.mu.Unlock()
		if last {
			send(l)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			p.mu.Lock()
			return context.Cause(ctx)
		}
		p.mu.Lock()
	}
	return nil
}

// If one of these fails, receive finds out why.

func (l *publishLink) closeSend() { _ = l.stream.CloseSend() }

func (l *publishLink) closeSession() {
	_ = l.stream.Send(&perdurepb.PublishRequest{Heartbeat: true, Close: true})
}

// forgetSession gives up the session and the batches that were sent under it.
func (p *Publisher) forgetSession(why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endUnknown(p.mu.win.abandon(), why)
}

// attach makes l the stream of the publisher. It returns an error if the session of l is no longer
// the publisher's.
func (p *Publisher) attach(l *publishLink) error {
	p.c.cfg.Log.Info("publisher connected", "endpoint", p.endpoint, "server", l.Address, "relay", l.Path.Load().Relay(), "session", l.opened.Session)
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.asked != p.mu.win.session {
		p.mu.down = &Error{Reason: "SESSION_UNKNOWN", Retryable: true, Message: "the session was given up meanwhile"}
		return p.mu.down
	}
	p.reportLoss(l.opened)
	p.mu.history = History{l.opened.Lineage, l.opened.Forks, message.ID(l.opened.ReusedId)}
	unknown, ok := p.mu.win.opened(l.opened)
	p.endUnknown(unknown, clienterr.Refusal(ErrSessionUnknown, nil, "server %s does not know the session", l.Address))
	if len(unknown) > 0 {
		p.broken(clienterr.Refusal(ErrSessionUnknown, nil, "server %s does not know the session", l.Address))
	}
	if !ok {
		p.mu.down = &Error{Reason: "SESSION_UNKNOWN", Retryable: true, Message: fmt.Sprintf("server %s has stored up to batch %d of the session, "+
			"which does not fit what was sent", l.Address, l.opened.LastSequence)}
		p.broken(p.mu.down)
		return p.mu.down
	}
	p.mu.doubted = time.Time{}
	p.mu.maxMessage = int(min(l.opened.MaxMessageSize, message.HardMaxMessageSize))
	p.mu.open.SetMaxMessageSize(p.mu.maxMessage)
	p.mu.compression = p.cfg.compressionAt(l.opened.Compression)
	p.mu.open.SetBatchLimit(shareOf(l.opened.MessageLimit), shareOf(l.opened.ByteLimit))
	p.mu.receipt = Receipt{Store: l.opened.Store, Durability: durabilityOf(l.opened.Durability), Confirmed: !l.opened.Noconfirm && !l.opened.Nonpersistent}
	p.mu.clock.set(l.opened.Time)
	p.mu.link, p.mu.down = l, nil
	p.mu.hold = time.Time{}
	if p.mu.expiry != nil {
		p.mu.expiry.Stop()
	}
	l.wake.nudge()
	p.c.observer.look()
	return nil
}

// detach records why the stream ended. It returns the channel on which Close waits for that, or nil.
func (p *Publisher) detach(l *publishLink, err error) (drained chan struct{}) {
	if p.ctx.Err() == nil && !l.over {
		p.c.cfg.Log.Info("publisher's stream ended", "endpoint", p.endpoint, "err", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.link, p.mu.down = nil, err
	if lost := p.mu.unheard.rest(); !l.over {
		p.c.events.dropped(p, lost, ReasonReconnect, err)
	}
	if !l.over && l.handed > l.done {
		p.mu.cut = clienterr.Unknown(err)
	}
	p.mu.win.lost()
	p.expire()
	p.c.observer.look()
	return l.drained
}

// end ends the publisher and all messages that have no outcome yet. The lock is held.
func (p *Publisher) end(err error) {
	p.mu.err, p.mu.link = err, nil
	if p.mu.expiry != nil {
		p.mu.expiry.Stop()
	}
	p.endUnknown(p.mu.win.abandon(), err)
	var rest []*batch
	for len(p.mu.win.batches) > 0 {
		rest = append(rest, p.mu.win.pop())
	}
	if p.mu.opening != nil {
		rest = append(rest, p.takeOpen())
	}
	p.giveUp(rest, err)
	p.wakeWaiting()
}

func (p *Publisher) endUnknown(batches []*batch, why error) {
	p.giveUp(batches, clienterr.Unknown(why))
}

// giveUp ends batches that are not stored, or may not be.
func (p *Publisher) giveUp(batches []*batch, err error) {
	messages := 0
	for _, b := range batches {
		messages += b.count
		p.settle(b, Receipt{}, err)
	}
	p.c.events.gaveUp(p, messages, err)
}

// armExpiry sets a timer for the moment at which the oldest message has waited for
// a connection for the retry duration.
func (p *Publisher) armExpiry() {
	if p.mu.link != nil || p.cfg.retry == RetryForever || p.mu.err != nil {
		return
	}
	oldest := p.oldest()
	if oldest == nil {
		return
	}
	wait := time.Until(p.mu.throttle.waitsSince(oldest).Add(p.cfg.retry))
	if p.mu.expiry == nil {
		p.mu.expiry = time.AfterFunc(wait, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.expire()
		})
		return
	}
	p.mu.expiry.Reset(wait)
}

// expire ends the messages that have waited for a connection for the retry
// duration.
func (p *Publisher) expire() {
	if p.mu.link != nil || p.cfg.retry == RetryForever {
		return
	}
	why := route.TimedOut(p.cfg.retry, p.mu.down)
	limit := time.Now().Add(-p.cfg.retry)
	if p.mu.throttle.advanced.After(limit) {
		p.armExpiry()
		return
	}
	unstored, unknown := p.mu.win.expired(limit)
	p.endUnknown(unknown, why)
	p.giveUp(unstored, why)
	if len(unknown)+len(unstored) > 0 {
		p.broken(why)
	}
	if b := p.mu.opening; b != nil && !b.born.After(limit) {
		p.giveUp([]*batch{p.takeOpen()}, why)
	}
	p.armExpiry()
}
