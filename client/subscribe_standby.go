package client

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// Standby makes a subscriber of a standard durable wait instead of taking over. Subscribe returns at
// once, and messages arrive when the durable has no other subscriber: first the unfinished ones, then
// new ones. The standby with the highest Weight goes first; of equals, the one that has waited
// longest. If another subscriber takes the durable over later, this one waits again.
func Standby() SubscribeOption { return subscribeOption(func(c *subscribeConfig) { c.standby = true }) }

// InGroup makes a subscriber of a shared durable receive messages only while its member is the active
// one of the group. A transaction that acknowledges such a message carries the member's fence. The key
// redelivery of the durable says who gets the unfinished messages of a lost member.
func InGroup(g *Group) SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.group, c.grouped = g, true })
}

// checkTurn checks the options of a subscriber that waits for its turn, and sets the kind that it needs.
func (s *Subscription) checkTurn(ctx context.Context) error {
	c, kind := &s.cfg, KindStandard
	if c.grouped {
		kind = KindShared
	}
	switch {
	case c.weight > 0 && !c.standby:
		return clienterr.Refusal(ErrInvalidArgument, nil, "Weight needs Standby; a member gets its weight when it joins its group")
	case !c.standby && !c.grouped:
		return nil
	case c.standby && c.grouped, c.kind != KindAny && c.kind != kind:
		return clienterr.Refusal(ErrInvalidArgument, nil, "Standby is for standard durables, and InGroup for shared ones")
	case c.grouped && (c.group == nil || c.group.membership.request.Observer || c.group.membership.ctx.Err() != nil):
		return clienterr.Refusal(ErrInvalidArgument, nil, "InGroup needs a member of a group: not an observer, and not one that has left")
	}
	if c.kind = kind; c.standby || c.group.membership.request.Endpoint == s.endpoint {
		return nil
	}
	_, err := s.c.together(ctx, []string{s.endpoint, c.group.membership.request.Endpoint})
	if errors.Is(err, ErrInvalidArgument) {
		return clienterr.Refusal(ErrInvalidArgument, nil, "group %q lives in another cluster or storage class than endpoint %q; join it there",
			c.group.Name(), s.endpoint)
	}
	return err
}

// turn returns what the subscriber waits for, or nil.
func (s *Subscription) turn() *perdurepb.Turn {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch c := &s.cfg; {
	case c.standby:
		return &perdurepb.Turn{Weight: c.weight, Since: s.mu.waitsSince}
	case c.grouped:
		return &perdurepb.Turn{Group: c.group.Name(), Member: c.group.membership.request.Member}
	}
	return nil
}

// deposed reports whether err only means that the subscriber must wait for its turn again.
func (s *Subscription) deposed(err error) bool {
	return s.cfg.standby && errors.Is(err, ErrForceClosed) || s.cfg.grouped && errors.Is(err, ErrFenced)
}

// notItsTurn returns the temporary error of a subscriber that was deposed with err.
func notItsTurn(err error) error {
	return &Error{Reason: "NOT_OWNER", Retryable: true, Message: sentence(err, "it is the turn of another subscriber")}
}

// followGroup ends the subscription when its membership ends, because its turn would never come. The caller
// calls the result when the subscription has ended.
func (s *Subscription) followGroup() (stop func() bool) {
	if !s.cfg.grouped {
		return func() bool { return false }
	}
	member := s.cfg.group.membership.ctx
	return context.AfterFunc(member, func() {
		s.end(context.Cause(member))
		s.stop(ErrClosed)
	})
}

// Active reports whether the subscription is connected, and does not wait for its turn.
func (s *Subscription) Active() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.err == nil && s.mu.waitsSince == 0 && (s.mu.link != nil || kindOf(s.mu.opened.Kind).keyed())
}

// activated takes the frame that ends the wait.
func (s *Subscription) activated(l *subscribeLink, token uint64) {
	l.token.Store(token)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.waitsSince = 0
	s.holdUnder(token)
}

// Fence returns the fence that the member had when it got the message. Its Token is 0 unless the
// subscriber is in a group.
func (d Delivery) Fence() Fence {
	if d.c == nil || d.c.link.token.Load() == 0 {
		return Fence{}
	}
	return Fence{Name: d.c.sub.cfg.group.Name(), Token: d.c.link.token.Load()}
}
