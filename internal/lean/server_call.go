package lean

import (
	"context"
	"io"
	"math"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// serverCall is a stream as its handler has it. It implements [google.golang.org/grpc.ServerStream].
type serverCall struct {
	*stream
	owner            *Server
	method, encoding string
}

func (c *serverCall) Context() context.Context { return c.ctx }

func (c *serverCall) SendMsg(m any) error { return c.sendMsg(m, anything) }

func (c *serverCall) encode(m any) (message, error) {
	if encoded := c.owner.options.Encoded; encoded != nil {
		if parts, ok := encoded(m); ok {
			return adopt(parts), nil
		}
	}
	return c.conn.encode(m, math.MaxInt32-prefixLen)
}

func (c *serverCall) sendMsg(m any, next follows) error {
	e, err := c.encode(m)
	if err != nil {
		return c.failWith(err)
	}
	if c.send(&e, next) {
		return nil
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.conn.err != nil {
		return c.conn.err
	}
	return c.explain(errEnded)
}

func (c *serverCall) RecvMsg(m any) error {
	err := c.explain(c.recv(m))
	if err == nil || err == io.EOF {
		return err
	}
	return c.failWith(err)
}

// explain replaces errEnded by the status of the context, which has ended before.
func (c *serverCall) explain(err error) error {
	if err == errEnded {
		return status.FromContextError(c.ctx.Err()).Err()
	}
	return err
}

// failWith ends the call with err, and returns err.
func (c *serverCall) failWith(err error) error {
	_ = transportCall{c}.WriteStatus(status.Convert(err)) // it cannot fail
	return err
}

func (c *serverCall) SetHeader(md metadata.MD) error { return c.addHeader(md, false) }

func (c *serverCall) SendHeader(md metadata.MD) error { return c.addHeader(md, true) }

func (c *serverCall) addHeader(md metadata.MD, send bool) error {
	if err := checkMetadata(md); err != nil {
		return err
	}
	c.conn.mu.Lock()
	defer c.conn.release()
	if c.answered || c.closing {
		return status.Error(codes.Internal, "the headers are sent already, or the call has ended")
	}
	if c.header = metadata.Join(c.header, md); send {
		c.answer()
		c.conn.schedule(c.stream)
	}
	return nil
}

func (c *serverCall) SetTrailer(md metadata.MD) { _ = transportCall{c}.SetTrailer(md) } // the interface has no error

// finish sends the status after the waiting data, unless the call has ended. The caller has locked conn.mu.
func (c *serverCall) finish(httpStatus string, st *status.Status) {
	if c.closing {
		return
	}
	if c.answered || len(c.header) > 0 {
		c.answer()
	} else {
		c.final = responseFields(httpStatus)
	}
	c.final = appendMetadata(appendStatus(c.final, st), c.trailer)
	c.stop(errEnded)
	c.conn.schedule(c.stream)
}

// transportCall is what [google.golang.org/grpc.ServerTransportStreamFromContext] returns. It also has the methods by which
// a handler reads the length of a request before the request, under the names that they have in grpc-go's transport.
type transportCall struct{ *serverCall }

func (c transportCall) Method() string { return c.method }

func (c transportCall) SetTrailer(md metadata.MD) error {
	if err := checkMetadata(md); err != nil {
		return err
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.trailer = metadata.Join(c.trailer, md)
	return nil
}

// RecvCompress returns the compression that the client has named.
func (c transportCall) RecvCompress() string { return c.encoding }

// ReadMessageHeader reads the five bytes before a request. The error is io.EOF after the last request.
func (c transportCall) ReadMessageHeader(prefix []byte) error { return c.explain(c.readPrefix(prefix)) }

// Read reads a request of n bytes. Only this call widens the window for it. The caller frees the result before it reads again.
func (c transportCall) Read(n int) (mem.BufferSlice, error) {
	data, err := c.readBody(n)
	return data, c.explain(err)
}

// WriteStatus ends the call. Any goroutine may call it.
func (c transportCall) WriteStatus(st *status.Status) error {
	c.conn.mu.Lock()
	defer c.conn.release()
	c.finish("200", st)
	return nil
}
