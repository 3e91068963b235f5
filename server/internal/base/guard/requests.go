package guard

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/meter"
)

// wire is a call as either transport has it. The server reads requests from it, and not through RecvMsg.
// RecvMsg has one limit for all methods, answers a larger request without a reason, and inflates
// with every compressor that any package of the program has registered.
type wire interface {
	RecvCompress() string
	ReadMessageHeader(prefix []byte) error
	Read(n int) (mem.BufferSlice, error)
	WriteStatus(*status.Status) error
}

// requests reads what the client of one call sends. It checks the length of a request before it reads
// the request, and the shape before it decodes. One goroutine uses it at a time.
type requests struct {
	ctx   context.Context
	wire  wire
	sizes sizes
	held  *meter.Call
	lists *listRoom
	from  *caller
	// timeout is how long the client may take for its request; 0: as long as it likes.
	timeout time.Duration

	prefix [5]byte // a flag for compression, and the length
	begun  bool    // the first request has arrived
	free   func()  // gives back the room of the last request's lists
	unhold func()  // gives back the room of the last request, if that was relayed and large
}

// requestsOf returns the reader for the call that has ctx. It refuses a call that is compressed.
func (gd *Guard) requestsOf(ctx context.Context, most sizes) (*requests, error) {
	w, ok := grpc.ServerTransportStreamFromContext(ctx).(wire)
	if !ok {
		return nil, fault.Newf(perdurepb.Reason_REASON_INTERNAL, "internal error: this version of gRPC does not let the server read requests")
	}
	if name := w.RecvCompress(); name != "" && name != "identity" {
		return nil, fault.CompressedCall(name)
	}
	return &requests{ctx: ctx, wire: w, sizes: most, held: meter.Of(ctx), lists: gd.lists}, nil
}

// next receives a request. The previous one must not be used any more, or belongs to a part of the
// server that has bounds of its own. The error is io.EOF after the last request, a *fault.Fault for a
// wrong one, or that of gRPC if the call has ended.
func (r *requests) next(m any) error {
	if r.begun && r.sizes.later == 0 {
		return io.EOF
	}
	if r.free != nil {
		r.free()
		r.free = nil
	}
	if r.unhold != nil {
		r.unhold()
		r.unhold = nil
	}
	r.held.Await()
	data, err := r.read()
	n := data.Len()
	r.held.Received(n)
	if err != nil {
		return err
	}
	defer data.Free()
	r.begun = true
	switch {
	case r.sizes.later > 0:
	case n <= smallRequest:
		r.held.Release()
	case r.sizes.kept:
		r.held.Keep()
	}
	return r.decode(data, n, m)
}

func (r *requests) read() (mem.BufferSlice, error) {
	if r.timeout > 0 {
		defer time.AfterFunc(r.timeout, r.giveUp).Stop()
	}
	if err := r.wire.ReadMessageHeader(r.prefix[:]); err != nil {
		if errors.Is(err, io.EOF) && r.sizes.later == 0 {
			return nil, invalidRequest("the call has no request")
		}
		return nil, cutOff(err)
	}
	n, most := int64(binary.BigEndian.Uint32(r.prefix[1:])), r.sizes.first
	if r.begun {
		most = r.sizes.later
	}
	switch {
	case r.prefix[0] != 0:
		return nil, invalidRequest("the request is marked as compressed; send it without compression")
	case n > int64(most) && most == streaming.MaxReceive:
		return nil, fault.Newf(perdurepb.Reason_REASON_BATCH_TOO_LARGE, "the frame has %d bytes, and the limit is %d; send smaller batches", n, most)
	case n > int64(most):
		return nil, invalidRequest("the request has %d bytes, and the limit is %d; send less", n, most)
	}
	if err := r.reserve(n); err != nil {
		return nil, err
	}
	data, err := r.wire.Read(int(n))
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil || r.sizes.later > 0 {
		return data, cutOff(err)
	}
	// The handler begins when the client can send nothing more, because nobody would read that.
	if err = r.wire.ReadMessageHeader(r.prefix[:]); errors.Is(err, io.EOF) {
		return data, nil
	}
	data.Free()
	if err == nil {
		return nil, invalidRequest("the call has a second request; this method takes one")
	}
	return nil, cutOff(err)
}

// reserve waits for room before the server reads a large request from a relay. The meter sees only the connections of clients,
// and cannot pause that of a relay, which all its clients share.
func (r *requests) reserve(bytes int64) (err error) {
	if bytes <= streaming.LargeFrame {
		return nil
	}
	if _, relayed := relayedBy(r.ctx); relayed {
		r.unhold, err = r.from.guard.Meter.Feed(meter.Arrives, meter.Party{User: r.from.principal().Name}).Hold(r.ctx, bytes)
	}
	if err != nil && r.ctx.Err() != nil {
		return status.FromContextError(r.ctx.Err()).Err()
	}
	return err
}

// giveUp ends the call, and with it a read that waits.
func (r *requests) giveUp() {
	late := fault.Newf(perdurepb.Reason_REASON_CLIENT_TIMEOUT, "the request has not arrived within %v; send it, and close the sending side of the call", r.timeout)
	_ = r.wire.WriteStatus(late.GRPCStatus()) // the call may have ended
}

func (r *requests) decode(data mem.BufferSlice, n int, m any) error {
	_, batch := m.(*perdurepb.PublishFrame) // it has no lists, and its batch must not be copied again
	if request, ok := m.(proto.Message); ok && !batch && n > maxText {
		whole := data.MaterializeToBuffer(perdurepb.Pool())
		defer whole.Free()
		data = mem.BufferSlice{whole}
		cost, f := CheckShape(whole.ReadOnlyData(), request)
		if f != nil {
			return f
		}
		var err error
		if r.free, err = r.lists.take(r.ctx, cost); err != nil {
			return status.FromContextError(err).Err()
		}
	}
	if err := perdurepb.Codec().Unmarshal(data, m); err != nil {
		return invalidRequest("the request does not decode: %v", err)
	}
	return nil
}

// cutOff gives a reason to the error of a client that has closed its side within a request.
func cutOff(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return invalidRequest("the request is cut off")
	}
	return err
}

func invalidRequest(format string, args ...any) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, format, args...)
}
