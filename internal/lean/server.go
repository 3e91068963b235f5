package lean

import (
	"context"
	"net"
	"sync"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
)

// ServerOptions are what a Server needs.
type ServerOptions struct {
	Options
	// MaxStreams bounds the open streams of a connection, and its handlers that have not returned.
	MaxStreams int
	// Encoded may be nil. It returns the buffers of a message that is encoded already, or false. The transport takes them over.
	Encoded func(m any) (mem.BufferSlice, bool)

	// These may be nil. They mean what they mean in grpc-go. Tap runs on the reader of the connection, and must not block.
	Tap         tap.ServerInHandle
	Interceptor grpc.StreamServerInterceptor
	Unknown     grpc.StreamHandler
}

// Watcher follows the frames of one connection of a server. Kinds and flags are those of HTTP/2.
type Watcher interface {
	// Receives gets the header of each frame but a continuation, before the reader reads its payload. It may block
	// until the connection is closed.
	Receives(kind, flags byte, stream uint32, length int)
	// Sent gets the header of each frame that has data or ends a stream, when the socket has taken the frame. It
	// runs on one goroutine at a time, and must not block.
	Sent(kind, flags byte, stream uint32, length int)
	// Keeps says that up to n bytes wait to be sent for streams that the client has reset. Sent later reports them as
	// data of stream 0. Keeps runs on the reader, and must not block.
	Keeps(n int)
	// Ping returns the content of a ping that follows the first settings.
	Ping() [8]byte
	// Pong gets the content of each answer to a ping, on the reader. It must not block.
	Pong([8]byte)
}

// Server serves the connections that it is given. Its methods may be called concurrently, except RegisterService.
type Server struct {
	options ServerOptions
	methods map[string]func(*serverCall) error
	serving sync.WaitGroup

	mu struct {
		sync.Mutex
		conns   map[*serverConn]struct{}
		stopped bool
	}
}

// NewServer returns a server without services.
func NewServer(o ServerOptions) *Server {
	s := &Server{options: o, methods: map[string]func(*serverCall) error{}}
	s.mu.conns = map[*serverConn]struct{}{}
	return s
}

// RegisterService implements [grpc.ServiceRegistrar]. Call it before Serve.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, service any) {
	for _, m := range desc.Methods {
		s.methods["/"+desc.ServiceName+"/"+m.MethodName] = func(call *serverCall) error {
			answer, err := m.Handler(service, call.ctx, call.RecvMsg, nil)
			if err != nil {
				return err
			}
			return call.sendMsg(answer, trailers)
		}
	}
	for _, m := range desc.Streams {
		s.methods["/"+desc.ServiceName+"/"+m.StreamName] = func(call *serverCall) error { return s.stream(service, m, call) }
	}
}

func (s *Server) stream(service any, m grpc.StreamDesc, call *serverCall) error {
	if s.options.Interceptor == nil {
		return m.Handler(service, call)
	}
	info := &grpc.StreamServerInfo{FullMethod: call.method, IsClientStream: m.ClientStreams, IsServerStream: m.ServerStreams}
	return s.options.Interceptor(service, call, info, m.Handler)
}

// handle runs the handler of a call.
func (s *Server) handle(call *serverCall) error {
	if handle := s.methods[call.method]; handle != nil {
		return handle(call)
	}
	if s.options.Unknown == nil {
		return status.Errorf(codes.Unimplemented, "unknown method %q", call.method)
	}
	return s.stream(nil, grpc.StreamDesc{Handler: s.options.Unknown, ClientStreams: true, ServerStreams: true}, call)
}

// Serve takes a connection over after its handshake, and returns at once. nc reads and writes through socket, and
// its first bytes are the client's preface. info and watcher may be nil.
func (s *Server) Serve(nc net.Conn, socket *Socket, info credentials.AuthInfo, watcher Watcher) {
	c := &serverConn{owner: s, ctx: peer.NewContext(context.Background(), &peer.Peer{Addr: nc.RemoteAddr(), LocalAddr: nc.LocalAddr(), AuthInfo: info})}
	c.init(&s.options.Options, nc, socket, c)
	c.server, c.watcher = true, watcher
	c.mu.Lock()
	defer c.release()
	c.greet(
		http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: uint32(s.options.MaxStreams)},
		http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: uint32(c.MaxHeaderList)},
		Mark,
	)
	if watcher != nil {
		c.ping(watcher.Ping())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stopped {
		c.cut(errStopped)
		return
	}
	s.mu.conns[c] = struct{}{}
	s.serving.Go(func() {
		c.run()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.conns, c)
	})
}

var errStopped = status.Error(codes.Unavailable, "the server has stopped")

// GracefulStop asks all clients to begin no more calls, and waits until the calls and the connections have ended.
// A client that does not answer keeps it waiting. Stop ends the wait.
func (s *Server) GracefulStop() { s.stop((*serverConn).drain) }

// Stop closes all connections, and waits for the handlers.
func (s *Server) Stop() { s.stop(func(c *serverConn) { c.cut(errStopped) }) }

func (s *Server) stop(each func(*serverConn)) {
	s.mu.Lock()
	s.mu.stopped = true
	conns := make([]*serverConn, 0, len(s.mu.conns))
	for c := range s.mu.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	for _, c := range conns {
		c.mu.Lock()
		each(c)
		c.release()
	}
	s.serving.Wait()
}
