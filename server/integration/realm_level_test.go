//go:build integration

package integration

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/store"
)

// openKnowing opens a server that announces the levels of another release.
func openKnowing(t *testing.T, level uint32, network server.Network, config server.Config) *node {
	network.Tests.Level = level
	return openOn(t, network, config)
}

// ofRelease founds a realm with servers that know the levels up to one. The first cores of them are the core servers.
func ofRelease(t *testing.T, level uint32, cores, auxiliaries int) (nodes []*node) {
	addrs := freeAddresses(t, cores+auxiliaries)
	var core []string
	for i, address := range addrs[:cores] {
		core = append(core, fmt.Sprintf("s%d=%s", i+1, address))
	}
	for i, address := range addrs {
		config := single(t)
		config.Name, config.Core, config.ListenPeer = fmt.Sprint("s", i+1), strings.Join(core, ","), address
		config.Data = filepath.Join(t.TempDir(), config.Name)
		nodes = append(nodes, openKnowing(t, level, server.Network{}, config))
	}
	for _, n := range nodes {
		n.until("it is ready", n.Ready)
	}
	return nodes
}

// atLevel4 returns a realm of release 0.6 whose servers have been upgraded.
func atLevel4(t *testing.T, cores, auxiliaries int) []*node {
	nodes := ofRelease(t, 4, cores, auxiliaries)
	for i, n := range nodes {
		n.stop()
		nodes[i] = open(t, n.config)
	}
	for _, n := range nodes {
		n.until("it is ready", n.Ready)
	}
	return nodes
}

// deployAsOld gives the realm and its only cluster a definition, at their present level. It returns a function that proposes to that cluster.
func (n *node) deployAsOld(document string) (propose func(command []byte)) {
	n.define(document)
	n.until("the cluster has a leader", func() bool { return len(n.Services.All()) == 1 && n.Services.All()[0].Leads() })
	propose = func(command []byte) {
		r, err := submit.One[store.Result](n.ctx(), n.Services.All()[0].Group, command)
		if err != nil || r.Code != store.OK {
			n.t.Fatalf("%+v, %v", r, err)
		}
	}
	v := n.Realm.View()
	propose(store.AppendDefine(nil, translate.Deployment(v.Revision, &v.Clusters[0]), translate.RuleSet(v, &v.Clusters[0])))
	return propose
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
		n := atLevel4(t, 1, 0)[0]
		n.apply(testRealm)
		if s := n.wantLevels(4, 4); !strings.Contains(s.LevelWaits, "perdure realm upgrade") {
			t.Errorf("status says: %s", s.LevelWaits)
		}
		must(n.admin.RaiseLevel(n.ctx(), &perdurepb.RaiseLevelRequest{}))
		n.apply(replace(t, testRealm, "endpoints:", secondCluster))
		n.wantLevels(cluster.NewestLevel, 4, cluster.NewestLevel)
	})
}

// A founder falls silent between the formation and the first entry. That must not decide the level.
func TestFoundingWaitsForEveryFounder(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := three(t)
		for nodes[0].Realm.ID() == [16]byte{} { // the first server accepts the realm last
			time.Sleep(100 * time.Microsecond)
		}
		networkOf(t).Set(testnet.Around("s3"), testnet.Link{Silent: true})
		time.Sleep(20 * time.Second)
		if err := nodes[0].Realm.Forming(); err == nil || !strings.Contains(err.Error(), "every core server") {
			t.Errorf("while s3 is silent: %v", err)
		}
		networkOf(t).Heal()
		nodes[0].until("it is ready", nodes[0].Ready)
		nodes[0].wantLevels(cluster.NewestLevel)
	})
}

// While s1 has an old release, nothing rises and no client is served. After its upgrade, the realm and the cluster rise without s3.
func TestOldDataRisesWhenNoOldServerIsUp(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := ofRelease(t, 3, 1, 2)
		old := nodes[0]
		old.deployAsOld(testRealm)
		nodes[1].stop()
		nodes[2].stop()
		upgraded := open(t, nodes[1].config)
		const why = "these servers are older than release 0.6, so upgrade or stop them: s1"
		upgraded.until("its status names s1", func() bool {
			s, err := upgraded.admin.Status(upgraded.ctx(), &perdurepb.StatusRequest{})
			return err == nil && strings.HasSuffix(s.LevelWaits, why)
		})
		_, changed := upgraded.admin.ApplyRealm(upgraded.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(testRealm + "# changed\n")})
		_, streamed := old.Finder.StreamTarget("flights", 0)
		_, called := old.Finder.ClusterTarget("main")
		_, stored := upgraded.admin.PutUser(upgraded.ctx(), &perdurepb.PutUserRequest{Name: "ann", Hash: passwords.Hash([]byte("battery staple")), Create: true})
		unready := errors.New(strings.Join(upgraded.Report.Unready(), "; "))
		for _, err := range []error{changed, streamed, called, stored, unready, upgraded.Gateways.Forming()} {
			if !strings.Contains(fmt.Sprint(err), "serves no clients until the realm has risen from level 3 to 4") {
				t.Errorf("below the level: %v", err)
			}
		}
		old.wantLevels(3, 0)

		old.stop()
		n := served(t, []*node{open(t, old.config)})
		n.mustPublisher("flights").stored(1, 1, bodies("a"))
		n.wantLevels(4, 4)
	})
}

// The only upgraded server starts first, and finds no old one up. It must look again when they start.
func TestOldServersThatStartLaterBlockTheRise(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := ofRelease(t, 3, 1, 1)
		nodes[0].deployAsOld(testRealm)
		time.Sleep(time.Second)
		for _, n := range nodes {
			n.stop()
		}
		upgraded := open(t, nodes[1].config)
		time.Sleep(time.Minute)
		old := openKnowing(t, 3, server.Network{}, nodes[0].config)
		time.Sleep(time.Minute)
		old.wantLevels(3, 0)
		if s := must(upgraded.admin.Status(upgraded.ctx(), &perdurepb.StatusRequest{})); !strings.HasSuffix(s.LevelWaits, "upgrade or stop them: s1") {
			t.Errorf("status says: %s", s.LevelWaits)
		}
	})
}

// An older gateway could not read what this one writes.
func TestVirtualHostsOpenAfterTheRise(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := ofRelease(t, 3, 1, 0)[0]
		n.define(testRealm + "amqp: {vhosts: [{name: shop, cluster: main}]}\n")
		if list, _ := n.Gateways.VirtualHosts(); len(list) > 0 {
			t.Errorf("below the level, the gateway gets %v", list)
		}
		n.stop()
		n = open(t, n.config)
		n.until("it is ready", n.Ready)
		if list, _ := n.Gateways.VirtualHosts(); len(list) != 1 {
			t.Errorf("after the rise, the gateway gets %v", list)
		}
	})
}

// A cluster below level 2 is a day ahead, so its delays are delivery times of tomorrow. They must not wait for that day when the level rises.
func TestDelaysOfAWrongTimeOutlastTheRise(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r, config := &timedRealm{t: t}, single(t)
		r.ahead.Store(int64(24 * time.Hour))
		r.nodes = []*node{openKnowing(t, 1, server.Network{Now: r.now}, config)}
		propose := r.nodes[0].deployAsOld(timedDefinition(1, ""))
		_, q := r.nodes[0].Realm.View().StoreNamed("q")
		batch := messagesOf(&message.Message{}, &message.Message{DeliverAt: r.now().Add(time.Minute)}, &message.Message{DeliverAt: r.now().Add(30 * time.Second)})
		propose(append(store.AppendPublishMoreHeader(nil, q.ID, 0, 0, 0), batch...))
		r.set(0)
		r.restart(0)
		r.c = clientOf(t, r.nodes[0])
		r.after(25*time.Second, 3, 2)
		r.after(10*time.Second, 3, 1)
		r.after(30*time.Second, 3, 0)
	})
}

// A cluster below level 2 has deployed a definition, and has overlooked its new matcher.
func TestOverlookedMatcherChangesWithTheRise(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := ofRelease(t, 3, 1, 0)[0]
		for _, keys := range []string{"matcher: {subject: old}", "matcher: {subject: new}"} {
			n.deployAsOld(replace(t, listingWork(keys), "    stores:\n", "    services: [{name: m1, server: s1}]\n    stores:\n"))
		}
		n.stop()
		n = open(t, n.config)
		c := clientOf(t, n)
		n.until("the durable has its matcher", func() bool { return strings.Contains(must(c.Admin().Durable(n.ctx(), "jobs", "work")).Matcher, "new") })
	})
}

// The operator's upgrade reaches the clusters behind one that has no leader.
func TestUpgradePassesAClusterThatIsDown(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := atLevel4(t, 1, 1)
		n := nodes[0]
		n.apply(replace(t, replace(t, testRealm, "server: s1", "server: s2"), "endpoints:", secondCluster))
		nodes[1].stop()
		c := must(n.connectTo(n.ClientAddr()))
		defer c.Close(n.ctx())
		done, err := admin.New(c).RaiseLevels(n.ctx())
		if len(done) != 2 || done[1].Cluster != "second" || err == nil || !strings.Contains(err.Error(), "cluster main") {
			t.Errorf("raised %v: %v", done, err)
		}
	})
}

// Release 0.6 may have founded the empty realm. A restore must fail before its definition opens empty clusters to clients.
func TestRestoreIntoALowerLevelChangesNothing(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		source, dir := start(t, testRealm), filepath.Join(t.TempDir(), "backup")
		source.mustPublisher("flights").stored(1, 1, bodies("a"))
		from := must(source.connectTo(source.ClientAddr()))
		defer from.Close(source.ctx())
		must(backup.Create(source.ctx(), from, dir))

		n := atLevel4(t, 1, 0)[0]
		to := must(n.connectTo(n.ClientAddr()))
		defer to.Close(n.ctx())
		_, err := must(backup.Read(dir)).Restore(n.ctx(), to)
		if !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), "perdure realm upgrade") || n.Realm.View().Revision != 0 {
			t.Fatalf("the realm has revision %d after %v", n.Realm.View().Revision, err)
		}
		must(admin.New(to).RaiseLevels(n.ctx()))
		must(must(backup.Read(dir)).Restore(n.ctx(), to))
		n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"}).receive(1)
	})
}
