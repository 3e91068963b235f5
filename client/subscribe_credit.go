package client

import (
	"context"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/flow"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/message"
)

// Package flow decides how much a subscription may hold. This file gives it the wishes of the program, and turns its frames into those of the protocol.

// defaultSharedPrefetch is what servers give a shared durable whose definition names no prefetch.
const defaultSharedPrefetch = 256

// NoPrefetch makes a subscription begin with a prefetch of 0. It gets messages only through ReceiveNow, until SetPrefetch gives it more.
func NoPrefetch() SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.noPrefetch = true })
}

// SetPrefetch raises or lowers the prefetch to this many messages, or to 65,536 if that is less. With 0 the subscription stops,
// and the program keeps its messages. The new prefetch also holds under later leaders.
//
// SetPrefetch waits for the leader. When it has returned nil, the subscription gets no message until it holds fewer than the
// prefetch. It has released the messages beyond the prefetch that the program has not received, also those that were on their way.
// Other subscribers get them, and no delivery has failed. If ctx ends first, all of that still happens, but later.
func (s *Subscription) SetPrefetch(ctx context.Context, messages int) error {
	if messages < 0 {
		return clienterr.Refusal(ErrInvalidArgument, nil, "prefetch of %d messages: it cannot be negative", messages)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.hasPrefetch(); err != nil {
		return err
	}
	token := s.mu.credit.Choose(messages)
	s.nudgeLocked()
	for !s.mu.credit.Confirmed(token) {
		if err := s.awaitSteered(ctx); err != nil {
			return clienterr.During(err, "set the prefetch of durable %q", s.mu.opened.Durable)
		}
	}
	return nil
}

// ReceiveNow returns a message if there is one now. ok is false if the leader has none that it may hand to this subscription.
//
// It returns the next message that has arrived. Otherwise it asks the leader for one, whatever the prefetch and the pool allow. From
// then on the message counts for both, and the subscription holds it like any other. With a prefetch of 0, it is the most urgent one
// of a durable with priorities.
//
// ReceiveNow does not wait for messages, but it waits while there is no leader, or the cluster is suspended. If ctx ends first, the
// subscription releases a message that is beyond its limits.
func (s *Subscription) ReceiveNow(ctx context.Context) (d Delivery, ok bool, err error) {
	d, ok, _, err = s.receiveNow(ctx)
	return d, ok, err
}

// receiveNow also returns the state of a queue, if the leader has sent one during the call.
func (s *Subscription) receiveNow(ctx context.Context) (d Delivery, ok bool, state forgateway.QueueState, err error) {
	if ctx.Err() != nil {
		return Delivery{}, false, state, context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.hasPrefetch(); err != nil {
		return Delivery{}, false, state, err
	}
	s.endPacing()
	token := s.mu.credit.BeginAsking()
	defer func() {
		if s.mu.withState.GetToken() >= token { // an earlier one may lack what was confirmed before this call
			state = queueStateOf(s.mu.withState.Glance)
		}
		s.mu.credit.EndAsking()
		s.trim()
	}()
	for {
		s.resumeCredit()
		if d, ok = s.pop(); ok {
			s.passOn()
			return d, true, state, nil
		}
		if s.mu.credit.FoundNone(token) {
			return Delivery{}, false, state, nil
		}
		if s.mu.credit.Ask() {
			s.nudgeLocked()
		}
		if err := s.awaitSteered(ctx); err != nil {
			return Delivery{}, false, state, err
		}
	}
}

// needsPrefetch reports whether the options are only for a durable that has a prefetch.
func (c *subscribeConfig) needsPrefetch() bool { return c.noPrefetch || c.pooled }

// checkLimits checks the options NoPrefetch and InPool.
func (s *Subscription) checkLimits() error {
	switch c := &s.cfg; {
	case c.noPrefetch && c.prefetch != 0:
		return clienterr.Refusal(ErrInvalidArgument, nil, "NoPrefetch and a prefetch of %d: give one of them", c.prefetch)
	case c.pooled && (c.pool == nil || c.pool.c != s.c):
		return clienterr.Refusal(ErrInvalidArgument, nil, "InPool needs a pool from NewPool of the same client")
	case c.needsPrefetch() && c.kind.keyed():
		return clienterr.Refusal(ErrInvalidArgument, nil, "NoPrefetch and InPool are for standard and shared durables, not for one of kind %v", c.kind)
	}
	return nil
}

// applyLimits applies these options.
func (s *Subscription) applyLimits() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.noPrefetch {
		s.mu.credit.Choose(0)
	}
	return s.joinPool()
}

// hasPrefetch returns why the subscription has no prefetch, or nil. The caller holds the lock.
func (s *Subscription) hasPrefetch() error {
	switch o := s.mu.opened; {
	case s.mu.err != nil:
		return s.mu.err
	case kindOf(o.Kind).keyed():
		return clienterr.Refusal(ErrKindMismatch, nil, "durable %s is of kind %v; only standard and shared durables have a prefetch", o.Durable, kindOf(o.Kind))
	}
	return nil
}

// awaitSteered waits, without the lock, for an answer or the end of the stream.
func (s *Subscription) awaitSteered(ctx context.Context) (err error) {
	steered := s.mu.steered.next()
	s.mu.Unlock()
	select {
	case <-steered:
	case <-s.halted:
	case <-ctx.Done():
		err = waited(ctx, s.down.or(errUnanswered))
	}
	s.mu.Lock()
	if s.mu.err != nil {
		return s.mu.err
	}
	return err
}

// addWorkers counts the workers of a Consume that begins, or that ends if n is negative. It reports whether they set the prefetch.
func (s *Subscription) addWorkers(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	paced := s.mu.credit.AddWorkers(n, s.mu.handed, s.mu.waiting > 0)
	if paced {
		s.nudgeLocked()
	}
	return paced
}

// notePace takes the time that a handler needs for a message. It returns after how many messages a worker should report again.
func (s *Subscription) notePace(each time.Duration) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.mu.credit.Limit()
	again := s.mu.credit.NotePace(each)
	if s.mu.credit.Limit() != before {
		s.nudgeLocked()
	}
	return again
}

// endPacing notes that the program takes messages without Consume. The caller holds the lock.
func (s *Subscription) endPacing() {
	if s.mu.credit.EndPacing() {
		s.nudgeLocked()
	}
}

// beginsIdle reports whether the next stream must begin without credit.
func (s *Subscription) beginsIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg.pooled || s.mu.credit.BeginsIdle()
}

// openCredit begins the account of a new stream. The caller holds the lock.
func (s *Subscription) openCredit(l *subscribeLink) {
	o := l.opened
	chosen := s.cfg.prefetch != 0 || s.cfg.pooled || o.CreditMessages != defaultSharedPrefetch
	s.mu.credit.Open(flow.Terms{
		Prefetch: int(o.CreditMessages), Bytes: max(o.CreditBytes, 1), Paces: !chosen && o.Kind == perdurepb.Kind_KIND_SHARED,
		Idle: l.idle, Resumed: o.Resumed,
	})
	s.mu.seat.open(l)
}

// endCredit notes that the stream has ended, with the deliveries that the program had not got. The caller holds the lock.
func (s *Subscription) endCredit() {
	s.mu.seat.endStream(s.mu.handed-s.mu.credit.Holds(), s.mu.handed-s.mu.credit.Carried())
	s.mu.credit.End(s.mu.handed)
	s.mu.withState = nil
	s.mu.steered.wake()
}

// appendCredit adds what the leader lacks to the settlements of a flush. A question must see those. The caller holds the lock.
func (s *Subscription) appendCredit(frames []*perdurepb.SubscribeRequest) []*perdurepb.SubscribeRequest {
	pool := s.mu.seat.news()
	if pool != nil {
		s.mu.credit.Demand()
	}
	steer, grant := s.mu.credit.Flush(s.mu.ledger.withholds())
	if steer.Token != 0 {
		m := &perdurepb.Steer{Token: steer.Token, Shift: int64(steer.Shift), Now: steer.Now, Pool: pool}
		frames = append(frames, &perdurepb.SubscribeRequest{Steer: m})
	}
	if grant == (flow.Grant{}) && s.mu.passed == 0 {
		return frames
	}
	credit := &perdurepb.Credit{Messages: uint64(grant.Messages), Bytes: grant.Bytes, NonpersistentBytes: s.mu.passed}
	s.mu.passed = 0
	if grant.Messages > 0 {
		credit.Burst = s.mu.tempo.burst()
	}
	return append(frames, &perdurepb.SubscribeRequest{Credit: credit})
}

// takeSteered takes the answer to a Steer.
func (s *Subscription) takeSteered(m *perdurepb.Steered) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.credit.Answered(m.Token, m.None)
	if m.Glance != nil {
		s.mu.withState = m
	}
	s.mu.seat.confirmed(m.PoolVersion)
	s.trim()
	s.mu.steered.wake()
}

// trim releases the last deliveries that the program has not got, as far as they are beyond the limits that the leader is known to
// have. It leaves one for each caller of ReceiveNow. The caller holds the lock.
func (s *Subscription) trim() {
	credit, l := &s.mu.credit, s.mu.link
	if l == nil || s.mu.endErr != nil || s.mu.ending != notEnding {
		return
	}
	excess := credit.Excess()
	if kindOf(s.mu.opened.Kind) != KindStandard { // other streams change the pool's room, so a later message may be on its way
		excess = max(excess, s.mu.seat.excess())
	}
	excess = min(excess, credit.Holds()-s.mu.handed-credit.Askers())
	if excess <= 0 {
		return
	}
	chunks := s.mu.queue
	if s.mu.err != nil { // the queue is gone, and the order does not matter
		chunks = slices.Collect(s.mu.holding.chunks)
	}
	type place struct {
		c   *chunk
		pos int
		id  message.ID
	}
	var waiting []place
	for _, c := range chunks {
		if !c.passed && c.link == l {
			c.unsettled(c.next, c.count, func(pos int, id message.ID) { waiting = append(waiting, place{c, pos, id}) })
		}
	}
	for _, p := range waiting[max(0, len(waiting)-excess):] {
		s.drop(p.c, p.pos)
		s.mu.ledger.nack(nack{idRange: idRange{p.id, p.id}, release: true})
	}
	l.wake.Wake()
}

// mostBurst bounds the messages that wait behind a handler which turns slow without warning.
const mostBurst = 64

// tempo measures how long the program takes for a message. A shared durable gives a quick program
// several messages in a row, which then share their packets. The subscription's lock guards it.
//
// A spell of work lasts from the first message that the program takes until it has settled all and
// waits for more. So the clock is read twice in a spell, and not for each message.
type tempo struct {
	began time.Time
	taken int64         // messages of the present spell
	each  time.Duration // rises at once, and falls slowly
}

// newTempo assumes a slow program.
func newTempo() tempo { return tempo{each: 2 * time.Millisecond} }

// take counts a message that the program has got.
func (t *tempo) take() {
	if t.taken == 0 {
		t.began = time.Now()
	}
	t.taken++
}

// rest ends the spell.
func (t *tempo) rest() {
	if t.taken > 0 {
		t.each, t.taken = max(t.spell(), t.each-t.each/8), 0
	}
}

// spell returns the time for each message of the present spell.
func (t *tempo) spell() time.Duration {
	if t.taken == 0 {
		return 0
	}
	return time.Since(t.began) / time.Duration(t.taken)
}

// burst returns how many messages the program handles in a millisecond.
func (t *tempo) burst() uint32 {
	return uint32(max(1, time.Millisecond/max(t.each, t.spell(), time.Millisecond/mostBurst)))
}
