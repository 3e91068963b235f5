//go:build integration

package integration

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testwait"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/internal/inside"
	"github.com/perdure/perdure/server/testrig"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// TestMain also checks, after all tests, that at least one of them has seen each reason
// on the wire.
func TestMain(m *testing.M) {
	if setting := os.Getenv(childEnv); setting != "" {
		if err := beChild(setting); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	testtier.Overlap()
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		if code == 0 && flag.Lookup("test.run").Value.String() == "" && flag.Lookup("test.list").Value.String() == "" {
			for _, reason := range reasons() {
				// Only a long test has the time for a million keys, and CI skips those under the race detector.
				if _, ok := produced.Load(reason); !ok && (reason != perdurepb.Reason_REASON_KEY_FORGOTTEN || flag.Lookup("test.skip").Value.String() == "") {
					fmt.Fprintf(os.Stderr, "no test produces %v\n", reason)
					code = 1
				}
			}
		}
		os.Exit(code)
	}))
}

// patience bounds what a test waits for.
const patience = 3 * time.Minute

// testRealm is what most tests apply: everything on s1.
const testRealm = `
realm: test
clusters:
  - name: main
    durability: async
    services:
      - {name: main-1, server: s1}
    stores:
      - name: flights
        max_message_size: 64KiB
        durables:
          - {name: audit, type: standard}
          - {name: delays, type: shared}
          - {name: vegas, type: shared, matcher: '{"origin":"LAS"}'}
      - name: small
        byte_limit: 4KiB
        durables:
          - {name: kept, type: standard}
      - name: loose
        publisher_mode: noconfirm
        durables:
          - {name: kept, type: standard}
endpoints:
  - {name: flights, store: flights, template: ftl.shared.template, default_durable: audit, subscribers: {worker: delays}}
  - {name: small, store: small, default_durable: kept}
  - {name: loose, store: loose, default_durable: kept}
`

// node is a server in this process and a raw client of it.
type node struct {
	*server.Server
	*inside.Parts
	t        testing.TB
	config   server.Config
	messages perdurepb.MessagesClient
	admin    perdurepb.AdminClient
	conn     *grpc.ClientConn
	log      *logged
	stopped  atomic.Bool
	ahead    atomic.Int64 // of the clock by which credentials expire
}

// networks has the network of each test that runs.
var networks sync.Map

// networkOf returns the network in memory on which the servers and clients of a test meet. Each server is the host with its name.
func networkOf(t testing.TB) *testnet.Network {
	n, known := networks.LoadOrStore(t, testnet.New())
	if !known {
		t.Cleanup(func() { networks.Delete(t) })
	}
	return n.(*testnet.Network)
}

// clientHost is where the clients of a test are.
func clientHost(t testing.TB) testnet.Host { return networkOf(t).Host("client") }

// dialGRPC returns a connection of a client without TLS, unless the options say otherwise. The test's end closes it.
func dialGRPC(t testing.TB, address string, options ...grpc.DialOption) *grpc.ClientConn {
	usual := []grpc.DialOption{grpc.WithContextDialer(clientHost(t).Dial), grpc.WithTransportCredentials(insecure.NewCredentials())}
	conn := must(grpc.NewClient("passthrough:///"+address, append(usual, options...)...))
	t.Cleanup(func() { _ = conn.Close() }) // it may be closed already
	return conn
}

// open opens a server, which the test's end closes.
func open(t testing.TB, config server.Config) *node {
	t.Helper()
	return openOn(t, server.Network{}, config)
}

func openOn(t testing.TB, network server.Network, config server.Config) *node {
	t.Helper()
	n := &node{Parts: new(inside.Parts), t: t, config: config, log: &logged{}}
	network.Tests.Parts = n.Parts
	if network.Tests.Now == nil {
		network.Tests.Now = func() time.Time { return time.Now().Add(time.Duration(n.ahead.Load())) }
	}
	started := testrig.Node{Config: config, Host: networkOf(t).Host(config.Name)}
	if err := started.Start(server.OpenOn, network, slog.New(slog.NewTextHandler(n.log, nil))); err != nil {
		t.Fatal(err)
	}
	n.Server, n.conn = started.Server, dialGRPC(t, started.ClientAddr())
	n.messages, n.admin = perdurepb.NewMessagesClient(n.conn), perdurepb.NewAdminClient(n.conn)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of server %s:\n%s", config.Name, n.log)
		}
		n.stop()
	})
	return n
}

// stop closes the server and the client. A second call only waits for the server.
func (n *node) stop() {
	if n.stopped.Swap(true) {
		<-n.Done()
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		n.t.Errorf("close %s: %v", n.config.Name, err)
	}
	_ = n.conn.Close() // the test's end may have closed it
}

// start opens a single server and applies a realm.
func start(t testing.TB, document string) *node {
	t.Helper()
	n := open(t, single(t))
	n.apply(document)
	return n
}

func (n *node) ctx() context.Context {
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	n.t.Cleanup(cancel)
	return ctx
}

// apply applies a realm definition as soon as a server accepts it.
func (n *node) apply(document string) {
	n.t.Helper()
	n.until("the realm is formed", func() bool { return n.Realm.Forming() == nil })
	if _, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document), File: "test.yaml"}); err != nil {
		n.t.Fatal(err, status.Convert(err).Details())
	}
	n.until("services run", func() bool { return len(n.Report.Unready()) == 0 })
}

// asStored returns what a new realm stores for a definition that lists its services: it has the safe defaults.
func asStored(document string) string {
	_, stored, err := realm.Site{SafeDefaults: true}.Read("test.yaml", []byte(document))
	return string(must(stored, err))
}

// until polls for a condition that causes no event.
func (n *node) until(what string, ok func() bool) {
	n.t.Helper()
	if !(testwait.Poll{Limit: patience, Every: 5 * time.Millisecond}).Holds(ok) {
		n.t.Fatalf("server %s: %s: not after %v; unready: %v", n.config.Name, what, patience, n.Report.Unready())
	}
}

// stateDir returns where a server keeps its saved states.
func stateDir(c server.Config) string { return cmp.Or(c.StateDir, filepath.Join(c.Data, "state")) }

// browser returns a client of HTTP that keeps no connection.
func browser(t testing.TB, config *tls.Config) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: clientHost(t).DialContext, TLSClientConfig: config, DisableKeepAlives: true}}
}

// get asks the operators' listener.
func (n *node) get(path string) (code int, body string) {
	n.t.Helper()
	request, err := http.NewRequestWithContext(n.ctx(), http.MethodGet, "http://"+n.OpsAddr()+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	r, err := browser(n.t, nil).Do(request)
	if err != nil {
		n.t.Fatal(err)
	}
	b, err := io.ReadAll(r.Body)
	if err := errors.Join(err, r.Body.Close()); err != nil {
		n.t.Fatal(err)
	}
	return r.StatusCode, string(b)
}

// freeAddresses returns unused addresses on the network of the test.
func freeAddresses(t testing.TB, n int) (out []string) {
	for range n {
		out = append(out, networkOf(t).FreeAddress())
	}
	return out
}

// The limits that api/perdure/v1/README.md states.
const (
	smallRequest    = 8 << 10
	maxText         = 4 << 10
	maxEntries      = 1 << 14
	maxHeldMessages = 1 << 21
	maxLease        = 3_600_000
	relayWindow     = 1 << 20
)

// stopTimeout is how long a server that stops waits for its streams.
const stopTimeout = 2 * time.Second

// inFlight makes a call of ApplyRealm with the metadata of ctx, and returns its context as the guard gives it to
// the handler. The call lasts until the test ends.
func (n *node) inFlight(ctx context.Context) context.Context {
	n.t.Helper()
	held := heldCalls{began: make(chan context.Context, 1)}
	conn := n.guarded(guard.GRPCService{Desc: &perdurepb.Admin_ServiceDesc, Server: held})
	ended := make(chan error, 1)
	go func() {
		_, err := perdurepb.NewAdminClient(conn).ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{})
		ended <- err
	}()
	select {
	case call := <-held.began:
		return call
	case err := <-ended:
		n.t.Fatal(err)
		return nil
	}
}

type heldCalls struct {
	perdurepb.UnimplementedAdminServer
	began chan context.Context
}

func (h heldCalls) ApplyRealm(ctx context.Context, _ *perdurepb.ApplyRealmRequest) (*perdurepb.ApplyRealmResponse, error) {
	h.began <- ctx
	<-ctx.Done()
	return nil, ctx.Err()
}

// guarded serves a service of the test behind the guard of the server, and returns a connection to it.
func (n *node) guarded(service guard.GRPCService) *grpc.ClientConn {
	g, other := n.Guard.ClientServers(nil, n.LeanShare, nil, []guard.GRPCService{service})
	l := must(networkOf(n.t).Host(n.config.Name).Listen("127.0.0.1:0"))
	var serving sync.WaitGroup
	serving.Go(func() { _ = g.Serve(l) }) // until Stop
	conn := dialGRPC(n.t, l.Addr().String())
	n.t.Cleanup(func() {
		_ = conn.Close() // its calls end with it
		g.Stop()
		other.Stop()
		serving.Wait()
	})
	return conn
}

// three opens three core servers, which form a realm.
func three(t testing.TB) []*node {
	t.Helper()
	return threeOn(t, server.Network{})
}

func threeOn(t testing.TB, network server.Network) []*node {
	t.Helper()
	addrs := freeAddresses(t, 3)
	core := fmt.Sprintf("s1=%s,s2=%s,s3=%s", addrs[0], addrs[1], addrs[2])
	nodes := make([]*node, 3)
	for i := range nodes {
		config := single(t)
		config.Name, config.Core, config.ListenPeer = fmt.Sprintf("s%d", i+1), core, addrs[i]
		config.Data = filepath.Join(t.TempDir(), config.Name)
		nodes[i] = openOn(t, network, config)
	}
	return nodes
}

// replace replaces what must be there.
func replace(t testing.TB, s, from, to string) string {
	t.Helper()
	if !strings.Contains(s, from) {
		t.Fatalf("no %q", from)
	}
	return strings.Replace(s, from, to, 1)
}
