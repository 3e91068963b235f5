package apitest

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testwait"
	"github.com/perdure/perdure/server/testrig"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

// Patience bounds every wait of a test.
const Patience = 2 * time.Minute

// Must returns the result of a call that cannot fail.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Eventually waits until a condition holds.
func Eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	testwait.Poll{Limit: Patience, Every: 10 * time.Millisecond}.Until(t, what, holds)
}

// Node is a server.
type Node struct {
	*testrig.Node
	T *testing.T
	// Served has the names of the routes that a visitor has used with success.
	Served sync.Map
	// Log, if it is set before Open, gets the log of the server.
	Log io.Writer

	network   *testnet.Network        // nil on sockets
	host, own *testnet.Host           // of the test and of the server; nil on sockets
	listeners map[string]net.Listener // of all servers, by address
}

// InMemory prepares the servers s1, s2 and so on, on a network in memory. Each is a host of its name, and clients are on the host test.
func InMemory(t *testing.T, count int) []*Node { return prepare(t, count, testnet.New()) }

// Start is InMemory for servers without gateways. It opens them, applies a definition unless that is empty, and waits until they are ready.
func Start(t *testing.T, count int, definition string) []*Node {
	nodes := InMemory(t, count)
	for _, n := range nodes {
		n.Open(server.Network{})
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	if definition != "" {
		nodes[0].Apply(definition)
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	return nodes
}

// OnSockets is InMemory for servers that other programs can reach. They cannot run in a bubble.
func OnSockets(t *testing.T, count int) []*Node { return prepare(t, count, nil) }

func prepare(t *testing.T, count int, network *testnet.Network) []*Node {
	nodes, listeners := make([]*Node, count), map[string]net.Listener{}
	var all []*testrig.Node
	for i := range nodes {
		n := &Node{T: t, network: network, listeners: listeners}
		if network != nil {
			n.host, n.own = new(network.Host("test")), new(network.Host(testrig.Name(i)))
		}
		n.Node = testrig.New(testrig.Name(i), t.TempDir(), reserved{n}, n.Reserve)
		n.Config.Data = filepath.Dir(n.Config.Data) // it exists before the start
		nodes[i], all = n, append(all, n.Node)
	}
	testrig.Found(all, count)
	return nodes
}

// reserved is the host of a node, whose listeners are open before it starts.
type reserved struct{ n *Node }

func (r reserved) Listen(address string) (net.Listener, error) { return r.n.listeners[address], nil }

func (r reserved) Dial(ctx context.Context, address string) (net.Conn, error) {
	if r.n.own == nil {
		return r.n.Dial(ctx, address)
	}
	return r.n.own.Dial(ctx, address)
}

// Listen opens a listener on the network of the server.
func (n *Node) Listen() net.Listener {
	if n.host == nil {
		return Must(new(net.ListenConfig).Listen(n.T.Context(), "tcp", "127.0.0.1:0"))
	}
	return Must(n.own.Listen("127.0.0.1:0"))
}

// Reserve returns an address for the configuration. Call it before the first server opens.
func (n *Node) Reserve() string {
	l := n.Listen()
	n.listeners[l.Addr().String()] = l
	return l.Addr().String()
}

// Dial connects to an address on the network of the server.
func (n *Node) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.host == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return n.host.Dial(ctx, address)
}

// Network returns the network in memory.
func (n *Node) Network() *testnet.Network { return n.network }

// Traffic returns how many bytes the network in memory has carried, between all servers and clients.
func (n *Node) Traffic() int64 { return n.network.Bytes(testnet.All) }

// Logger returns a logger that shows errors in the output of the test, unless Log is set.
func (n *Node) Logger() *slog.Logger {
	if n.Log != nil {
		return slog.New(slog.NewTextHandler(n.Log, nil))
	}
	return slog.New(slog.NewTextHandler(n.T.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
}

// Open starts the server with the APIs that a network names. The end of the test kills it.
func (n *Node) Open(apis server.Network) {
	if err := n.Start(server.OpenOn, apis, n.Logger()); err != nil {
		n.T.Fatal(err)
	}
	n.T.Cleanup(n.Kill)
}

// AwaitReady waits until the server is ready.
func (n *Node) AwaitReady() {
	n.T.Helper()
	Eventually(n.T, n.Config.Name+" is ready", n.Ready)
}

// Kill stops the server without a handover.
func (n *Node) Kill() {
	if err := n.Node.Kill(); err != nil {
		n.T.Error(err)
	}
}

// Connect returns a client, which the end of the test closes.
func (n *Node) Connect(options ...client.Option) *client.Client {
	c := Must(client.Connect(n.T.Context(), n.ClientAddr(), append(options, client.WithDialer(n.Dial), client.WithConnectTimeout(Patience))...))
	n.T.Cleanup(func() { _ = c.Close(n.T.Context()) }) // the test has ended, and its context, too
	return c
}

// Apply applies a realm definition through a new client.
func (n *Node) Apply(definition string, options ...client.Option) {
	Must(n.Connect(options...).Admin().ApplyRealm(n.T.Context(), []byte(definition), "realm.yaml", client.AllowDelete()))
}

// Audited reports whether a line of the audit log, or of its file for routine, has all the texts.
func (n *Node) Audited(texts ...string) bool {
	path := filepath.Join(n.Config.Data, "audit.log")
	routine, _ := os.ReadFile(path + ".routine") // it begins with its first record
	for line := range strings.Lines(string(Must(os.ReadFile(path))) + string(routine)) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			return true
		}
	}
	return false
}
