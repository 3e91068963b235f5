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
	"google.golang.org/grpc/keepalive"

	tablepb "github.com/perdure/perdure/api/table/v1"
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
// Every client that can connect may read the whole table: the permissions of the realm do not apply.
// So listen on loopback, or give a config that requires client certificates. A nil config means no TLS.
func ServeTable(ctx context.Context, l net.Listener, source TableSource, config *tls.Config) error {
	s := grpc.NewServer(grpc.Creds(tableCredentials(config)), grpc.WaitForHandlers(true),
		grpc.MaxRecvMsgSize(2*message.MaxMatcherSize), grpc.MaxHeaderListSize(16<<10), grpc.MaxConcurrentStreams(MaxTableQueries),
		grpc.ConnectionTimeout(tableIdle), grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: tableIdle, Time: tableIdle, Timeout: tableIdle}))
	tablepb.RegisterTableServer(s, &tableService{source: source, places: make(chan struct{}, MaxTableQueries)})
	defer s.Stop()
	defer context.AfterFunc(ctx, s.Stop)()
	if err := s.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}

// tableService implements tablepb.TableServer.
type tableService struct {
	tablepb.UnimplementedTableServer
	source TableSource
	places chan struct{} // an element for each open query
}

// Query sends the frames of the source. It also sends heartbeats, so a front end is not silent while
// it waits for a silent back end.
func (s *tableService) Query(r *tablepb.QueryRequest, stream tablepb.Table_QueryServer) error {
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
			sleep(ctx, tableHeartbeat)
		}
	})
	return errors.New(tableReason(s.source.answer(ctx, r, m, send)))
}
