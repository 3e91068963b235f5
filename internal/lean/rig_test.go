package lean

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/perdure/perdure/internal/testnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	window      = 256 << 10
	largest     = 4 << 20
	maxStreams  = 16
	headerList  = 64 << 10
	pingAfter   = 10 * time.Minute
	pingTimeout = 5 * time.Minute
	idleTimeout = 24 * time.Hour

	streamMethod = "/test.Test/Stream"
	unaryMethod  = "/test.Test/Unary"
)

var bidi = &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}

// plainBytes is a codec whose messages are of type *[]byte.
type plainBytes struct{}

func (plainBytes) Name() string { return "proto" }

func (c plainBytes) Marshal(m any) (mem.BufferSlice, error) {
	head, tail, err := c.append(nil, m)
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(tail)}, err
}

func (plainBytes) append(dst []byte, m any) (head, tail []byte, err error) {
	b, ok := m.(*[]byte)
	if !ok {
		return nil, nil, errors.New("not bytes")
	}
	return append(dst, (*b)[:len(*b)/8]...), (*b)[len(*b)/8:], nil
}

func (plainBytes) Unmarshal(data mem.BufferSlice, m any) error {
	b, ok := m.(*[]byte)
	if !ok {
		return errors.New("not bytes")
	}
	*b = data.Materialize()
	return nil
}

var options = Options{
	Append: plainBytes{}.append, Unmarshal: plainBytes{}.Unmarshal, StreamWindow: window, ConnectionWindow: 4 * window,
	MaxReceive: largest, MaxHeaderList: headerList, PingAfter: pingAfter, PingTimeout: pingTimeout,
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wantCode(t *testing.T, err error, want codes.Code) {
	t.Helper()
	if status.Code(err) != want {
		t.Errorf("got %v, want %v", err, want)
	}
}

func random(n int) *[]byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return &b
}

// echo returns each message, and then the error with which its client has ended.
func echo(s grpc.ServerStream) error {
	for {
		var m []byte
		if err := s.RecvMsg(&m); err != nil {
			if _, ok := status.FromError(err); ok {
				return err
			}
			return nil
		}
		if err := s.SendMsg(&m); err != nil {
			return err
		}
	}
}

// caller is a client of either transport.
type caller interface {
	grpc.ClientConnInterface
	GetState() connectivity.State
	WaitForStateChange(context.Context, connectivity.State) bool
	Connect()
	Close() error
}

// rig has a client and a server.
type rig struct {
	t                      *testing.T
	leanClient, leanServer bool
	network                *testnet.Network // nil: sockets
	tls                    *tls.Config      // of both sides; may be nil

	address string
	client  caller
	server  interface {
		GracefulStop()
		Stop()
	}
	listener net.Listener
	dials    atomic.Int32
	dialing  func() // runs before each dial; may be nil
}

// selfSigned returns a configuration for both sides.
func selfSigned() *tls.Config {
	public, private, err := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"server"}, NotAfter: time.Now().Add(1000 * time.Hour)}
	der, roots := must(x509.CreateCertificate(rand.Reader, template, template, must(public, err), private)), x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(der)))
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}, RootCAs: roots, ServerName: "server"}
}

func (r *rig) credentials() credentials.TransportCredentials {
	if r.tls == nil {
		return insecure.NewCredentials()
	}
	return credentials.NewTLS(r.tls)
}

func (r *rig) listen() net.Listener {
	listen := func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	if r.network != nil {
		listen = r.network.Host("server").Listen
	}
	if r.address == "" {
		r.address = "127.0.0.1:0"
	}
	l := must(listen(r.address))
	r.address, r.listener = l.Addr().String(), l
	r.t.Cleanup(func() { _ = l.Close() }) // it may be closed already
	return l
}

func (r *rig) dial(ctx context.Context, address string) (net.Conn, error) {
	if r.dials.Add(1); r.dialing != nil {
		r.dialing()
	}
	if r.network != nil {
		return r.network.Host("client").Dial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// start starts a server and its client. handle serves streamMethod, and unaryMethod returns its request.
func (r *rig) start(handle func(grpc.ServerStream) error) {
	r.serve(handle)
	r.connect()
}

func (r *rig) serve(handle func(grpc.ServerStream) error) {
	service := &grpc.ServiceDesc{
		ServiceName: "test.Test",
		Methods: []grpc.MethodDesc{{MethodName: "Unary", Handler: func(_ any, _ context.Context, recv func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			m := new([]byte)
			return m, recv(m)
		}}},
		Streams: []grpc.StreamDesc{{
			StreamName: "Stream", ClientStreams: true, ServerStreams: true, Handler: func(_ any, s grpc.ServerStream) error { return handle(s) },
		}},
	}
	l := r.listen()
	var serving sync.WaitGroup
	if r.leanServer {
		s := NewServer(ServerOptions{Options: options, MaxStreams: maxStreams})
		s.RegisterService(service, nil)
		r.server = s
		serving.Go(func() {
			for raw, err := l.Accept(); err == nil; raw, err = l.Accept() {
				socket := NewSocket(raw)
				if nc, info, err := r.credentials().ServerHandshake(socket); err == nil {
					s.Serve(nc, socket, info, nil)
				}
			}
		})
	} else {
		s := grpc.NewServer(grpc.Creds(r.credentials()), grpc.ForceServerCodecV2(plainBytes{}), grpc.WaitForHandlers(true),
			grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(4*window), grpc.MaxConcurrentStreams(maxStreams),
			grpc.MaxRecvMsgSize(largest), grpc.MaxHeaderListSize(headerList),
			grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}),
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingAfter / 2, PermitWithoutStream: true}))
		s.RegisterService(service, nil)
		r.server = s
		serving.Go(func() { _ = s.Serve(l) }) // until Stop
	}
	server := r.server
	r.t.Cleanup(func() {
		_ = l.Close() // it may be closed already
		server.Stop()
		serving.Wait()
	})
}

func (r *rig) connect() {
	connect := grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.1, MaxDelay: time.Second}, MinConnectTimeout: time.Minute,
	}
	if r.leanClient {
		r.client = NewClient(r.address, ClientOptions{
			Options: options, Dial: r.dial, Credentials: r.credentials(), Connect: connect, MaxSend: 2 * largest, IdleTimeout: idleTimeout,
		})
	} else {
		r.client = must(grpc.NewClient("passthrough:///"+r.address, grpc.WithContextDialer(r.dial), grpc.WithTransportCredentials(r.credentials()),
			grpc.WithConnectParams(connect), grpc.WithIdleTimeout(idleTimeout), grpc.WithDisableRetry(),
			grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(4*window),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout, PermitWithoutStream: true}),
			grpc.WithDefaultCallOptions(grpc.ForceCodecV2(plainBytes{}), grpc.MaxCallRecvMsgSize(largest), grpc.MaxCallSendMsgSize(2*largest))))
	}
	r.t.Cleanup(func() { _ = r.client.Close() }) // it may be closed already
}

func (r *rig) open(options ...grpc.CallOption) grpc.ClientStream {
	return must(r.client.NewStream(r.t.Context(), bidi, streamMethod, options...))
}

// call makes a unary call, and checks its answer.
func (r *rig) call(size int) error {
	request, answer := random(size), new([]byte)
	err := r.client.Invoke(r.t.Context(), unaryMethod, request, answer)
	if err == nil && !bytes.Equal(*request, *answer) {
		return errors.New("the answer differs from the request")
	}
	return err
}

func (r *rig) mustCall() {
	r.t.Helper()
	if err := r.call(100); err != nil {
		r.t.Error(err)
	}
}

// exchange sends a message to echo, and checks the answer.
func exchange(s grpc.ClientStream, size int) error {
	request, answer := random(size), new([]byte)
	if err := errors.Join(s.SendMsg(request), s.RecvMsg(answer)); err != nil || bytes.Equal(*request, *answer) {
		return err
	}
	return errors.New("the answer differs from the request")
}

// inMemory runs a test in virtual time. The connections are no sockets there, so the transport takes its portable path.
func inMemory(t *testing.T, leanClient, leanServer bool, test func(*rig)) {
	testnet.Bubble(t, func(t *testing.T) {
		test(&rig{t: t, leanClient: leanClient, leanServer: leanServer, network: testnet.New()})
	})
}

// rawPeer writes frames as it likes. It ignores the errors of its writes: the tests read what follows from them.
type rawPeer struct {
	net.Conn
	*http2.Framer
	last uint32 // stream that it has opened
}

func newRawPeer(c net.Conn) *rawPeer {
	p := &rawPeer{Conn: c, Framer: http2.NewFramer(c, c)}
	p.AllowIllegalWrites, p.ReadMetaHeaders = true, hpack.NewDecoder(headerTable, nil)
	return p
}

func (p *rawPeer) frame(kind http2.FrameType, flags http2.Flags, stream uint32, payload ...byte) {
	_ = p.WriteRawFrame(kind, flags, stream, payload)
}

func (p *rawPeer) settings(settings ...http2.Setting) { _ = p.WriteSettings(settings...) }

func (p *rawPeer) reset(stream uint32, code http2.ErrCode) { _ = p.WriteRSTStream(stream, code) }

func (p *rawPeer) goAway(last uint32) { _ = p.WriteGoAway(last, http2.ErrCodeNo, nil) }

func (p *rawPeer) grant(stream, n uint32) { _ = p.WriteWindowUpdate(stream, n) }

func (p *rawPeer) headers(stream uint32, flags http2.Flags, pairs ...string) {
	p.frame(http2.FrameHeaders, flags|http2.FlagHeadersEndHeaders, stream, block(pairs...)...)
}

// block encodes pairs of name and value, without the dynamic table.
func block(pairs ...string) []byte {
	var b bytes.Buffer
	e := hpack.NewEncoder(&b)
	for i := 0; i < len(pairs); i += 2 {
		_ = e.WriteField(hpack.HeaderField{Name: pairs[i], Value: pairs[i+1], Sensitive: true})
	}
	return b.Bytes()
}

var (
	requestHeaders = []string{":method", "POST", ":scheme", "http", ":path", streamMethod, ":authority", "server", "content-type", grpcType}
	answerHeaders  = []string{":status", "200", "content-type", grpcType}
)

// open opens a stream, as a client.
func (p *rawPeer) open() uint32 {
	p.last = (p.last + 1) | 1
	p.headers(p.last, 0, requestHeaders...)
	return p.last
}

// next returns the next frame of a type, or nil when the connection has ended.
func (p *rawPeer) next(kind http2.FrameType) http2.Frame {
	for {
		f, err := p.ReadFrame()
		if err != nil {
			return nil
		}
		if f.Header().Type == kind {
			return f
		}
	}
}

// rawClient connects to the server of the rig.
func (r *rig) rawClient(settings ...http2.Setting) *rawPeer {
	p := newRawPeer(must(r.dial(r.t.Context(), r.address)))
	r.t.Cleanup(func() { _ = p.Close() }) // it may be closed already
	must(p.Write([]byte(http2.ClientPreface)))
	p.settings(settings...)
	return p
}

// rawServer waits for a connection of the rig's client.
func (r *rig) rawServer() *rawPeer {
	p := newRawPeer(must(r.listener.Accept()))
	r.t.Cleanup(func() { _ = p.Close() }) // it may be closed already
	must(p.Read(make([]byte, len(http2.ClientPreface))))
	p.settings()
	return p
}
