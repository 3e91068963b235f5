//go:build integration

package server

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// holding founds a realm whose servers hold the level. The first cores of them are the core servers.
func holding(t *testing.T, cores, auxiliaries int) (nodes []*node) {
	addrs := freeAddresses(t, cores+auxiliaries)
	var core []string
	for i, address := range addrs[:cores] {
		core = append(core, fmt.Sprintf("s%d=%s", i+1, address))
	}
	for i, address := range addrs {
		config := single(t)
		config.Name, config.Core, config.ListenPeer, config.HoldLevel = fmt.Sprint("s", i+1), strings.Join(core, ","), address, true
		config.Data = filepath.Join(t.TempDir(), config.Name)
		nodes = append(nodes, open(t, config))
	}
	for _, n := range nodes {
		n.until("it is ready", n.Ready)
	}
	return nodes
}

// atLevel0 is holding for a realm as release 0.2.0 has left it: level 1 rises by itself.
func atLevel0(t *testing.T, cores, auxiliaries int) []*node {
	nodes := holding(t, cores, auxiliaries)
	for i, n := range nodes {
		n.stop()
		n.config.HoldLevel = false
		nodes[i] = open(t, n.config)
	}
	for _, n := range nodes {
		n.until("no server holds the level", func() bool { return n.Ready() && len(n.peers.Holding(n.realm.View())) == 0 })
	}
	return nodes
}

// startAtLevel0 is start with atLevel0.
func startAtLevel0(t *testing.T, document string) *node {
	n := atLevel0(t, 1, 0)[0]
	n.apply(document)
	return n
}

// wantLevels compares the level of the realm, and then those of the clusters.
func (n *node) wantLevels(want ...uint32) *perdurepb.StatusResponse {
	n.t.Helper()
	s := must(n.admin.Status(n.ctx(), &perdurepb.StatusRequest{}))
	got := []uint32{s.Level}
	for _, c := range s.Clusters {
		got = append(got, c.Level)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		n.t.Errorf("the levels are %v, want %v", got, want)
	}
	return s
}

const secondCluster = "  - {name: second, durability: memory, services: [{name: second-1, server: s1}], stores: [{name: notes}]}\nendpoints:"

func TestNewRealmBeginsAtNewestLevel(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, testRealm)
		n.apply(replace(t, testRealm, "endpoints:", secondCluster))
		if s := n.wantLevels(cluster.NewestLevel, cluster.NewestLevel, cluster.NewestLevel); s.LevelWaits != "" {
			t.Errorf("status says: %s", s.LevelWaits)
		}
	})
}

// An upgraded realm keeps its level, and so do its new clusters. After the operator's upgrade they begin at the new one.
func TestNewClusterFollowsUpgradedRealm(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := startAtLevel0(t, testRealm)
		if s := n.wantLevels(0, 0); !strings.Contains(s.LevelWaits, "perdure realm upgrade") {
			t.Errorf("status says: %s", s.LevelWaits)
		}
		must(n.admin.RaiseLevel(n.ctx(), &perdurepb.RaiseLevelRequest{}))
		n.apply(replace(t, testRealm, "endpoints:", secondCluster))
		n.wantLevels(cluster.NewestLevel, 0, cluster.NewestLevel)
	})
}

// A founder falls silent between the formation and the first entry. That must not decide the level.
func TestFoundingWaitsForEveryFounder(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := three(t)
		for nodes[0].realm.ID() == [16]byte{} { // the first server accepts the realm last
			time.Sleep(100 * time.Microsecond)
		}
		networkOf(t).Set(testnet.Around("s3"), testnet.Link{Silent: true})
		time.Sleep(20 * time.Second)
		if err := nodes[0].realm.Forming(); err == nil || !strings.Contains(err.Error(), "every core server") {
			t.Errorf("while s3 is silent: %v", err)
		}
		networkOf(t).Heal()
		nodes[0].until("it is ready", nodes[0].Ready)
		nodes[0].wantLevels(cluster.NewestLevel)
	})
}

// Each of these requests raises a level that is not held. The operator's upgrade then lets them pass.
func TestHeldLevelRefuses(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := holding(t, 1, 1)
		n := nodes[0]
		n.apply(testRealm)
		nodes[1].stop()
		n.until("s2 is down", func() bool { return n.peers.Down()[nodes[1].process.ServerID()] })
		c := must(n.connectTo(n.ClientAddr()))
		defer c.Close(n.ctx())
		confined := []byte(replace(t, testRealm, "store: small, default_durable: kept", "store: small, default_durable: kept, durables: [kept]"))
		moved := []byte(replace(t, testRealm, "byte_limit: 4KiB", "byte_limit: 4KiB\n        durability: sync"))
		requests := map[string]func() error{
			"a publish key": func() error {
				_, err := c.TxOnce("k").Publish("flights", &message.Message{}).Commit(n.ctx())
				return err
			},
			"a lease": func() error { _, err := c.Take(n.ctx(), "flights", "delays", client.TakeOptions{}); return err },
			"a plan": func() error {
				_, err := n.admin.PlanRealm(n.ctx(), &perdurepb.PlanRealmRequest{Document: confined})
				return err
			},
			"a definition": func() error {
				_, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: confined})
				return err
			},
			"the removal of a server": func() error { _, err := c.Admin().RemoveServer(n.ctx(), "s2"); return err },
			"one cluster":             func() error { _, err := c.Admin().RaiseLevel(n.ctx(), "main"); return err },
		}
		refused := func(name string, err error) {
			if err == nil || !strings.Contains(err.Error(), "waits for perdure realm upgrade, because --hold-level is set on s1") {
				t.Errorf("%s: %v", name, err)
			}
		}
		for name, request := range requests {
			refused(name, request())
		}
		_, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: moved})
		refused("a move", err)
		n.wantLevels(0, 0)

		must(c.Admin().RaiseLevels(n.ctx()))
		for name, request := range requests {
			if err := request(); err != nil {
				t.Errorf("%s, after the upgrade: %v", name, err)
			}
		}
	})
}

// The refusal of a held level must not wait for a silent server. A take would give up its stream, and try for ever.
func TestHeldLevelRefusesBesideASilentServer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := holding(t, 3, 0)
		nodes[0].apply(threeRealm)
		n := leader(t, nodes)
		silent := nodes[0]
		if silent == n {
			silent = nodes[1]
		}
		c := must(n.connectTo(n.ClientAddr()))
		defer c.Close(n.ctx())
		networkOf(t).Set(testnet.Around(silent.config.Name), testnet.Link{Silent: true})
		defer networkOf(t).Heal()
		time.Sleep(3 * time.Second)
		began := time.Now()
		_, err := c.Take(n.ctx(), "flights", "audit", client.TakeOptions{})
		if !errors.Is(err, client.ErrInvalidArgument) || time.Since(began) > time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// A cluster that is formed again raises level 0 for new ids, unless the level is held.
func TestHeldLevelOutlastsALoss(t *testing.T) {
	t.Parallel()
	for level, found := range []func(*testing.T, int, int) []*node{holding, atLevel0} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				n := found(t, 1, 0)[0]
				n.apply(replace(t, testRealm, "durability: async", "durability: memory"))
				n.mustPublisher("flights").stored(1, 1, bodies("a"))
				n.stop()
				n = open(t, n.config)
				n.until("the cluster is formed again", func() bool { return n.Ready() && n.realm.View().Clusters[0].Epoch == 1 })
				served(t, []*node{n}).mustPublisher("flights").stored(1, 1, bodies("b"))
				n.wantLevels(0, uint32(level))
			})
		})
	}
}

// Release 0.3.0 leaves many realms at level 0, with clusters at level 1. A hold comes too late there. It must not keep
// such a cluster from its own state, or set its level back.
func TestHoldAfterLevel1HasNoEffect(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ restarted, kept int }{"the majority": {2, 1}, "all servers": {3, 0}} {
		t.Run(name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				nodes := atLevel0(t, 3, 0)
				nodes[0].apply(replace(t, threeRealm, "durability: async", "durability: memory"))
				first := leader(t, nodes)
				first.mustPublisher("flights").stored(1, 1, bodies("a"))
				must(first.admin.RaiseLevel(first.ctx(), &perdurepb.RaiseLevelRequest{Cluster: "main"}))
				time.Sleep(time.Minute) // until a checkpoint
				for _, n := range nodes[:c.restarted] {
					n.stop()
				}
				for i, n := range nodes[:c.restarted] {
					n.config.HoldLevel = true
					nodes[i] = open(t, n.config)
				}
				for _, n := range nodes {
					n.until("the cluster is formed again", func() bool { return n.Ready() && n.realm.View().Clusters[0].Epoch == 1 })
				}
				n := served(t, nodes)
				if o := n.mustPublisher("flights").stored(1, 1, bodies("b")); message.ID(o.FirstId) != message.MakeID(8, 1) {
					t.Errorf("the next id is %v", message.ID(o.FirstId))
				}
				s := n.wantLevels(0, 1)
				if got := s.Clusters[0].Stores[0].Messages; got != uint64(c.kept+1) || !strings.Contains(s.LevelWaits, "--hold-level has no effect") {
					t.Errorf("the store has %d messages, and status says: %s", got, s.LevelWaits)
				}
			})
		})
	}
}

// The operator's upgrade reaches the clusters behind one that has no leader.
func TestUpgradePassesAClusterThatIsDown(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := atLevel0(t, 1, 1)
		n := nodes[0]
		n.apply(replace(t, replace(t, testRealm, "server: s1", "server: s2"), "endpoints:", secondCluster))
		nodes[1].stop()
		c := must(n.connectTo(n.ClientAddr()))
		defer c.Close(n.ctx())
		done, err := c.Admin().RaiseLevels(n.ctx())
		if len(done) != 2 || done[1].Cluster != "second" || err == nil || !strings.Contains(err.Error(), "cluster main") {
			t.Errorf("raised %v: %v", done, err)
		}
	})
}

// Empty servers may still have --hold-level in their files. A restore must fail before its definition opens empty clusters to clients.
func TestRestoreIntoHeldRealmChangesNothing(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		source, dir := start(t, testRealm), filepath.Join(t.TempDir(), "backup")
		source.mustPublisher("flights").stored(1, 1, bodies("a"))
		from := must(source.connectTo(source.ClientAddr()))
		defer from.Close(source.ctx())
		must(backup.Create(source.ctx(), from, dir))

		n := holding(t, 1, 0)[0]
		to := must(n.connectTo(n.ClientAddr()))
		defer to.Close(n.ctx())
		_, err := must(backup.Read(dir)).Restore(n.ctx(), to)
		if !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), "perdure realm upgrade") || n.realm.View().Revision != 0 {
			t.Fatalf("the realm has revision %d after %v", n.realm.View().Revision, err)
		}
		must(to.Admin().RaiseLevels(n.ctx()))
		must(must(backup.Read(dir)).Restore(n.ctx(), to))
		n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"}).receive(1)
	})
}
