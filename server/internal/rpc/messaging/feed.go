package messaging

import (
	"context"

	"google.golang.org/grpc"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
)

// feed reserves the memory of a stream's deliveries. It stops the clock of the stream while this server or a relay waits for room.
type feed struct {
	*meter.Feed // used by the sender
	consumer    meter.Consumer
	target      *route.Target
	clock       *dispatch.Clock // used in turns
	ofGateway   bool
	subscribes  bool // otherwise it takes, and a gateway decompresses only what fits into its answer
	relayWaits  bool // used in turns
	closed      bool // used in turns
}

// open prepares the feed of a stream. The consumer needs only Heartbeat, End and Ended.
func (f *feed) open(msg *Messaging, stream grpc.ServerStream, t *route.Target, clock *dispatch.Clock, c meter.Consumer) {
	f.Feed = msg.Guard.Feed(stream.Context(), t.Store.Name)
	if guard.Announced(stream.Context()) {
		c.Announce = func(bytes int64) error { return streaming.Announce(stream, t.Store.Name, bytes) }
	}
	f.ofGateway = guard.OfGateway(stream.Context())
	c.Every, c.Waits = t.Cluster.Tuning.ClientHeartbeat, f.wait
	f.consumer, f.target, f.clock = c, t, clock
}

// deliver calls send when so many bytes have room.
func (f *feed) deliver(ctx context.Context, bytes uint64, send func(meter.Grant) error) error {
	return f.Deliver(ctx, &f.consumer, int64(bytes), send)
}

// prepare returns a loaded batch as the stream sends it. A gateway counts the bytes that its subscriptions receive, so those get no compressed ones.
//
// The state knows only the stored bytes of a batch, so the grant may be too small. For example, 200 consumers then get 15 MB of zeros one after another.
func (f *feed) prepare(room meter.Grant, batch []byte) ([]byte, error) {
	size := len(batch)
	if f.ofGateway {
		size = rawSize(batch)
	}
	err := room.Check(size)
	switch {
	case err != nil:
		return nil, err
	case f.ofGateway && f.subscribes:
		return damaged(message.Uncompressed(batch))
	}
	return batch, nil
}

// rawSize returns the bytes of a batch when it is decompressed. It returns 0 for a damaged one, whose error the caller meets next.
func rawSize(batch []byte) int {
	h, _ := message.ParseHeader(batch)
	return h.HeadRawLen + h.BodyRawLen
}

func (f *feed) wait(begins bool) {
	h := f.target.Service
	h.Group.Go(func(now cluster.Now) { h.Core.StopClock(f.clock, begins, now) })
}

// hearRelay takes the field relay_waits of a frame. It returns after the turn, so such frames cannot pile up.
func (f *feed) hearRelay(ctx context.Context, waits bool) error {
	if f.consumer.Announce == nil {
		return nil // no relay has sent it
	}
	return f.target.Service.Group.Do(ctx, func(now cluster.Now) { f.setRelayWaits(waits, now) })
}

// setRelayWaits runs in a turn of the group.
func (f *feed) setRelayWaits(waits bool, now cluster.Now) {
	if waits != f.relayWaits && !f.closed {
		f.relayWaits = waits
		f.target.Service.Core.StopClock(f.clock, waits, now)
	}
}

// close ends the wait of a relay, because it can no longer say so. It runs in a turn of the group.
func (f *feed) close(now cluster.Now) {
	f.setRelayWaits(false, now)
	f.closed = true
}
