//go:build integration

package integration

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
)

// switchRealm opens the servers of two sites, and waits until the standbys run. The first half of the servers is in the east.
func switchRealm(t *testing.T, each int, standby string) []*node {
	t.Helper()
	addrs := freeAddresses(t, 2*each)
	var core, names []string
	for i, addr := range addrs {
		if names = append(names, fmt.Sprintf("%c%d", "ew"[i/each], i%each+1)); i < each {
			core = append(core, names[i]+"="+addr)
		}
	}
	nodes := make([]*node, len(addrs))
	for i := range nodes {
		config := single(t)
		config.Name, config.Core, config.ListenPeer, config.Data = names[i], strings.Join(core, ","), addrs[i], filepath.Join(t.TempDir(), names[i])
		nodes[i] = open(t, config)
	}
	nodes[0].until("all have registered", func() bool { v := nodes[0].Realm.View(); return v != nil && len(v.Servers) == len(nodes) })
	nodes[0].apply(fmt.Sprintf(`
realm: test
sites: [{name: east, servers: [%s]}, {name: west, servers: [%s]}]
clusters:
  - name: main
    durability: async
    sites: [east, west]
    standby: %s
    stores: [{name: flights, endpoint: {default_durable: audit}, durables: [{name: audit, type: standard}]}]
`, strings.Join(names[:each], ", "), strings.Join(names[each:], ", "), standby))
	for _, n := range nodes {
		n.until("its service is ready", func() bool { return len(n.Services.All()) == 1 && n.Ready() })
	}
	return nodes
}

func (n *node) switchSite(m *perdurepb.SwitchSiteRequest) *perdurepb.SwitchSiteResponse {
	n.t.Helper()
	r, err := n.admin.SwitchSite(n.ctx(), m)
	if err != nil {
		n.t.Fatal(err)
	}
	return r
}

// numberedTraffic publishes and receives numbered messages until stop is called. stop checks that each was stored and
// received once, in order.
func numberedTraffic(n *node, c *client.Client) (confirmed *atomic.Int64, stop func()) {
	ctx := n.ctx()
	p, s := must(c.Publisher(ctx, "flights")), must(c.Subscribe(ctx, "flights"))
	confirmed = new(atomic.Int64)
	var ends atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for last := false; !last; confirmed.Add(1) {
			body := strconv.AppendInt(nil, confirmed.Load(), 10)
			if last = ends.Load(); last {
				body = append(body, '.')
			}
			if _, err := p.Publish(ctx, &message.Message{Body: body}); err != nil {
				n.t.Errorf("publish %s: %v", body, err)
				return
			}
		}
	})
	wg.Go(func() {
		for want := 0; ; want++ {
			d, err := s.Receive(ctx)
			if err != nil {
				n.t.Errorf("receive %d: %v", want, err)
				return
			}
			body, last := strings.CutSuffix(string(d.Body()), ".")
			if body != strconv.Itoa(want) {
				n.t.Errorf("got message %s, want %d", body, want)
				return
			}
			if err := d.AckSync(ctx); err != nil || last {
				if err != nil {
					n.t.Errorf("acknowledge %d: %v", want, err)
				}
				return
			}
		}
	})
	stop = sync.OnceFunc(func() { ends.Store(true); wg.Wait() })
	n.t.Cleanup(stop)
	return confirmed, stop
}

// snapshotsOfMain counts the snapshots that the cluster has sent. New core servers may get one of the realm.
func snapshotsOfMain(nodes []*node) (count int) {
	for _, n := range nodes {
		for line := range strings.Lines(n.log.String()) {
			if strings.Contains(line, "sending snapshot") && strings.Contains(line, "group=main") {
				count++
			}
		}
	}
	return count
}

// A switch loses and repeats nothing, keeps locks, and copies no data. The core servers follow.
func TestSwitchThereAndBack(t *testing.T) {
	testtier.Long(t)
	for _, standby := range []string{"async", "sync"} {
		t.Run(standby, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				nodes := switchRealm(t, 3, standby)
				first := nodes[0]
				var addrs []string
				var replicas []uint64
				for _, n := range nodes {
					addrs, replicas = append(addrs, n.ClientAddr()), append(replicas, n.Services.All()[0].Replica)
				}
				c := must(first.connectTo(strings.Join(addrs, ",")))
				t.Cleanup(func() { _ = c.Close(context.Background()) }) // the test is over
				lock := must(c.Lock(first.ctx(), "flights", "L"))
				confirmed, stop := numberedTraffic(first, c)
				snapshots := snapshotsOfMain(nodes)

				for i, site := range []string{"west", "east"} {
					r := nodes[1].switchSite(&perdurepb.SwitchSiteRequest{Site: site})
					there := nodes[3-3*i:][:3]
					if v := nodes[1].Realm.View(); !slices.Equal(r.Clusters, []string{"main"}) || len(r.Core) != 3 ||
						!v.KeepsRealm(v.SiteNamed(site)) || !slices.Contains(there, leader(t, nodes)) {
						t.Fatalf("to the %s: %v, with the core servers %v", site, r, v.Core)
					}
					if r := there[0].switchSite(&perdurepb.SwitchSiteRequest{Site: site}); len(r.Clusters) > 0 {
						t.Errorf("repeated: %v", r)
					}
					before := confirmed.Load()
					first.until("messages flow", func() bool { return confirmed.Load() > before+10 || t.Failed() })
				}
				// An operator gives up a switch, wherever that is.
				first.switchSite(&perdurepb.SwitchSiteRequest{Site: "west", Cluster: "main", NoWait: true})
				if first.switchSite(&perdurepb.SwitchSiteRequest{Site: "east"}); !slices.Contains(nodes[:3], leader(t, nodes)) {
					t.Error("the west leads after the switch back")
				}
				stop()

				fenced := must(c.Publisher(first.ctx(), "flights"))
				if _, err := fenced.PublishFenced(first.ctx(), lock.Fence(), &message.Message{}); err != nil || lock.Err() != nil {
					t.Errorf("the lock has lost its token: %v, %v", err, lock.Err())
				}
				for i, n := range nodes {
					if h := n.Services.All()[0]; h.Replica != replicas[i] {
						t.Errorf("server %s has replica %d in place of %d", n.config.Name, h.Replica, replicas[i])
					}
				}
				if now := snapshotsOfMain(nodes); now != snapshots {
					t.Errorf("the switches took %d snapshots", now-snapshots)
				}
			})
		})
	}
}

func TestSwitchRefused(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSwitchRefused)
}

func testSwitchRefused(t *testing.T) {
	nodes := switchRealm(t, 1, "sync")
	east, west := nodes[0], nodes[1]
	refused := func(m *perdurepb.SwitchSiteRequest, want perdurepb.Reason, text string) {
		t.Helper()
		_, err := east.admin.SwitchSite(east.ctx(), m)
		if e := wantReason(t, err, want); !strings.Contains(e.Message, text) {
			t.Errorf("%v: %s", m, e.Message)
		}
	}
	refused(&perdurepb.SwitchSiteRequest{Site: "north"}, perdurepb.Reason_REASON_NO_SUCH_SITE, "east and west")
	refused(&perdurepb.SwitchSiteRequest{Site: "west", Cluster: "other"}, perdurepb.Reason_REASON_NO_SUCH_CLUSTER, "other")
	must(east.admin.LockRealm(east.ctx(), &perdurepb.LockRealmRequest{Owner: "ann", LeaseMs: 3_600_000}))
	refused(&perdurepb.SwitchSiteRequest{Site: "west"}, perdurepb.Reason_REASON_REALM_LOCKED, "ann")
	_, err := east.admin.ReleaseSite(east.ctx(), &perdurepb.ReleaseSiteRequest{Site: "east"})
	wantReason(t, err, perdurepb.Reason_REASON_SITE_REFUSED)

	west.stop()
	east.until("the west is down", func() bool { return east.Peers.Down()[west.Process.ServerID()] })
	refused(&perdurepb.SwitchSiteRequest{Site: "west", Owner: "ann"}, perdurepb.Reason_REASON_SITE_REFUSED, "w1")
	refused(&perdurepb.SwitchSiteRequest{Site: "west", Cluster: "main", Owner: "ann"}, perdurepb.Reason_REASON_SITE_REFUSED, "w1")
	r := must(east.admin.ReleaseSite(east.ctx(), &perdurepb.ReleaseSiteRequest{Site: "west"}))
	if !slices.Equal(r.Clusters, []string{"main"}) || !strings.Contains(r.Warnings[0], "do not promote site west") {
		t.Errorf("released: %v", r)
	}
	served(t, nodes[:1]).mustPublisher("flights").stored(1, 1, bodies("without the west"))
}

// The west is gone when the realm has recorded a switch. No vote moves, and the east can switch back alone. The next
// such switch ends when the west returns.
func TestInterruptedSwitch(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testInterruptedSwitch)
}

func testInterruptedSwitch(t *testing.T) {
	nodes := switchRealm(t, 1, "async")
	east, west := nodes[0], nodes[1]
	west.stop()
	record := func() {
		v := east.Realm.View()
		if r := must(east.Realm.Submit(east.ctx(), catalog.SwitchSite{Site: "west", Clusters: []uint64{v.Clusters[0].ID}, Revision: v.Revision}.Encode(), true)); r.Code != catalog.OK {
			t.Fatal(r)
		}
		h := east.Services.All()[0]
		east.until("the reconciler has seen the switch", func() bool { return h.Revision.Load() > v.Revision })
		if h.Resizing.Load() > v.Revision {
			t.Fatal("the group knows of a switch that the west does not have on disk")
		}
	}
	record()
	east.mustPublisher("flights").stored(1, 1, bodies("during the switch"))
	east.switchSite(&perdurepb.SwitchSiteRequest{Site: "east"})
	record()
	west = open(t, west.config)
	east.until("the west is up", func() bool { return !east.Peers.Down()[west.Process.ServerID()] })
	east.switchSite(&perdurepb.SwitchSiteRequest{Site: "west"})
	if got := west.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights"}); len(got.ids) != 1 || !west.Services.All()[0].Leads() {
		t.Errorf("the west has %d messages, or does not lead", len(got.ids))
	}
}

// A realm that loads a state of a promoted realm keeps the floor of its tokens, also when it forms the cluster again.
func TestTokenFloorSurvivesRestore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTokenFloorSurvivesRestore)
}

func testTokenFloorSurvivesRestore(t *testing.T) {
	token := func(n *node, name string) uint64 {
		return served(t, []*node{n}).mustSit(&perdurepb.JoinRequest{Name: name, Member: 1, Stream: 1, Lock: true}).place.Token
	}
	submit := func(n *node, command []byte) {
		if r := must(n.Realm.Submit(n.ctx(), command, true)); r.Code != catalog.OK {
			t.Fatal(r)
		}
	}
	deployed := func(n *node, epoch uint16) {
		n.until("the cluster has the floor", func() bool {
			v, all := n.Realm.View(), n.Services.All()
			return v.TokenFloor() > 0 && len(all) == 1 && all[0].Epoch == epoch && all[0].Revision.Load() == v.Revision
		})
	}
	old := start(t, testRealm)
	submit(old, catalog.Raise{To: catalog.LevelSites}.Encode())
	submit(old, catalog.RaiseTokens{Token: 4 << 53}.Encode())
	deployed(old, 0)
	file, _, _ := old.save(&perdurepb.SaveClusterRequest{Online: true})
	afterBackup := token(old, "A")

	n := start(t, testRealm)
	must(n.load(&perdurepb.LoadOpen{Cluster: "main"}, file))
	must(n.admin.ResumeCluster(n.ctx(), &perdurepb.ResumeClusterRequest{Cluster: "main"}))
	deployed(n, 0)
	restored := token(n, "B")
	c := n.Realm.View().Clusters[0]
	submit(n, catalog.FormAgain{Cluster: c.ID, Epoch: 1, Replicas: c.Replicas()}.Encode())
	deployed(n, 1)
	if again := token(n, "C"); afterBackup < 4<<53 || restored <= afterBackup || again <= restored {
		t.Errorf("the tokens are %x, restored %x, and formed again %x", afterBackup, restored, again)
	}
}
