//go:build integration

package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// auxiliary opens a server that is not in the list of core servers.
func auxiliary(t testing.TB, name, core string) *node {
	t.Helper()
	config := single(t)
	config.Name, config.Core, config.Data = name, core, filepath.Join(t.TempDir(), name)
	return open(t, config)
}

// restart opens a stopped server again, with another list of core servers.
func (n *node) restart(core string) *node {
	n.t.Helper()
	n.stop()
	config := n.config
	config.Core, config.ListenPeer = core, n.PeerAddr()
	return open(n.t, config)
}

// makeCore makes other servers the core servers, and waits until that is complete.
func (n *node) makeCore(names ...string) {
	n.t.Helper()
	n.until("the core servers are changed", func() bool {
		_, err := n.admin.ChangeCoreServers(n.ctx(), &perdurepb.ChangeCoreServersRequest{Servers: names})
		if err != nil && !reasonOf(n.t, err).Retryable && !strings.Contains(err.Error(), "is down") && !strings.Contains(err.Error(), "registered") && !strings.Contains(err.Error(), "do not answer") {
			n.t.Fatal(err)
		}
		return err == nil
	})
	n.awaitCore(names...)
}

// awaitCore waits until exactly these are core servers, and all of them have a vote.
func (n *node) awaitCore(names ...string) {
	n.t.Helper()
	var last string
	defer func() {
		if n.t.Failed() {
			n.t.Logf("core servers: %s", last)
		}
	}()
	n.until(fmt.Sprintf("%v are the core servers", names), func() bool {
		r, err := n.admin.CoreServers(n.ctx(), &perdurepb.CoreServersRequest{})
		if last = fmt.Sprint(r, err); err != nil || r.Changing {
			return false
		}
		var have []string
		for _, c := range r.Servers {
			if c.State == "leader" || c.State == "follower" {
				have = append(have, c.Name)
			}
		}
		return slices.Equal(have, names)
	})
}

// A core server moves to another address, and only its own configuration says so.
func TestCoreServerMoves(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCoreServerMoves)
}

func testCoreServerMoves(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	nodes[2].stop()
	config := nodes[2].config
	config.ListenPeer = "127.0.0.1:0"
	nodes[2] = open(t, config)
	for _, n := range nodes {
		n.until("all servers are connected", func() bool {
			for _, p := range n.Peers.Transport.Peers() {
				if !p.Up {
					return false
				}
			}
			return len(n.Report.Unready()) == 0
		})
	}
}

// The core servers of a realm change several times. Each server that has left is an auxiliary
// one, and each restarts with the list with which the realm began.
func TestCoreServersChange(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCoreServersChange)
}

func testCoreServersChange(t *testing.T) {
	nodes := three(t)
	core := nodes[0].config.Core
	nodes[0].apply(threeRealm)
	for _, name := range []string{"s4", "s5"} {
		nodes = append(nodes, auxiliary(t, name, core))
	}
	for _, next := range [][]string{
		{"s1", "s2", "s3", "s4", "s5"}, {"s1", "s4", "s5"}, {"s2", "s4", "s5"}, {"s3"}, {"s1", "s2", "s3"},
	} {
		nodes[0].makeCore(next...)
		for _, n := range nodes {
			n.until("it is ready, and knows its part", func() bool {
				return len(n.Report.Unready()) == 0 && n.Realm.IsCore() == slices.Contains(next, n.config.Name) && (n.Realm.Group() != nil) == n.Realm.IsCore()
			})
		}
		for i, n := range nodes {
			nodes[i] = n.restart(core)
		}
		nodes[4].awaitCore(next...)
	}
}
