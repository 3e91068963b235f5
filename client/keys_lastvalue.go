package client

import (
	"cmp"
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// LastValue requires a last-value durable, or a map. If the durable does not exist, it is created
// as last-value. The subscriber first gets the newest message of each key, then a delivery for
// which EndOfSnapshot is true, and then the changes. It acknowledges nothing.
//
//	prices := map[string][]byte{}
//	for d, err := range s.All(ctx) {
//		switch {
//		case err != nil:
//			return err
//		case d.EndOfSnapshot():
//			log.Printf("%d prices", len(prices))
//		case d.Deleted():
//			delete(prices, d.Key())
//		default:
//			prices[d.Key()] = d.Body()
//		}
//	}
//
// A slow subscriber skips updates that newer ones replace; Missed counts them. With the option
// Match it gets only the keys whose newest message matches.
func LastValue() SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.kind = KindLastValue })
}

// keyed reports whether durables of kind k keep the newest message of each key.
func (k Kind) keyed() bool { return k == KindLastValue || k == KindMap }

// subscribeKeys is the rest of Subscribe for a durable with keys.
func (s *Subscription) subscribeKeys(ctx context.Context) error {
	kind := cmp.Or(s.cfg.kind, KindLastValue).proto()
	if s.cfg.mustExist {
		kind = perdurepb.Kind_KIND_UNSPECIFIED
	}
	if s.cfg.subscriber != "" {
		return clienterr.Refusal(ErrInvalidArgument, nil, "a subscriber name cannot choose a durable with keys; name the durable")
	}
	var declared *perdurepb.SubscribeOpened
	if s.cfg.hasRules() && s.cfg.kind.keyed() { // without a kind, the first attempt has compared them
		var err error
		if declared, err = s.declareKeyed(ctx); err != nil {
			return err
		}
	}
	if s.cfg.hasRules() {
		kind = perdurepb.Kind_KIND_UNSPECIFIED // a later stream must not create the durable without them
	}
	f := follow(s.ctx, s.target(), &perdurepb.WatchKeysRequest{Durable: s.cfg.durable, Kind: kind, Matcher: s.cfg.matcher})
	f.take = s.queueKeys(f)
	if err := f.stream.Connect(ctx); err != nil {
		return err
	}
	o := f.opened
	s.mu.Lock()
	s.mu.opened = &perdurepb.SubscribeOpened{Durable: o.GetDurable(), Store: o.GetStore(), Kind: o.GetKind(), Created: o.GetCreated()}
	if declared != nil {
		s.mu.opened = declared
	}
	s.mu.Unlock()
	go func() {
		defer close(s.done)
		err := f.stream.Run()
		if isLost(err) {
			s.awaitQueued()
		}
		s.streamEnded(cmp.Or(context.Cause(s.ctx), err))
	}()
	return nil
}

// awaitQueued waits until the program has got the queued events, or wants no more.
func (s *Subscription) awaitQueued() {
	s.mu.Lock()
	queue := slices.Clone(s.mu.queue)
	s.mu.Unlock()
	for _, c := range queue {
		select {
		case <-c.drained:
		case <-s.halted:
		case <-s.ctx.Done():
		}
	}
}

// queueKeys returns a function that queues events for Receive. While one frame waits, the next
// one stays with the server, which replaces old values meanwhile.
func (s *Subscription) queueKeys(f *follower) func([]keyEvent) error {
	var before *chunk
	return func(events []keyEvent) error {
		c := keyChunk(f.opened, events)
		s.mu.Lock()
		if s.mu.err == nil {
			s.mu.queue = append(s.mu.queue, c)
			s.passOn()
		}
		s.mu.Unlock()
		if before != nil {
			select {
			case <-before.drained:
			case <-s.halted:
				return ErrClosed
			}
		}
		before = c
		return nil
	}
}
