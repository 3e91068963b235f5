package guard

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/meter"
)

// userOf returns the user of a call, whether it is local, remote or relayed. It is empty without a login.
func userOf(ctx context.Context) string {
	if o := operatorOf(ctx); o != nil {
		return o.who.Name
	}
	if c := callerIn(ctx); c != nil {
		return c.principal().Name
	}
	return ""
}

// OwnerOf returns in whose share the stream of a call counts.
func OwnerOf(ctx context.Context) streaming.Owner {
	return streaming.Owner{Client: operatorOf(ctx) == nil, User: userOf(ctx)}
}

// Feed returns what reserves the memory of the messages that a call loads from a store.
func (gd *Guard) Feed(ctx context.Context, store string) *meter.Feed {
	kind := meter.Delivers
	if _, relayed := relayedBy(ctx); relayed {
		kind = meter.Relays
	}
	return gd.Meter.Feed(kind, meter.Party{User: userOf(ctx), Store: store})
}

// Reserving adds to a context from OnBehalf that the other server must announce the large deliveries of a subscription or take.
// For a watch, it says that the watcher is a gateway.
func Reserving(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, relayedReserves, "1")
}

// Reading adds to a context from OnBehalf how much room the relay has for a read. The other server then announces the large frames of a stream,
// and refuses a larger answer: see [Guard.Answer].
func Reading(ctx context.Context, room meter.Grant) context.Context {
	return metadata.AppendToOutgoingContext(ctx, relayedRoom, strconv.FormatInt(room.Bytes(), 10))
}

// Announced reports whether a relay expects announcements on a subscription or take.
func Announced(ctx context.Context) bool {
	c, _ := relayedBy(ctx)
	return c.Reserves
}

// OfGateway reports whether a gateway may have opened a stream, at this server or through a relay.
func OfGateway(ctx context.Context) bool { return operatorOf(ctx) != nil || Announced(ctx) }

// Reader returns the consumer of a stream that only reads a store. It has no heartbeat yet.
func Reader(stream grpc.ServerStream, store string, end func(error)) *meter.Consumer {
	c := &meter.Consumer{End: end}
	if by, _ := relayedBy(stream.Context()); by.Room != "" {
		c.Announce = func(bytes int64) error { return streaming.Announce(stream, store, bytes) }
	}
	return c
}

// FlushKeys returns when the frames of a stream of keys have left. An empty frame would tell a client that it has all changes.
// So the meter watches the socket instead.
//
// A gateway has none, and gets two frames that its client skips. The first is larger than the window of a watch, so the second leaves only when
// the client reads on. By then the gateway has passed the value on. Otherwise values would pile up in the gateway while it encodes them.
func FlushKeys(ctx context.Context, stream grpc.ServerStream) error {
	if operatorOf(ctx) != nil {
		return cmp.Or(stream.SendMsg(filler), stream.SendMsg(&perdurepb.WatchKeysResponse{RoomBytes: 1}))
	}
	return meter.Of(ctx).AwaitLeft(ctx)
}

var filler = &perdurepb.WatchKeysResponse{RoomBytes: 1, Values: []*perdurepb.KeyedValue{{Body: make([]byte, 256<<10)}}}

// Answer calls load, which builds the only answer of a call from the messages of a store.
//
// A relay cannot wait for room once an answer is on its way. So if it has too little, the call fails with the size in its trailer.
// The relay reserves that, and calls again.
func (gd *Guard) Answer(ctx context.Context, store string, load func(meter.Grant) error) error {
	err := meter.Of(ctx).RoomFor(ctx, &meter.Consumer{})
	if err != nil {
		return err
	}
	err = withinRelay(ctx, load(meter.Grant{}))
	need, large := errors.AsType[meter.NeedsRoom](err)
	if !large {
		return err
	}
	return gd.Feed(ctx, store).Answer(ctx, int64(need), func(room meter.Grant) error { return withinRelay(ctx, load(room)) })
}

// withinRelay returns the error of a load. If that needs more room than a relay has, it returns the refusal for the relay instead.
func withinRelay(ctx context.Context, err error) error {
	need, large := errors.AsType[meter.NeedsRoom](err)
	if !large {
		return err
	}
	by, _ := relayedBy(ctx)
	room, unknown := strconv.ParseInt(by.Room, 10, 64)
	if unknown != nil || int64(need) <= room {
		return err
	}
	trailer := metadata.Pairs(relayedRoom, strconv.FormatInt(int64(need), 10))
	return errors.Join(errRelayNeedsRoom, grpc.SetTrailer(ctx, trailer))
}

var errRelayNeedsRoom = fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the server that relays this call has no room for its answer yet; try again")

// NeededRoom returns [meter.NeedsRoom] if the trailer of a relayed call asks for that, and otherwise nil.
func NeededRoom(trailer metadata.MD) error {
	for _, text := range trailer.Get(relayedRoom) {
		bytes, err := strconv.ParseInt(text, 10, 64)
		if err == nil {
			return meter.NeedsRoom(bytes)
		}
	}
	return nil
}
