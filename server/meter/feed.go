package meter

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// Feed reserves the memory of a handler that loads stored messages. Otherwise one large message would be loaded for all callers at once.
// It belongs to one goroutine.
//
// For example, 100 consumers want one message of 8 MB, and their user's share is 32 MiB. The server loads it for two of them at a time.
type Feed struct{ r Request }

// Feed returns a Feed that holds nothing yet, in the shares of a party. The kind is Delivers, Relays or Arrives.
func (m *Meter) Feed(k Kind, p Party) *Feed {
	f := new(Feed)
	f.r.line, f.r.kind, f.r.party, f.r.bytes.request = &Line{meter: m}, k, p, &f.r
	f.r.placed.Store(true)
	return f
}

// Consumer is the stream for which a Feed loads deliveries.
type Consumer struct {
	End func(error) // ends the stream, and so a send that blocks; it must not wait
	// Heartbeat sends one, and blocks until the frames before it have left. It is nil if the stream cannot send one between two deliveries.
	// Then a wait for room ends with a refusal, before the client takes the server for dead.
	Heartbeat func() error
	Every     time.Duration // the time between two heartbeats
	// Flush, for a stream without Heartbeat, blocks until its frames have left.
	Flush func() error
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

// Deliver waits for room, and calls send, which loads and sends a delivery. bytes is its size, or 0 if only send can find that out.
// The meter may end a consumer that keeps others waiting.
func (f *Feed) Deliver(ctx context.Context, c *Consumer, bytes int64, send func(Grant) error) error {
	defer f.release()
	return f.grant(ctx, c, bytes, func(g Grant) error {
		switch {
		case f.r.held.Load() == 0:
			return send(g)
		case !Large(g.bytes):
			return f.r.Await(int(g.bytes), func() error { return send(g) })
		}
		return f.r.Await(int(g.bytes), func() error {
			f.allowTime(g)
			return c.sendLarge(g, send)
		})
	})
}

// Load is Deliver for messages that stay in the server.
func (f *Feed) Load(ctx context.Context, load func(Grant) error) error {
	defer f.release()
	return f.grant(ctx, &Consumer{}, 0, load)
}

// Answer is Deliver for the only answer of a call, which load builds. A large answer keeps its room until it has left.
// The meter does not see it leave for a gateway or a relay, so there the room ends with ctx, when gRPC has encoded the answer.
func (f *Feed) Answer(ctx context.Context, bytes int64, load func(Grant) error) error {
	call := Of(ctx)
	var last Grant
	err := f.grant(ctx, &Consumer{End: func(error) { call.Disconnect() }}, bytes, func(g Grant) error {
		last = g
		return load(g)
	})
	if err != nil {
		f.release()
		return err
	}
	if call == nil {
		context.AfterFunc(ctx, f.release)
		return nil
	}
	f.r.Expect(false)
	f.allowTime(last)
	call.afterEnd(f.release)
	return nil
}

// Hold waits until a request of so many bytes has room, or ctx ends. It keeps the room until release is called, or ctx ends.
func (f *Feed) Hold(ctx context.Context, bytes int64) (release func(), err error) {
	err = f.awaitArrival(ctx, bytes)
	if err != nil {
		f.release()
		return nil, err
	}
	stop := context.AfterFunc(ctx, f.release)
	return func() {
		if stop() {
			f.release()
		}
	}, nil
}

// awaitArrival refuses a request that would wait behind too many others. gRPC has read a window of each, which nothing else counts.
func (f *Feed) awaitArrival(ctx context.Context, bytes int64) error {
	c := &Consumer{Every: patience, Heartbeat: func() error { return nil }}
	if f.r.Fits(f.prepare(c, bytes)) {
		return nil
	}
	waiting := &f.r.line.meter.arriving
	defer waiting.Add(-1)
	if waiting.Add(1) > mostArriving {
		return errNoMemory
	}
	return f.reserve(ctx, c, bytes)
}

// allowTime lets a consumer stall only after the time that the slowest reader may take, because a feed sees no progress.
func (f *Feed) allowTime(g Grant) {
	f.r.since.Add(int64(min(time.Duration(g.bytes/stride)*patience, longSilence)))
}

// grant calls load with room for so many bytes, and again with more for as long as it returns [NeedsRoom]. The caller releases the last room.
// A client that has not shown that it reads gets none.
func (f *Feed) grant(ctx context.Context, c *Consumer, bytes int64, load func(Grant) error) error {
	err := Of(ctx).RoomFor(ctx, c)
	if err != nil {
		return err
	}
	var began time.Duration // the first reservation
	for {
		if bytes > 0 && c.Heartbeat == nil {
			began = cmp.Or(began, f.r.line.meter.clock())
			err = f.reserveBriefly(ctx, c, bytes, began)
		} else {
			err = f.reserve(ctx, c, bytes)
		}
		if err != nil {
			return err
		}
		err = load(Grant{bytes})
		need, more := errors.AsType[NeedsRoom](err)
		if !more {
			return err
		}
		f.release()
		bytes = int64(need)
	}
}

// prepare readies the feed for a reservation of so many bytes, and returns how many count: twice as many, because they are copied.
// It returns 0 for a small delivery while clients hold little.
func (f *Feed) prepare(c *Consumer, bytes int64) (need int64) {
	if bytes == 0 || bytes <= FreeBytes && f.r.line.meter.held.Load() <= DeliveryBytes/8 {
		return 0
	}
	f.r.interrupter, f.r.bytes.turn, f.r.bytes.brief = c, 0, c.Heartbeat == nil
	if Large(bytes) {
		f.r.bytes.turn = f.r.line.meter.turns.Add(1)
	}
	return FreeBytes + min(2*bytes+1, DeliveryBytes/4)
}

// reserveBriefly is reserve for a consumer without heartbeats. All its waits since began share the patience of a room. It would lose
// its turn with each refusal, so it does not wait behind all deliveries.
func (f *Feed) reserveBriefly(ctx context.Context, c *Consumer, bytes int64, began time.Duration) error {
	m := f.r.line.meter
	need := f.prepare(c, bytes)
	f.r.bytes.turn = m.rooms.bytes[f.r.kind].behindFirst(f.r.bytes.turn)
	ctx, cancel := context.WithTimeout(ctx, began+roomPatience-m.clock())
	defer cancel()
	return f.r.Hold(ctx, need)
}

// reserve returns when the feed has room for so many bytes, or when the stream has ended.
func (f *Feed) reserve(ctx context.Context, c *Consumer, bytes int64) error {
	need := f.prepare(c, bytes)
	if need == 0 || f.r.Fits(need) {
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
func (c *Consumer) sendLarge(g Grant, send func(Grant) error) error {
	if c.Announce != nil {
		err := c.Announce(g.bytes)
		if err != nil {
			return err
		}
		return cmp.Or(send(g), c.Announce(0)) // the stream may outlive an error of the load
	}
	err := send(g)
	switch {
	case err != nil:
		return err
	case c.Heartbeat == nil:
		return c.Flush()
	}
	return c.Heartbeat()
}

// release gives everything back.
func (f *Feed) release() {
	f.r.held.Store(0)
	f.r.bytes.leave()
}
