package lean

import (
	"context"
	"net/http"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
)

// serverConn is the connection of a server. mu guards it, and the caller of each method has locked that.
type serverConn struct {
	conn
	owner    *Server
	ctx      context.Context
	handlers int  // that have not returned, also those of streams that have ended
	warned   bool // the client was asked to begin no more streams
	draining bool // it has confirmed that
}

// drainPing follows that request. Its answer comes after all streams that the client has begun before.
var drainPing = [8]byte{'d', 'r', 'a', 'i', 'n'}

func (c *serverConn) drain() {
	if !c.warned && c.err == nil {
		c.warned = true
		_ = c.framer.WriteGoAway(maxStreamID, http2.ErrCodeNo, nil)
		c.ping(drainPing)
	}
}

func (c *serverConn) pong(data [8]byte) {
	if c.watcher != nil {
		c.watcher.Pong(data)
	}
	if data == drainPing && c.warned && !c.draining {
		c.draining = true
		_ = c.framer.WriteGoAway(c.served, http2.ErrCodeNo, nil)
		c.owe(1)
		c.changed()
	}
}

// changed leaves it to the client to close a drained connection. If the server did, the system could drop the last answers.
func (c *serverConn) changed() {
	if c.draining && len(c.streams) == 0 {
		c.drained, c.due = true, true
	}
}

func (c *serverConn) goAway(*http2.GoAwayFrame) error { return nil }

// receiveHeaders begins a call.
func (c *serverConn) receiveHeaders(f *http2.MetaHeadersFrame) error {
	id, most := f.StreamID, c.owner.options.MaxStreams
	switch {
	case id%2 == 0 || id <= c.last:
		return violation{http2.ErrCodeProtocol, "headers that begin no new stream"}
	case c.draining || len(c.streams) >= most:
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeRefusedStream}
	case valueOf(f.Fields, "connection") != "":
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeProtocol}
	}
	// Some handlers belong to streams that have ended, and will return. Until then, the connection is not read.
	for c.handlers >= most && c.err == nil {
		c.roomy.Wait()
	}
	if c.err != nil {
		return c.err
	}
	c.last, c.served = id, id
	call := &serverCall{stream: c.open(c.ctx, id), owner: c.owner, method: f.PseudoValue("path"), encoding: valueOf(f.Fields, "grpc-encoding")}
	call.cancel = func() {}
	if f.StreamEnded() {
		call.halfClose()
	}
	if httpStatus, err := c.admit(call, f); err != nil {
		call.finish(httpStatus, status.Convert(err))
		return nil
	}
	c.handlers++
	c.work.Go(func() {
		err := c.owner.handle(call)
		st, ok := status.FromError(err)
		if !ok {
			st = status.FromContextError(err)
		}
		c.mu.Lock()
		defer c.release()
		call.finish("200", st)
		c.handlers--
		c.roomy.Broadcast()
	})
	return nil
}

// admit gives a call its context, or returns why it gets no handler.
func (c *serverConn) admit(call *serverCall, f *http2.MetaHeadersFrame) (httpStatus string, err error) {
	if contentType := valueOf(f.Fields, "content-type"); !isGRPC(contentType) {
		return "415", status.Errorf(codes.InvalidArgument, "the content type %.100q is not that of gRPC", contentType)
	}
	md, err := metadataOf(f.Fields)
	given := valueOf(f.Fields, "grpc-timeout")
	timeout, timed := parseTimeout(given)
	switch {
	case err != nil:
		return "400", err
	case given != "" && !timed:
		return "400", status.Errorf(codes.Internal, "the timeout %.100q is malformed", given)
	case len(md[":authority"]) == 0 && len(md["host"]) != 1:
		return "400", status.Error(codes.Internal, "the call names no host, or several")
	case f.PseudoValue("method") != http.MethodPost:
		return "405", status.Error(codes.Internal, "the method of HTTP is not POST")
	case timed && timeout == 0:
		return "200", status.FromContextError(context.DeadlineExceeded).Err()
	}
	ctx := metadata.NewIncomingContext(c.ctx, md)
	if tapped := c.owner.options.Tap; tapped != nil {
		if ctx, err = tapped(ctx, &tap.Info{FullMethodName: call.method, Header: md}); err != nil {
			return "200", err
		}
	}
	ctx = grpc.NewContextWithServerTransportStream(context.WithValue(ctx, streamKey{}, call.stream), transportCall{call})
	if !timed {
		call.ctx, call.cancel = context.WithCancel(ctx)
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	stop := context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.release()
		if !call.closing {
			call.reset(http2.ErrCodeCancel, errEnded)
		}
	})
	call.ctx, call.cancel = ctx, func() {
		stop()
		cancel()
	}
	return "", nil
}
