//go:build integration

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/inproc"
)

// viaProxy dials as a proxy on this machine that passes the TCP connection of a caller on.
func viaProxy(t *testing.T, caller string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := clientHost(t).Dial(ctx, address)
		if err == nil {
			_, err = fmt.Fprintf(c, "PROXY TCP4 %s 127.0.0.1 77 7400\r\n", caller)
		}
		return c, err
	}
}

func TestProxiesNameTheCallersOfGRPC(t *testing.T) {
	t.Parallel()
	for list, trusted := range map[string]bool{"127.0.0.0/8": true, "10.0.0.1": false, "": false} {
		t.Run(list, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) { testProxiesNameTheCallersOfGRPC(t, list, trusted) })
		})
	}
}

func testProxiesNameTheCallersOfGRPC(t *testing.T, list string, trusted bool) {
	config := single(t)
	config.TrustedProxies = list
	n := open(t, config)
	n.until("it is ready", n.Ready)
	request := &perdurepb.ApplyRealmRequest{Document: []byte(testRealm), File: "test.yaml"}
	must(n.admin.ApplyRealm(metadata.AppendToOutgoingContext(n.ctx(), "x-forwarded-for", "192.0.2.1"), request))
	behind := perdurepb.NewAdminClient(dialGRPC(t, n.ClientAddr(), grpc.WithContextDialer(viaProxy(t, "192.0.2.2"))))
	soon, cancel := context.WithTimeout(n.ctx(), 2*time.Second) // after a refusal, gRPC dials again without a pause until the deadline
	defer cancel()
	if _, err := behind.ApplyRealm(metadata.AppendToOutgoingContext(soon, "x-forwarded-for", "192.0.2.3"), request); (err == nil) != trusted {
		t.Errorf("a call behind a PROXY header: %v", err)
	}
	n.stop()
	log := string(must(os.ReadFile(filepath.Join(config.Data, "audit.log"))))
	if strings.Contains(log, `"192.0.2.1:`) != trusted || strings.Contains(log, `"192.0.2.2:77"`) != trusted || strings.Contains(log, "192.0.2.3") {
		t.Errorf("the audit log:\n%s", log)
	}
}

// A server without a realm shows its status and its metrics only to its own machine.
func TestForwardedCallerIsNotThisMachine(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testForwardedCallerIsNotThisMachine)
}

func testForwardedCallerIsNotThisMachine(t *testing.T) {
	config := single(t)
	config.Core, config.TrustedProxies = config.Core+",s2=127.0.0.1:2,s3=127.0.0.1:3", "127.0.0.1"
	n := open(t, config)
	must(n.admin.Status(n.ctx(), &perdurepb.StatusRequest{}))
	_, err := n.admin.Status(metadata.AppendToOutgoingContext(n.ctx(), "x-forwarded-for", "127.0.0.1"), &perdurepb.StatusRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_REALM_FORMING)
	behind := perdurepb.NewAdminClient(dialGRPC(t, n.ClientAddr(), grpc.WithContextDialer(viaProxy(t, "127.0.0.1"))))
	_, err = behind.Status(n.ctx(), &perdurepb.StatusRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_REALM_FORMING)

	for _, tc := range []struct {
		dial    func(context.Context, string) (net.Conn, error)
		headers string
		want    int
	}{
		{clientHost(t).Dial, "Host: localhost", http.StatusOK},
		{clientHost(t).Dial, "Host: localhost\r\nX-Forwarded-For: 127.0.0.1", http.StatusServiceUnavailable},
		{viaProxy(t, "127.0.0.1"), "Host: localhost", http.StatusServiceUnavailable},
		{clientHost(t).Dial, "Host: rebound.example\r\nX-Forwarded-For: 192.0.2.1", http.StatusForbidden}, // a page can send that header
	} {
		c := must(tc.dial(n.ctx(), n.OpsAddr()))
		fmt.Fprintf(c, "GET /metrics HTTP/1.0\r\n%s\r\n\r\n", tc.headers)
		if got := string(must(io.ReadAll(c))); !strings.HasPrefix(got, fmt.Sprint("HTTP/1.0 ", tc.want)) {
			t.Errorf("%q: %.300s; want %d", tc.headers, got, tc.want)
		}
		_ = c.Close() // the server has closed it
	}
}

// probesOnly stands for the data API.
type probesOnly struct{ http.Handler }

func (probesOnly) Stop() {}

// cutRealm has a cluster on the core servers, a read replica of it on s4, and nothing on s5.
var cutRealm = strings.Replace(threeRealm, "    stores:", "      - {name: main-4, server: s4, voter: false}\n    stores:", 1)

func TestCutOffServerIsNotReady(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCutOffServerIsNotReady)
}

func testCutOffServerIsNotReady(t *testing.T) {
	network := server.Network{DataAPI: func(*inproc.Host, inproc.Web) inproc.Gateway { return probesOnly{http.NotFoundHandler()} }}
	peers := freeAddresses(t, 5)
	var nodes []*node
	for i, peer := range peers {
		config := single(t)
		config.Name, config.ListenPeer, config.ListenHTTP = fmt.Sprint("s", i+1), peer, "127.0.0.1:0"
		config.Core = fmt.Sprintf("s1=%s,s2=%s,s3=%s", peers[0], peers[1], peers[2])
		nodes = append(nodes, openOn(t, network, config))
	}
	web := browser(t, nil)
	// unready names the servers that a balancer does not use.
	unready := func() (names string) {
		for _, n := range nodes {
			answer := must(web.Get("http://" + n.HTTPAddr() + "/readyz"))
			if _ = answer.Body.Close(); answer.StatusCode != http.StatusOK { // only the status counts
				names += n.config.Name
			}
		}
		return names
	}
	heal := func() {
		networkOf(t).Heal()
		for _, n := range nodes {
			n.until("all are ready", func() bool { return n.Ready() && unready() == "" })
		}
	}
	cut := func(gone ...*node) {
		for _, n := range gone {
			for _, other := range nodes {
				if other != n {
					networkOf(t).Set(testnet.Between(n.config.Name, other.config.Name), testnet.Link{Silent: true})
				}
			}
		}
	}
	cutAlone := func(n *node) {
		t.Helper()
		cut(n)
		got := ""
		for range 24 { // the others stay ready through the election
			time.Sleep(500 * time.Millisecond)
			if got = unready(); got != "" && got != n.config.Name {
				t.Fatalf("%s is cut off, and %s are not ready", n.config.Name, got)
			}
		}
		if code, body := n.get("/readyz"); got == "" || code == http.StatusOK || n.Gateways.Unfit("") == nil {
			t.Errorf("%s is cut off; not ready: %q; the operators' probe: %d %s; unfit: %v", n.config.Name, got, code, body, n.Gateways.Unfit(""))
		}
		heal()
		if err := n.Gateways.Unfit(""); err != nil {
			t.Error(err)
		}
	}
	heal()
	cutAlone(nodes[0]) // of a realm without clusters
	nodes[0].apply(cutRealm)
	for _, n := range nodes {
		n.until("it knows the cluster", func() bool { return len(n.Realm.View().Clusters) == 1 })
	}
	heal()
	time.Sleep(10 * time.Second) // the groups become quiet
	cutAlone(leader(t, nodes[:3]))
	cutAlone(nodes[3])
	cutAlone(nodes[4])

	// One cluster that works keeps the servers in the balancer, without the realm's majority and without the other cluster.
	nodes[0].apply(replace(t, cutRealm, "endpoints:", "  - {name: side, services: [{name: side-1, server: s5}], stores: [{name: notes}]}\nendpoints:"))
	for _, n := range nodes {
		n.until("it knows both clusters", func() bool { return len(n.Realm.View().Clusters) == 2 })
	}
	heal()
	cut(nodes[0], nodes[1])
	time.Sleep(12 * time.Second)
	if got := unready(); got != "s1s2" {
		t.Errorf("without two core servers, %s are not ready", got)
	}
	heal()
}

func TestStandbySiteIsReady(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStandbySiteIsReady)
}

func testStandbySiteIsReady(t *testing.T) {
	r := sitesWith(t, 1, 1, "standby: sync")
	network := server.Network{DataAPI: func(*inproc.Host, inproc.Web) inproc.Gateway { return probesOnly{http.NotFoundHandler()} }}
	start := func(name string) {
		config := r.configs[name]
		config.ListenHTTP = "127.0.0.1:0"
		r.nodes[name] = openOn(t, network, config)
	}
	web := browser(t, nil)
	want := func(when string, status int, names ...string) {
		t.Helper()
		time.Sleep(12 * time.Second)
		for _, name := range names {
			answer := must(web.Get("http://" + r.nodes[name].HTTPAddr() + "/readyz"))
			if _ = answer.Body.Close(); answer.StatusCode != status { // only the status counts
				t.Errorf("%s, %s answers %d", when, name, answer.StatusCode)
			}
		}
	}
	r.stop("e1", "w1")
	start("e1")
	want("without the standby site", http.StatusOK, "e1")
	start("w1")
	want("with both sites", http.StatusOK, "e1", "w1")
	r.protected("e")
	r.stop("e1")
	want("without the active site", http.StatusServiceUnavailable, "w1")
	r.nodes["w1"].promote("west")
	want("after the promotion", http.StatusOK, "w1")
}
