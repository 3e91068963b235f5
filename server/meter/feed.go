package meter

import (
	"cmp"
	"context"
	"time"
)

// Feed is the memory of a handler that loads data for a consumer, or for the watch of a gateway. Otherwise one large value would be loaded for
// all of them at once. A nil Feed counts nothing.
//
// For example, 100 consumers want one message of 8 MB, and their user's share is 32 MiB. The server loads it for two of them at a time.
type Feed struct{ r Request }

// Feed returns a Feed that holds nothing yet, in the shares of a party. The kind is Watches, Delivers or Relays.
func (m *Meter) Feed(k Kind, p Party) *Feed {
	f := new(Feed)
	f.r.line, f.r.kind, f.r.party, f.r.bytes.request = &Line{meter: m}, k, p, &f.r
	f.r.placed.Store(true)
	return f
}

// Counts reports whether so many bytes need room. Fewer are part of the watch's window.
func (f *Feed) Counts(bytes int64) bool { return f != nil && bytes > stride }

// Consumer is the stream for which a Feed loads deliveries.
type Consumer struct {
	Heartbeat func() error  // sends one; it blocks until the frames before it have left
	Every     time.Duration // the time between two heartbeats
	End       func(error)   // ends the stream, and so a send that blocks; it must not wait
	// Ended, unless it is nil, returns an error if the stream needs no further delivery.
	Ended func() error
	// Announce, unless it is nil, tells a relay the bytes of a large delivery before it, and 0 after it. It blocks as Heartbeat does.
	Announce func(bytes int64) error
	// Waits, unless it is nil, learns when a wait for room begins, and when it ends. It must not block.
	Waits func(begins bool)
}

// keepWaiting tells the client that the server lives, unless the stream has ended.
func (c *Consumer) keepWaiting() error {
	if c.Ended != nil && c.Ended() != nil {
		return c.Ended()
	}
	return c.Heartbeat()
}

// Interrupt implements [Interrupter].
func (c *Consumer) Interrupt(bool) { c.End(ErrStalled) }

// Deliver waits for room, and calls send, which loads and sends a delivery. Its bytes count twice, because they are copied.
// A small delivery needs no room while clients hold little. The meter may end a consumer that keeps others waiting.
func (f *Feed) Deliver(ctx context.Context, c *Consumer, bytes int64, send func() error) error {
	if bytes <= FreeBytes && f.r.line.meter.held.Load() <= DeliveryBytes/8 {
		return send()
	}
	defer f.Release()
	f.r.interrupter, f.r.bytes.turn = c, 0
	if f.Counts(bytes) {
		f.r.bytes.turn = f.r.line.meter.turns.Add(1)
	}
	err := f.reserve(ctx, c, FreeBytes+min(2*bytes+1, DeliveryBytes/4))
	if err != nil {
		return err
	}
	if !f.Counts(bytes) {
		return f.r.Await(int(bytes), send)
	}
	return f.r.Await(int(bytes), func() error {
		// A feed sees no progress, so the consumer stalls only after the time that the slowest reader may take.
		f.r.since.Add(int64(min(time.Duration(bytes/stride)*patience, longSilence)))
		return c.sendLarge(bytes, send)
	})
}

// reserve returns when the feed has so many bytes, or when the stream has ended.
func (f *Feed) reserve(ctx context.Context, c *Consumer, need int64) error {
	if f.r.Fits(need) {
		return nil
	}
	c.wait(true)
	defer c.wait(false)
	for {
		waiting, cancel := context.WithTimeout(ctx, c.Every)
		err := f.r.Hold(waiting, need)
		cancel()
		if err == nil || ctx.Err() != nil {
			return context.Cause(ctx)
		}
		c.wait(false) // a heartbeat waits for the client, and not for the server
		err = c.keepWaiting()
		c.wait(true)
		if err != nil {
			return err
		}
	}
}

func (c *Consumer) wait(begins bool) {
	if c.Waits != nil {
		c.Waits(begins)
	}
}

// sendLarge returns when the delivery has left. A stream takes a further frame only then.
func (c *Consumer) sendLarge(bytes int64, send func() error) error {
	if c.Announce == nil {
		err := send()
		if err != nil {
			return err
		}
		return c.Heartbeat()
	}
	err := c.Announce(bytes)
	if err != nil {
		return err
	}
	return cmp.Or(send(), c.Announce(0)) // the stream may outlive an error of the load
}

// Hold gets room for at least so many bytes, as [Request.Hold] does.
func (f *Feed) Hold(ctx context.Context, bytes int64) error {
	if !f.Counts(bytes) {
		return nil
	}
	return f.r.Hold(ctx, min(bytes, MostBytes/4))
}

// Holds reports whether Release would give anything back.
func (f *Feed) Holds() bool { return f != nil && f.r.held.Load() > 0 }

// Release gives everything back.
func (f *Feed) Release() {
	if f != nil {
		f.r.held.Store(0)
		f.r.bytes.leave()
	}
}
