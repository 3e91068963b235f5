package lean

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const userAgent = "grpc-go-lean"

var (
	// errRetired says that a call needs another connection. Nothing of it was sent.
	errRetired = errors.New("the connection takes no more calls")
	errUnseen  = status.Error(codes.Unavailable, "the server is closing the connection, and has not seen the call")
)

// clientConn is the connection of a client. mu guards it.
type clientConn struct {
	conn
	owner   *Client
	life    context.Context
	scheme  string
	settled chan struct{} // closed when the attempt to connect has succeeded or failed
	adopted bool          // it has succeeded
	retired bool          // it takes no more streams
	told    int           // what ClientOptions.Streams has learned last, or -1
}

func newClientConn(life context.Context, owner *Client, nc net.Conn, socket *Socket, info credentials.AuthInfo) *clientConn {
	c := &clientConn{owner: owner, life: life, scheme: "http", told: -1, settled: make(chan struct{})}
	if _, secured := info.(credentials.TLSInfo); secured {
		c.scheme = "https"
	}
	c.init(&owner.options.Options, nc, socket, c)
	c.mu.Lock()
	defer c.release()
	c.out.add([]byte(http2.ClientPreface))
	c.greet(Mark, http2.Setting{ID: http2.SettingEnablePush})
	return c
}

// serve runs the connection until it ends, at the latest with its life.
func (c *clientConn) serve() {
	defer context.AfterFunc(c.life, func() {
		c.mu.Lock()
		defer c.release()
		c.leave(violation{}, errClosed)
	})()
	c.run()
}

// awaitSettings returns nil if the server has sent its settings before ctx has ended.
func (c *clientConn) awaitSettings(ctx context.Context) error {
	select {
	case <-c.settled:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.adopted {
		return nil
	}
	c.cut(status.Errorf(codes.Unavailable, "the server has sent no settings: %v", ctx.Err()))
	return c.err
}

// begin opens a stream. It waits while the server takes no more, or does not read. Unless due, the headers wait for the first message.
func (c *clientConn) begin(ctx context.Context, method string, md metadata.MD, due bool) (*stream, error) {
	c.mu.Lock()
	defer c.release()
	full := func() bool {
		return !c.retired && ctx.Err() == nil && (len(c.streams) >= c.peerStreams || len(c.out.b) >= outFull)
	}
	if full() {
		defer context.AfterFunc(ctx, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.roomy.Broadcast()
		})()
		for full() {
			c.roomy.Wait()
		}
	}
	if ctx.Err() != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if c.retired {
		return nil, errRetired
	}
	fields, err := c.request(ctx, method, md)
	if err != nil {
		return nil, err
	}
	c.last = (c.last + 1) | 1
	s := c.open(ctx, c.last)
	c.headers(s.id, fields, false)
	if c.due = c.due || due; c.last == maxStreamID {
		c.retire()
	}
	return s, nil
}

// The caller of the remaining methods has locked c.mu.

// request returns the headers of a call.
func (c *clientConn) request(ctx context.Context, method string, md metadata.MD) ([]hpack.HeaderField, error) {
	fields := append(make([]hpack.HeaderField, 0, 8+len(md)),
		field(":method", "POST"), field(":scheme", c.scheme), field(":path", method), field(":authority", c.owner.authority),
		field("content-type", grpcType+"+proto"), field("user-agent", userAgent), field("te", "trailers"))
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		if left <= 0 {
			return nil, status.FromContextError(context.DeadlineExceeded).Err()
		}
		fields = append(fields, field("grpc-timeout", formatTimeout(left)))
	}
	fields = appendMetadata(fields, md)
	size := 0
	for _, f := range fields {
		size += int(f.Size())
	}
	if size > c.peerHeaderList {
		return nil, status.Errorf(codes.Internal, "the headers have %d bytes, and the server takes %d", size, c.peerHeaderList)
	}
	return fields, nil
}

func (c *clientConn) retire() {
	if !c.retired {
		c.retired = true
		c.owner.retire(c)
		c.roomy.Broadcast()
	}
}

func (c *clientConn) changed() {
	if report := c.owner.options.Streams; report != nil && c.greeted && !c.retired && c.told != c.peerStreams {
		c.told = c.peerStreams
		report(c.told)
	}
	if !c.adopted && !c.retired {
		if c.adopted = c.err == nil; c.adopted {
			c.owner.adopt(c)
		}
		close(c.settled)
	}
	if c.err != nil {
		c.retire()
	} else if c.retired && len(c.streams) == 0 {
		c.leave(violation{}, lost(errRetired))
	}
}

func (c *clientConn) pong([8]byte) {}

// goAway ends the streams that the server has not seen. The others continue.
func (c *clientConn) goAway(f *http2.GoAwayFrame) error {
	if f.LastStreamID > 0 && f.LastStreamID%2 == 0 {
		return errIdleStream
	}
	if c.retire(); f.ErrCode != http2.ErrCodeNo {
		c.farewell = fmt.Errorf("the server has complained of %.100q (%v)", f.DebugData(), f.ErrCode)
	}
	c.allowance -= settingsCost
	for id, s := range c.streams {
		if id > f.LastStreamID && !s.answered {
			s.unseen = true
			s.end(errUnseen)
		}
	}
	c.changed()
	return nil
}

// receiveHeaders takes the headers or the trailers of an answer.
func (c *clientConn) receiveHeaders(f *http2.MetaHeadersFrame) error {
	s, err := c.find(f.StreamID)
	httpStatus, _ := strconv.Atoi(f.PseudoValue("status")) // a frame without a status gives 0
	if s == nil || httpStatus/100 == 1 && !f.StreamEnded() {
		c.allowance--
		return err
	}
	md, err := metadataOf(f.Fields)
	switch contentType := valueOf(f.Fields, "content-type"); {
	case !s.answered && !isGRPC(contentType):
		s.reset(http2.ErrCodeProtocol, foreignStatus(httpStatus, contentType))
	case err != nil:
		s.reset(http2.ErrCodeProtocol, err)
	case f.StreamEnded():
		s.trailer = md
		s.conclude(cmp.Or(statusOf(f.Fields, md), io.EOF))
	case s.answered:
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeProtocol, Cause: errors.New("headers within the stream")}
	default:
		s.answered, s.header = true, md
		s.arrived.Broadcast()
	}
	return nil
}
