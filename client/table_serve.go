package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"runtime/pprof"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

const (
	// MaxTableQueries bounds the open queries of a table server or front end, because each holds a
	// few frames in memory. The server refuses further queries, and their clients try another server.
	MaxTableQueries = 1024

	tableHeartbeat = 250 * time.Millisecond
	// tableIdle is how long a table server waits for a handshake, for a query, and for the answer to a
	// keepalive.
	tableIdle = 20 * time.Second
)

// TableSource is a *Table or a *RemoteTable.
type TableSource interface {
	// answer sends the frames of a query until an error occurs. m is the matcher of the request.
	// Calls may be concurrent.
	answer(ctx context.Context, r *tablepb.QueryRequest, m *message.Matcher, send frameSink) error
}

// ServeTable answers the queries of RemoteTables and peers. With a *Table it is a table server. With
// a *RemoteTable it is a front end, which has no data. When ctx ends, ServeTable closes the listener,
// ends the queries and returns nil.
//
// The permissions of the realm do not apply: every client that ServeTable accepts may read the whole table. It accepts
// those on the same machine, and those with a certificate that config has verified. A nil config means no TLS.
func ServeTable(ctx context.Context, l net.Listener, source TableSource, config *tls.Config, options ...ServeTableOption) error {
	service := &tableService{source: source, places: make(chan struct{}, MaxTableQueries)}
	service.ownCheck = config != nil && (config.VerifyConnection != nil || config.VerifyPeerCertificate != nil)
	for _, o := range options {
		o(service)
	}
	s := grpc.NewServer(grpc.Creds(tableCredentials(config)), grpc.WaitForHandlers(true),
		grpc.MaxRecvMsgSize(2*message.MaxMatcherSize), grpc.MaxHeaderListSize(16<<10), grpc.MaxConcurrentStreams(MaxTableQueries),
		grpc.ConnectionTimeout(tableIdle), grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: tableIdle, Time: tableIdle, Timeout: tableIdle}))
	tablepb.RegisterTableServer(s, service)
	defer s.Stop()
	defer context.AfterFunc(ctx, s.Stop)()
	if err := s.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}

// ServeTableOption is an option of [ServeTable].
type ServeTableOption func(*tableService)

// TableInsecure lets clients on other machines read the table without a certificate.
func TableInsecure(allowed bool) ServeTableOption {
	return func(s *tableService) { s.insecure = allowed }
}

// tableService implements tablepb.TableServer.
type tableService struct {
	tablepb.UnimplementedTableServer
	source TableSource
	places chan struct{} // an element for each open query

	insecure bool
	ownCheck bool // the TLS configuration has a function that verifies certificates
}

// accepts reports whether the client of a query may read the table.
func (s *tableService) accepts(ctx context.Context) bool {
	client, _ := peer.FromContext(ctx) // gRPC sets it for each call
	if s.insecure || client.Addr.Network() == "unix" || route.OnThisMachine(client.Addr.String()) {
		return true
	}
	secured, _ := client.AuthInfo.(credentials.TLSInfo)
	return len(secured.State.VerifiedChains) > 0 || s.ownCheck && len(secured.State.PeerCertificates) > 0
}

// Query sends the frames of the source. It also sends heartbeats, so a front end is not silent while
// it waits for a silent back end.
func (s *tableService) Query(r *tablepb.QueryRequest, stream tablepb.Table_QueryServer) error {
	if !s.accepts(stream.Context()) {
		return errors.New("it serves other machines only if they show a certificate; give it a TLS configuration that requires one, or client.TableInsecure")
	}
	select {
	case s.places <- struct{}{}:
		defer func() { <-s.places }()
	default:
		return fmt.Errorf("it has %d open queries, and accepts no more", cap(s.places))
	}
	m, err := message.ParseMatcher(r.Matcher)
	if err != nil {
		return err
	}
	var sending sync.Mutex
	send := func(f *tablepb.Frame) error {
		sending.Lock()
		defer sending.Unlock()
		return stream.Send(f)
	}
	var beating sync.WaitGroup
	defer beating.Wait()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	beating.Go(func() {
		pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels("table", "heartbeats")))
		for ctx.Err() == nil && send(&tablepb.Frame{}) == nil {
			route.Sleep(ctx, tableHeartbeat)
		}
	})
	return errors.New(tableReason(s.source.answer(ctx, r, m, send)))
}
