//go:build integration

package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

const wanRealm = `
realm: test
sites:
  - {name: east, servers: [s1, s2, s3]}
  - {name: west, servers: [s4, s5, s6]}
clusters:
  - name: main
    durability: async
    sites: [east, west]
    services: [{name: e1, server: s1}, {name: e2, server: s2, weight: 5}, {name: e3, server: s3, weight: 5},
               {name: w1, server: s4}, {name: w2, server: s5}, {name: w3, server: s6}]
    stores:
      - {name: flights, durables: [{name: audit, type: standard}]}
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`

// acrossSites selects the links between the sites of wanRealm.
func acrossSites(from, to string) bool {
	return from != "client" && to != "client" && (from <= "s3") != (to <= "s3")
}

// wanRig is six servers in two sites.
type wanRig struct {
	nodes []*node
}

func openWAN(t testing.TB) *wanRig {
	w, addrs := &wanRig{}, freeAddresses(t, 6)
	for i, address := range addrs {
		config := single(t)
		config.Name, config.ListenPeer = fmt.Sprintf("s%d", i+1), address
		config.Core = fmt.Sprintf("s1=%s,s2=%s,s3=%s", addrs[0], addrs[1], addrs[2])
		config.Data = filepath.Join(t.TempDir(), config.Name)
		w.nodes = append(w.nodes, open(t, config))
	}
	for _, n := range w.nodes {
		n.until("it has met the others", func() bool {
			others := n.Peers.Transport.Peers()
			return len(others) == 5 && !slices.ContainsFunc(others, func(p peer.PeerStatus) bool { return !p.Up })
		})
	}
	w.nodes[0].apply(wanRealm)
	for _, n := range w.nodes {
		n.until("its service is ready", func() bool { return n.Ready() && len(n.Services.All()) == 1 && n.Services.All()[0].Joined() })
	}
	first := w.nodes[0]
	first.until("it leads", func() bool {
		_, err := first.admin.LeadCluster(first.ctx(), &perdurepb.LeadClusterRequest{Cluster: "main", Service: "e1"})
		return err == nil && first.Services.All()[0].Group.Leads()
	})
	return w
}

func (w *wanRig) group(i int) cluster.Status {
	n := w.nodes[i]
	s, err := n.Services.All()[0].Group.Status(n.ctx())
	if err != nil {
		n.t.Fatal(err)
	}
	return s
}

// catchUp waits until the standbys have all that a voter has applied.
func (w *wanRig) catchUp() {
	applied := max(w.group(0).Applied, w.group(1).Applied, w.group(2).Applied)
	for i := 3; i < 6; i++ {
		w.nodes[i].until("it has caught up", func() bool { return w.group(i).Applied >= applied })
	}
}

func (w *wanRig) snapshots() (sent int) {
	for _, n := range w.nodes {
		for line := range strings.Lines(n.log.String()) {
			if strings.Contains(line, "sending snapshot") && strings.Contains(line, "group=main") {
				sent++
			}
		}
	}
	return sent
}

// The backlog of the outage is larger than the log that a follower keeps without standbys.
func TestBacklogCrossesTheWANOnce(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testBacklogCrossesTheWANOnce)
}

func testBacklogCrossesTheWANOnce(t *testing.T) {
	w := openWAN(t)
	p := w.nodes[0].mustPublisher("flights")
	batch, sent := bodies(slices.Repeat([]string{strings.Repeat("x", 1<<10)}, 60)...), uint64(0)
	publish := func(batches int) {
		for range batches {
			sent++
			p.stored(sent, 1, batch)
		}
	}
	publish(100)
	w.catchUp()
	before := w.snapshots()
	networkOf(t).Set(acrossSites, testnet.Link{Cut: true})
	publish(1200)
	follower := w.nodes[1]
	kept := func() uint64 { return follower.Services.All()[0].Group.StandbyCounts().Kept }
	follower.until("it keeps log for the standbys", func() bool { return kept() > 0 })
	networkOf(t).Heal()
	w.catchUp()
	follower.until("it has freed that log", func() bool { return kept() == 0 })

	if n := w.snapshots() - before; n > 0 {
		t.Errorf("the outage has cost %d snapshots", n)
	}
	published, crossed := int64(sent)*60<<10, networkOf(t).Bytes(acrossSites)
	if crossed < published || crossed > published*5/4 {
		t.Errorf("%d bytes have crossed for %d published ones", crossed, published)
	}
	var fetched uint64
	for _, n := range w.nodes[3:] {
		fetched += n.Services.All()[0].Group.StandbyCounts().Fetched
	}
	if fetched < uint64(published)/2 {
		t.Errorf("the standbys have fetched only %d bytes from each other", fetched)
	}
	for _, n := range w.nodes[3:] {
		if _, body := n.get("/metrics"); !strings.Contains(body, `perdure_standby_fetched_bytes_total{cluster="main",`) {
			t.Errorf("server %s has no metric of its fetches", n.config.Name)
		}
	}
}

// BenchmarkWANBytes publishes 1,000 single messages of 1 KiB a second, and counts all bytes between the sites.
func BenchmarkWANBytes(b *testing.B) {
	w := openWAN(b)
	p := w.nodes[0].mustPublisher("flights")
	batch, sent := bodies(strings.Repeat("x", 1<<10)), uint64(0)
	w.catchUp()
	before := networkOf(b).Bytes(acrossSites)
	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()
	for b.Loop() {
		<-pace.C
		sent++
		p.stored(sent, 1, batch)
	}
	w.catchUp()
	b.ReportMetric(float64(networkOf(b).Bytes(acrossSites)-before)/float64(sent<<10), "crossed/published")
}
