package greedy

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// waste is one bad way to use a connection. It returns when ctx or the connection ends.
type waste struct {
	name    string
	relayed bool // over a server that does not lead
	do      func(ctx context.Context, w *wire, c *client) error
}

// dialRate is how many connections the client opens a second.
const dialRate = 2000

// sharedDurable is the durable of all subscribers that do not read.
const sharedDurable = "everyone"

// deafStreams is how many subscriptions a connection opens that does not read.
const deafStreams = 16

// wastes are used in turns, each with both transports.
var wastes = []waste{
	{"silent connections", false, func(context.Context, *wire, *client) error { return nil }},
	{"connections without calls", false, func(_ context.Context, w *wire, _ *client) error { return w.greet(0) }},
	{"endless headers", false, endlessHeaders},
	{"calls without a request", false, halfOpen},
	{"requests that never end", false, announced},
	{"answers that nobody reads", false, unread},
	{"subscribers that do not read", false, deaf},
	{"browsers that do not read", false, idleBrowsers},
	{"relayed browsers that do not read", true, idleBrowsers},
	{"calls that are reset at once", false, resets},
	{"batches that grow when they are decompressed", false, bombs},
}

// client is the greedy client. All its connections together do a limited number of things a
// second, so that its own use of the processors does not decide the result.
type client struct {
	leader   string // address
	other    string // address of another server, which relays to the leader
	endpoint string
	acts     <-chan struct{} // has a value for each thing that a connection may do
	dials    <-chan struct{} // for each connection that may be opened
	bomb     []byte          // a small batch with a large message
	opened   atomic.Int64
	ended    atomic.Int64 // by the server
}

// run uses n connections until ctx ends. A connection that the server closes is replaced.
func (c *client) run(ctx context.Context, n, each int) error {
	bomb, err := newBomb()
	if err != nil {
		return err
	}
	c.bomb = bomb
	var all sync.WaitGroup
	c.acts, c.dials = pace(ctx, &all, each), pace(ctx, &all, dialRate)
	for i := range n {
		all.Go(func() {
			for wait(ctx, c.dials) == nil {
				c.use(ctx, wastes[i%len(wastes)], i/len(wastes)%2 == 0)
			}
		})
	}
	all.Wait()
	return nil
}

// pace returns a channel that gets so many values a second.
func pace(ctx context.Context, running *sync.WaitGroup, each int) <-chan struct{} {
	const ticks = 100 // a second
	turns := make(chan struct{})
	running.Go(func() {
		tick := time.NewTicker(time.Second / ticks)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			for range max(1, each/ticks) {
				select {
				case turns <- struct{}{}:
				case <-ctx.Done():
					return
				}
			}
		}
	})
	return turns
}

func wait(ctx context.Context, turns <-chan struct{}) error {
	select {
	case <-turns:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// wait waits until the client may do one more thing.
func (c *client) wait(ctx context.Context) error { return wait(ctx, c.acts) }

// use wastes one connection, and keeps it until the server closes it.
func (c *client) use(ctx context.Context, how waste, lean bool) {
	address, relayTo := c.leader, ""
	if how.relayed {
		address, relayTo = c.other, c.leader
	}
	w, err := dial(ctx, address)
	if err != nil {
		return
	}
	w.relayTo, w.lean = relayTo, lean
	defer w.Close()
	stop := context.AfterFunc(ctx, func() { w.Close() })
	defer stop()
	c.opened.Add(1)
	err = how.do(ctx, w, c)
	if err == nil {
		<-ctx.Done() // it reads nothing, so it notices the end of the connection only when it writes
	}
	if ctx.Err() == nil {
		c.ended.Add(1)
	}
}

// endlessHeaders never ends the headers of a call.
func endlessHeaders(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(0); err != nil {
		return err
	}
	value := string(make([]byte, 100))
	block := headers("/perdure.v1.Messages/Publish")
	if err := w.write(appendFrame(nil, frameHeaders, 0, 1, block)); err != nil {
		return err
	}
	for {
		if err := c.wait(ctx); err != nil {
			return err
		}
		var more []byte
		for range 100 {
			more = appendHeader(more, "x-more", value)
		}
		if err := w.write(appendFrame(nil, frameContinuation, 0, 1, more)); err != nil {
			return err
		}
	}
}

// halfOpen begins many calls, and sends no request.
func halfOpen(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(0); err != nil {
		return err
	}
	for range 400 {
		if err := c.wait(ctx); err != nil {
			return err
		}
		var b []byte
		for range 10 {
			b = w.call(b, "/perdure.v1.Messages/Publish")
		}
		if err := w.write(b); err != nil {
			return err
		}
	}
	return nil
}

// announced begins large requests, and sends only a part of each.
func announced(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(0); err != nil {
		return err
	}
	part := make([]byte, 16<<10)
	for range 8 {
		b := w.call(nil, "/perdure.v1.Admin/ApplyRealm")
		b = appendFrame(b, frameData, 0, w.stream, announce(33<<20))
		for range 32 {
			if err := c.wait(ctx); err != nil {
				return err
			}
			for range 4 {
				b = appendFrame(b, frameData, 0, w.stream, part)
			}
			if err := w.write(b); err != nil {
				return err
			}
			b = b[:0]
		}
	}
	return nil
}

// unread asks for answers that the server may not send.
func unread(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(0); err != nil {
		return err
	}
	for range 400 {
		if err := c.wait(ctx); err != nil {
			return err
		}
		var b []byte
		for range 10 {
			b = w.call(b, "/perdure.v1.Admin/GetRealm")
			b = appendFrame(b, frameData, 1, w.stream, announce(0))
		}
		if err := w.write(b); err != nil {
			return err
		}
	}
	return nil
}

// deaf subscribes, and does not read the messages.
func deaf(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(64 << 10); err != nil {
		return err
	}
	for range deafStreams {
		if err := c.wait(ctx); err != nil {
			return err
		}
		b := w.call(nil, "/perdure.v1.Messages/Subscribe")
		b, err := appendMessage(b, w.stream, &perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{
			Endpoint: c.endpoint, Durable: sharedDurable, CreditMessages: 1 << 20, CreditBytes: 1 << 30,
		}})
		if err != nil {
			return err
		}
		if err := w.write(b); err != nil {
			return err
		}
	}
	return nil
}

// idleBrowsers browses, and does not read the messages.
func idleBrowsers(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(64 << 10); err != nil {
		return err
	}
	for range deafStreams {
		if err := c.wait(ctx); err != nil {
			return err
		}
		b := w.call(nil, "/perdure.v1.Messages/Browse")
		b, err := appendMessage(b, w.stream, &perdurepb.BrowseRequest{Endpoint: c.endpoint})
		if err != nil {
			return err
		}
		b = appendFrame(b, frameData, endStream, w.stream, nil)
		if err := w.write(b); err != nil {
			return err
		}
	}
	return nil
}

// resets begins calls and ends them at once.
func resets(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(0); err != nil {
		return err
	}
	for {
		if err := c.wait(ctx); err != nil {
			return err
		}
		var b []byte
		for range 10 {
			b = w.call(b, "/perdure.v1.Messages/Publish")
			b = appendFrame(b, frameReset, 0, w.stream, []byte{0, 0, 0, 8})
		}
		if err := w.write(b); err != nil {
			return err
		}
	}
}

// bombs publishes small batches that are large when they are decompressed.
func bombs(ctx context.Context, w *wire, c *client) error {
	if err := w.greet(1 << 30); err != nil {
		return err
	}
	b := w.call(nil, "/perdure.v1.Messages/Publish")
	b, err := appendMessage(b, w.stream, &perdurepb.PublishRequest{Open: &perdurepb.PublishOpen{Endpoint: c.endpoint}})
	if err != nil {
		return err
	}
	if err := w.write(b); err != nil {
		return err
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(io.Discard, w)
	}()
	defer func() {
		w.Close()
		<-read
	}()
	for sequence := uint64(1); ; sequence++ {
		for range 10 { // each costs the server a hundred times as much as the client
			if err := c.wait(ctx); err != nil {
				return err
			}
		}
		b, err := appendMessage(nil, w.stream, &perdurepb.PublishRequest{Sequence: sequence, Attempt: 1, Batch: c.bomb})
		if err != nil {
			return err
		}
		if err := w.write(b); err != nil {
			return err
		}
	}
}

// newBomb returns a batch of some kilobytes with one message of the largest size.
func newBomb() ([]byte, error) {
	var b message.Builder
	b.SetMaxMessageSize(message.MaxMessageSize)
	if err := b.AddBody(make([]byte, message.MaxMessageSize-1<<10)); err != nil {
		return nil, err
	}
	batch := b.AppendTo(nil, message.Options{Body: message.CompressZstd})
	if len(batch) > 64<<10 {
		return nil, errors.New("the batch was not compressed")
	}
	return batch, nil
}
