//go:build integration

package integration

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/heap"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/route"
)

// setHeap is a heap whose use a test sets, in percent of 128 MiB.
type setHeap struct{ percent atomic.Uint64 }

func (h *setHeap) Measure() heap.Use {
	n := h.percent.Load() * (128 << 20) / 100
	return heap.Use{Live: n, WithGarbage: n}
}

func (*setHeap) Collect() { /* it has no garbage */ }

// set waits until all servers know of the new use.
func (h *setHeap) set(percent uint64) {
	h.percent.Store(percent)
	time.Sleep(2 * time.Second)
}

const memoryRealm = `
realm: test
amqp: {vhosts: [{name: /, cluster: main}]}
clusters:
  - name: main
    durability: memory
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2, weight: 0}
      - {name: main-3, server: s3}
      - {name: main-4, server: s4, voter: false}
    stores:
      - {name: large, durables: [{name: audit, type: standard}]}
      - {name: small, durables: [{name: audit, type: standard}]}
endpoints:
  - {name: large, store: large, default_durable: audit, template: ftl.shared.template}
  - {name: small, store: small, default_durable: audit}
`

func TestShortOfMemory(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testShortOfMemory)
}

func testShortOfMemory(t *testing.T) {
	const full = perdurepb.Reason_REASON_STORE_FULL
	nodes, heaps := openWithHeaps(t)
	n, follower, reader := nodes[0], heaps[1], heaps[3]
	short := "s2"
	refusing := func(want string) {
		t.Helper()
		var stores []string
		for _, store := range []string{"large", "small"} {
			if e := n.mustPublisher(store).publish(1, 1, bodies("x")).Error; e != nil {
				stores = append(stores, store)
				if e.Reason != full || e.Cause != "memory" || !strings.Contains(e.Message, "store "+store+" takes no messages now: server "+short+" is short of memory") {
					t.Errorf("the refusal is %v", e)
				}
			}
		}
		if got := strings.Join(stores, " "); got != want {
			t.Fatalf("the stores %q refuse, want %q", got, want)
		}
	}
	linkRefusal := func(from, to string) *fault.Fault {
		target := must(n.Finder.StreamTarget(to, 0))
		target.Source = from
		return target.Admit(route.Link)
	}
	p, big := n.mustPublisher("large"), bodies(strings.Repeat("x", 512<<10))
	for i := range uint64(20) {
		p.stored(i+1, 1, big)
	}

	follower.set(61)
	p.stored(20, 1, big) // a repeat
	follower.set(41)
	if problems := fmt.Sprint(must(nodes[1].admin.Status(n.ctx(), &perdurepb.StatusRequest{})).Problems); !strings.Contains(problems, "20 messages in durable audit") {
		t.Errorf("the problems are %s", problems)
	}
	nodes[1].warns(`kind:"memory"`)
	refusing("")
	follower.set(51)
	refusing("large")
	follower.set(61)
	time.Sleep(10 * time.Second) // longer than one report counts
	refusing("large small")
	if linkRefusal("large", "small") != nil || linkRefusal("small", "large") == nil {
		t.Error("links must wait only at the large store")
	}
	_, topology, _ := n.Realm.View().Realm.VirtualHosts[0].Stores()
	if f := must(n.Finder.StreamTarget(topology, 0)).Admit(route.Publish); f != nil {
		t.Errorf("no door can delete a queue: %v", f)
	}

	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "large", Process: 1})
	s.receive(1)
	worker, sequence := n.mustPublisher("large"), uint64(0) // a refusal must not hold up its session
	into := "small"
	works := func(job uint64, reserve bool, results ...string) bool {
		acked := &perdurepb.Transaction_Acked{Endpoint: "large", DurableId: s.opened.DurableId, Lineage: s.opened.Lineage, Ranges: []uint64{job, job}}
		head := &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo(into)}, Acked: []*perdurepb.Transaction_Acked{acked}, UseReserve: reserve}
		sequence++
		return worker.transact(sequence, 1, transactionOf(t, head, bodies(results...))).Error == nil
	}
	got := []bool{works(1, false, "a", "b"), works(1, true, "a", "b")}
	follower.set(71)
	got = append(got, works(2, true, "a", "b"), works(2, false, "a"))
	follower.set(76)
	got = append(got, works(3, false, "a"))
	into = "large"
	got = append(got, works(4, false, "a"))
	if want := []bool{false, true, false, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("the workers' transactions pass: %v, want %v", got, want)
	}
	if linkRefusal("large", "small") != nil || linkRefusal(topology, "small") == nil {
		t.Error("only a link from the large store may continue")
	}
	if why := nodes[2].Finder.MemoryRefusal("large"); !strings.HasPrefix(why, "store large takes no messages") {
		t.Errorf("a follower tells its gateways %q", why)
	}
	_, err := n.subscriber(&perdurepb.SubscribeOpen{Endpoint: "large", Durable: "new", Kind: perdurepb.Kind_KIND_SHARED, Process: 1})
	wantReason(t, err, full)

	follower.set(10)
	refusing("")
	short = "s4"
	reader.set(51)
	refusing("large")
	nodes[3].stop()
	time.Sleep(10 * time.Second)
	refusing("")
}

func TestShortFollowerEvictsKeys(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testShortFollowerEvictsKeys)
}

func testShortFollowerEvictsKeys(t *testing.T) {
	nodes, heaps := openWithHeaps(t)
	p, sequence, made := nodes[0].mustPublisher("small"), uint64(0), time.Now().UnixMilli()
	publish := func(key int) *perdurepb.Error {
		const batches = 1000 // each counts as a key
		head := &perdurepb.Transaction{PublishKey: fmt.Appendf(nil, "perdure-auto:%d:%d", made, key), Checksum: 7}
		for range batches {
			head.Posts = append(head.Posts, postTo("small"))
		}
		sequence++
		return p.transact(sequence, 1, transactionOf(t, head, slices.Repeat([][]byte{bodies("x")}, batches)...)).Error
	}
	for key := range 30 {
		if e := publish(key); e != nil {
			t.Fatal(e)
		}
	}
	for _, step := range []struct {
		percent   uint64
		forgotten bool
	}{{30, false}, {41, true}} {
		heaps[1].set(step.percent)
		time.Sleep(6 * time.Second)
		p, sequence = nodes[0].mustPublisher("small"), 0
		if newest, oldest := publish(29), publish(0); newest != nil || (oldest.GetReason() == perdurepb.Reason_REASON_KEY_FORGOTTEN) != step.forgotten {
			t.Errorf("at %d %%, the newest key gets %v, and the oldest %v", step.percent, newest, oldest)
		}
	}
}

func TestMoveNeedsMemory(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMoveNeedsMemory)
}

func testMoveNeedsMemory(t *testing.T) {
	const large = ", {name: large, endpoint: true, durables: [{name: audit, type: standard}]}"
	const definition = "{realm: test, clusters: [{name: main, stores: [{name: a}%s]}, {name: fast, durability: memory, stores: [{name: b}%s]}]}"
	config, network, h := single(t), server.Network{}, new(setHeap)
	config.MemoryLimit, network.Tests.Heap = "128MiB", h
	n := openOn(t, network, config)
	n.apply(fmt.Sprintf(definition, large, ""))
	p := n.mustPublisher("large")
	for i := range uint64(8) {
		p.stored(i+1, 1, bodies(strings.Repeat("x", 512<<10)))
	}
	move := &perdurepb.ApplyRealmRequest{Document: fmt.Appendf(nil, definition, "", large), File: "test.yaml", ExpectedRevision: 1}
	for percent, want := range map[uint64]string{68: "of memory, and has room for", 60: "run perdure cluster suspend"} {
		h.set(percent)
		if _, err := n.admin.ApplyRealm(n.ctx(), move); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("at %d %%, the move gets %v", percent, err)
		}
	}
}

// openWithHeaps opens the servers of memoryRealm.
func openWithHeaps(t *testing.T) (nodes []*node, heaps []*setHeap) {
	addrs := freeAddresses(t, 4)
	for i, addr := range addrs {
		config, network, h := single(t), server.Network{}, new(setHeap)
		config.Name, config.Core, config.ListenPeer, config.MemoryLimit = fmt.Sprint("s", i+1), "s1="+addrs[0], addr, "128MiB"
		network.Tests.Heap = h
		n := openOn(t, network, config)
		n.until("it is registered", func() bool { return n.Process.ServerID() != 0 && n.Realm.View() != nil })
		nodes, heaps = append(nodes, n), append(heaps, h)
	}
	nodes[0].apply(memoryRealm)
	time.Sleep(5 * time.Second)
	must(leader(t, nodes).admin.LeadCluster(nodes[0].ctx(), &perdurepb.LeadClusterRequest{Cluster: "main", Service: "main-1"}))
	time.Sleep(time.Second)
	return nodes, heaps
}
