// Package testrig starts servers in the process of a test. Package perduretest wraps it for users.
//
// This package is not offered to users, and may change in any version.
//
// It imports no gateway, so that their own tests can use it. Package whole starts a server with all of them.
package testrig

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"

	"github.com/perdure/perdure/server"
)

// Host is the place of a server on a network, such as a testnet.Host.
type Host interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Opener is [server.OpenOn], or whole.Open.
type Opener func(context.Context, server.Network, server.Config, *slog.Logger) (*server.Server, error)

// Node is a server across its restarts. The test may change its configuration before each start.
type Node struct {
	*server.Server // the last one that has started, or nil
	Config         server.Config
	Host           Host
}

// New prepares a server whose data lies below dir. address returns a free address for each of its three listeners.
func New(name, dir string, host Host, address func() string) *Node {
	return &Node{Host: host, Config: server.Config{
		Name: name, Data: filepath.Join(dir, name), ListenClient: address(), ListenPeer: address(), ListenOps: address(),
	}}
}

// Name returns the name of the server at an index: s1, s2 and so on.
func Name(index int) string { return fmt.Sprint("s", index+1) }

// Found makes the first nodes the core servers of all.
func Found(nodes []*Node, founders int) {
	var core []string
	for _, n := range nodes[:founders] {
		core = append(core, n.Config.Name+"="+n.Config.ListenPeer)
	}
	for _, n := range nodes {
		n.Config.Core = strings.Join(core, ",")
	}
}

// Start starts the server on its host. network has its gateways and its clock.
func (n *Node) Start(open Opener, network server.Network, log *slog.Logger) error {
	network.Listen, network.Dial = n.Host.Listen, n.Host.Dial
	s, err := open(context.Background(), network, n.Config, log)
	if err == nil {
		n.Server = s
	}
	return err
}

// Kill stops the server without a handover.
func (n *Node) Kill() error {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	return n.Close(now)
}
