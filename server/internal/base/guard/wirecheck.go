package guard

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// wireTimeout bounds the call of tryWire. The call takes about a millisecond, unless the machine stalls.
const wireTimeout = time.Minute

// wireWorks says that a server of this process has read a request. It is not a sync.Once: servers in
// virtual time must not wait for each other on a lock, and a failure must not outlast a stall.
var wireWorks atomic.Bool

// checkWire returns an error if the server cannot read requests from the gRPC that the program is linked
// with. The compiler cannot tell, because the type behind [wire] is internal to gRPC.
func checkWire() error {
	if wireWorks.Load() {
		return nil
	}
	err := tryWire()
	if err == nil {
		wireWorks.Store(true)
	}
	return err
}

// tryWire makes one call over a pipe, and reads its request as the guard does. Tests give options to the server.
func tryWire(options ...grpc.ServerOption) error {
	echo := func(_ any, stream grpc.ServerStream) error {
		in, err := new(Guard).requestsOf(stream.Context(), ofNames)
		if err != nil {
			return err
		}
		var request perdurepb.ResolveRequest
		if err := in.next(&request); err != nil {
			return err
		}
		return stream.SendMsg(&request)
	}
	g := grpc.NewServer(append(options, grpc.ForceServerCodecV2(perdurepb.Codec()), grpc.UnknownServiceHandler(echo))...)
	near, far := net.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() { _ = g.Serve(listenOnce(far)) }) // until Stop
	defer serving.Wait()
	defer g.Stop()

	request, answer := &perdurepb.ResolveRequest{Endpoint: "echo"}, &perdurepb.ResolveRequest{}
	conn, err := grpc.NewClient("passthrough:///self", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return near, nil }))
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), wireTimeout)
		defer cancel()
		err = conn.Invoke(ctx, perdurepb.Messages_Resolve_FullMethodName, request, answer, grpc.ForceCodecV2(perdurepb.Codec()))
		_ = conn.Close() // it only reports that it is closed already
	}
	_ = near.Close() // it cannot fail
	if err == nil && answer.GetEndpoint() != request.GetEndpoint() {
		err = fmt.Errorf("a request for %q was read as one for %q", request.GetEndpoint(), answer.GetEndpoint())
	}
	if err != nil {
		return fmt.Errorf("the server cannot read requests from gRPC %s, with which this program was built (%s); upgrade Perdure, "+
			"or replace google.golang.org/grpc in your go.mod with the version that Perdure's go.mod requires", grpc.Version, status.Convert(err).Message())
	}
	return nil
}

// onceListener accepts one connection, and then waits until it is closed.
type onceListener struct {
	conns chan net.Conn
	addr  net.Addr
	end   sync.Once
}

func listenOnce(c net.Conn) *onceListener {
	l := &onceListener{conns: make(chan net.Conn, 1), addr: c.LocalAddr()}
	l.conns <- c
	return l
}

func (l *onceListener) Accept() (net.Conn, error) {
	if c, open := <-l.conns; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *onceListener) Close() error {
	l.end.Do(func() { close(l.conns) })
	return nil
}

func (l *onceListener) Addr() net.Addr { return l.addr }
