package relay

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/meter"
)

// waitingHeartbeat is the time between the heartbeats for a consumer whose delivery waits for room.
const waitingHeartbeat = 250 * time.Millisecond

// ownFrames are the frames that a relay itself sends on the stream of a consumer.
type ownFrames struct {
	heartbeat any                  // to the client; nil if the stream has none between two deliveries
	waits     func(waits bool) any // to the leader, which stops the clock of the stream meanwhile; nil if the stream only reads
}

var ofSubscription = ownFrames{
	&perdurepb.SubscribeResponse{Heartbeat: true}, func(waits bool) any { return &perdurepb.SubscribeRequest{RelayWaits: &waits} },
}

// consumers has each method whose deliveries the leader announces.
var consumers = map[string]ownFrames{
	perdurepb.Messages_Subscribe_FullMethodName:       ofSubscription,
	perdurepb.Messages_SubscribeInTurn_FullMethodName: ofSubscription,
	perdurepb.Messages_Take_FullMethodName: {
		&perdurepb.TakeResponse{}, func(waits bool) any { return &perdurepb.TakeRequest{RelayWaits: &waits} },
	},
	perdurepb.Messages_Browse_FullMethodName:    {heartbeat: &perdurepb.BrowseResponse{}},
	perdurepb.Messages_WatchKeys_FullMethodName: {},
}

// onlyConfirms reports whether the answers of a method have no messages. They must not wait for memory: a client that misses them
// sends its messages again, and so keeps the memory short.
func onlyConfirms(method string) bool {
	return method == perdurepb.Messages_Publish_FullMethodName || method == perdurepb.Messages_Reply_FullMethodName
}

// reads has each method whose only answer has stored messages. The function returns an empty request.
var reads = map[string]func() any{
	perdurepb.Messages_GetKeys_FullMethodName:  func() any { return new(perdurepb.GetKeysRequest) },
	perdurepb.Admin_DeadLetters_FullMethodName: func() any { return new(perdurepb.DeadLettersRequest) },
}

// read relays one of these. It calls again when it has the room that the other server has asked for; see [guard.Guard.Answer].
func (r *Relay) read(onward context.Context, c *grpc.ClientConn, method string, to grpc.ServerStream, request any) error {
	err := to.RecvMsg(request)
	if err != nil {
		return fault.OfReceive(err)
	}
	var answer perdurepb.RawFrame
	err = r.Guard.Answer(to.Context(), "", func(room meter.Grant) error {
		var trailer metadata.MD
		err := c.Invoke(guard.Reading(onward, room), method, request, &answer, grpc.Trailer(&trailer))
		return cmp.Or(guard.NeededRoom(trailer), err)
	})
	if err == nil {
		err = to.SendMsg(&answer)
	}
	if err != nil {
		answer.Release()
	}
	return err
}

// deliver copies what the server sends to a consumer. It takes room for each large delivery before it reads that, as a leader does before it loads one.
func (r *Relay) deliver(ctx context.Context, from *upstream, to grpc.ServerStream, own ownFrames, cancel context.CancelCauseFunc) error {
	c := &meter.Consumer{Every: waitingHeartbeat, Flush: func() error { return guard.FlushKeys(ctx, to) }}
	if own.heartbeat != nil {
		c.Heartbeat = func() error { return to.SendMsg(own.heartbeat) }
	}
	c.End = func(why error) {
		cancel(why)
		meter.Of(to.Context()).Disconnect() // nothing else ends a send to a remote client
	}
	c.Waits = func(begins bool) {
		from.waits.Store(begins)
		if own.waits != nil && from.telling.CompareAndSwap(false, true) {
			r.Process.Spawn(func() { from.tell(own) }) // the leader may not read until its delivery has left
		}
	}
	f := new(streaming.Frame)
	for {
		err := copyFrames(from, to, f, c)
		if err == nil {
			err = r.Guard.Feed(to.Context(), f.Store).Deliver(ctx, c, f.Bytes, func(meter.Grant) error { return copyFrames(from, to, f, nil) })
		}
		if err != nil {
			return statusOf(err)
		}
	}
}

// upstream is the stream to the other server. The relay sends on it beside its client.
type upstream struct {
	grpc.ClientStream
	waits   atomic.Bool // the relay waits for room
	telling atomic.Bool // a call of tell has yet to read waits

	mu struct {
		sync.Mutex
		told   bool // what the leader knows of waits
		closed bool // a further send would fail the whole stream
	}
}

// SendMsg implements [grpc.ClientStream].
func (u *upstream) SendMsg(m any) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.ClientStream.SendMsg(m)
}

// CloseSend implements [grpc.ClientStream].
func (u *upstream) CloseSend() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.closed = true
	return u.ClientStream.CloseSend()
}

// tell tells the leader whether the relay waits now, unless it knows that.
func (u *upstream) tell(own ownFrames) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.telling.Store(false)
	waits := u.waits.Load()
	if waits != u.mu.told && !u.mu.closed {
		u.mu.told = waits
		_ = u.ClientStream.SendMsg(own.waits(waits)) // the other direction has the reason
	}
}
