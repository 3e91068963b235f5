package vhost

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/message"
)

// A delayed message follows the bindings of the moment at which it is due, and its time to live begins only then. So it cannot wait in its queues.
//
// It waits in the durable deadletter.DelayedName instead, and the store counts its delay. The dead-letter worker then takes it as it takes a new dead letter.
// One transaction acknowledges it, and stores it for its queues or their dead-letter buffers. So it is always in exactly one of these places.
//
// For example, a message for the exchange later has x-delay 5000. A program binds the queue mail after 2 s, and mail gets the message after 5 s.

// DelayedCopies returns what the store needs to let the message wait for the delayed exchanges of its route.
func (m *Message) DelayedCopies(r routing.Route) (copies []Copy) {
	if len(r.Delayers) == 0 {
		return nil
	}
	fields := m.fields()
	for _, exchange := range r.Delayers {
		s := m.stored(fields, lifetime{}).Set(deadletter.FieldDelayedBy, textOrBytes(exchange)).SetBool(deadletter.Delayed().Field(), true)
		s.DeliverAfter = r.Delay
		copies = append(copies, Copy{Message: s})
	}
	return copies
}

// Delayed reports whether the copy waits for a delayed exchange. It then has no queues, and needs [Host.EnsureDelayed].
func (c Copy) Delayed() bool { return c.DeliverAfter > 0 }

// EnsureDelayed creates the durable of delayed messages. No call can delete that, so the host asks the leader only once under each of its ids.
func (h *Host) EnsureDelayed(ctx context.Context) error {
	self := h.self.Load()
	if h.delayedFor.Load() == self {
		return nil
	}
	exists, err := h.hasDelayed(ctx) // this also works while the store takes no durables
	if err == nil && !exists {
		_, err = h.c.Admin().EnsureDurable(ctx, h.Messages, deadletter.DelayedName, client.Shared(), client.Match(deadletter.Delayed().Matcher()))
	}
	if err == nil {
		h.delayedFor.Store(self)
	}
	return err
}

func (h *Host) hasDelayed(ctx context.Context) (bool, error) {
	d, err := h.c.Admin().Durable(ctx, h.Messages, deadletter.DelayedName)
	if errors.Is(err, client.ErrNoSuchDurable) {
		return false, nil
	}
	return err == nil && d.Matcher == deadletter.Delayed().Matcher(), err
}

// feedDue hands due messages to the dead-letter worker until ctx ends. It has its own goroutine, so its failures hold up no dead letter.
func (h *Host) feedDue(ctx context.Context, g *client.Group, due chan<- []client.Delivery) {
	for last := ""; ; {
		err := h.awaitDelayed(ctx, g)
		if err == nil {
			err = h.fetchDue(ctx, g, due)
		}
		h.delayedFor.Store(nil) // a load or a promotion may have removed the durable
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
			h.warn("receive delayed messages", err, &last)
		}
	}
}

// awaitDelayed waits until this gateway is the active one, and the durable exists. Its messages may outlive all delayed exchanges.
func (h *Host) awaitDelayed(ctx context.Context, g *client.Group) error {
	look := time.NewTimer(0)
	defer look.Stop()
	for {
		if _, err := g.AwaitActive(ctx); err != nil {
			return err
		}
		h.view.RLock()
		needed, advanced := h.view.Router().Delays(), h.view.advanced
		h.view.RUnlock()
		if needed {
			return h.EnsureDelayed(ctx)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-advanced:
		case <-look.C:
			if exists, _ := h.hasDelayed(ctx); exists { // after an error, the next look is soon enough
				return nil
			}
			look.Reset(checkEvery)
		}
	}
}

func (h *Host) fetchDue(ctx context.Context, g *client.Group, due chan<- []client.Delivery) error {
	s, err := h.c.Subscribe(ctx, h.Messages, client.Durable(deadletter.DelayedName), client.Shared(), client.MustExist(), client.InGroup(g),
		client.Prefetch(3*lettersAtOnce), client.PrefetchBytes(letterBytes))
	if err != nil {
		return err
	}
	defer func() { _ = s.Close(ctx) }() // it never fails
	for {
		batch, err := s.Fetch(ctx, lettersAtOnce)
		if err != nil {
			return err
		}
		select {
		case due <- batch:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// awaitDue returns due messages, or none when ctx ends. It then ends ctx with stop. Neither these messages nor new letters can starve the others.
func awaitDue(ctx context.Context, stop func(), due <-chan []client.Delivery) (batch []client.Delivery) {
	defer stop()
	select {
	case batch = <-due:
		select {
		case <-time.After(time.Millisecond): // for the letters that have arrived already
		case <-ctx.Done():
		}
	case <-ctx.Done():
		select {
		case batch = <-due:
		default:
		}
	}
	return batch
}

// dueLetter reads a message whose delay has ended.
func (h *Host) dueLetter(d client.Delivery) (*deadLetter, error) {
	l := &deadLetter{delivery: d, origin: deadletter.Buffer{FromID: deadletter.Delayed().FromID, From: deadletter.DelayedName}}
	stored, err := d.Message()
	if err != nil {
		return l, err
	}
	_, l.origin.Kept = stored.Get(deadletter.FieldKept)
	l.Message = Load(&stored, h.Messages, false)
	l.readDelayed(&stored)
	l.SetHeaders(routing.AfterDelay(l.Headers))
	l.Encoded = l.Encode()
	return l, nil
}

// readDelayed completes a letter that is a delayed message. Unlike a dead letter, it still has its expiration.
func (l *deadLetter) readDelayed(stored *message.Message) {
	exchange, _ := stored.Get(deadletter.FieldDelayedBy)
	l.delayedBy = textOf(exchange)
	l.nowhere = l.delayedBy == ""
	cc := l.cc    // see fieldCC
	_ = l.Parse() // a gateway has checked it at the publish
	l.cc = cc
}
