package server

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/heap"
	"github.com/perdure/perdure/internal/testnet"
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
				if e.Reason != full || !strings.Contains(e.Message, "store "+store+" takes no messages now: server "+short+" is short of memory") {
					t.Errorf("the refusal is %v", e)
				}
			}
		}
		if got := strings.Join(stores, " "); got != want {
			t.Fatalf("the stores %q refuse, want %q", got, want)
		}
	}
	p, big := n.mustPublisher("large"), bodies(strings.Repeat("x", 512<<10))
	for i := range uint64(16) {
		p.stored(i+1, 1, big)
	}

	follower.set(61)
	p.stored(16, 1, big) // a repeat
	follower.set(41)
	if problems := fmt.Sprint(must(nodes[1].admin.Status(n.ctx(), &perdurepb.StatusRequest{})).Problems); !strings.Contains(problems, "16 messages in durable audit") {
		t.Errorf("the problems are %s", problems)
	}
	refusing("")
	follower.set(51)
	refusing("large")
	follower.set(61)
	time.Sleep(10 * time.Second) // longer than one report counts
	refusing("large small")
	if must(n.finder.Resolve("small")).ShortOfMemoryForLink() != nil || must(n.finder.Resolve("large")).ShortOfMemoryForLink() == nil {
		t.Error("links must wait only at the large store")
	}
	_, topology, _ := n.realm.View().Realm.VirtualHosts[0].Stores()
	if f := must(n.finder.Resolve(topology)).ShortOfMemory(); f != nil {
		t.Errorf("no door can delete a queue: %v", f)
	}

	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "large", Process: 1})
	s.receive(1)
	worker, sequence := n.mustPublisher("large"), uint64(0) // a refusal must not hold up its session
	works := func(job uint64, reserve bool, results ...string) bool {
		acked := &perdurepb.Transaction_Acked{Endpoint: "large", DurableId: s.opened.DurableId, Lineage: s.opened.Lineage, Ranges: []uint64{job, job}}
		head := &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("small")}, Acked: []*perdurepb.Transaction_Acked{acked}, UseReserve: reserve}
		sequence++
		return worker.transact(sequence, 1, transactionOf(t, head, bodies(results...))).Error == nil
	}
	got := []bool{works(1, false, "a", "b"), works(1, true, "a", "b")}
	follower.set(71)
	got = append(got, works(2, true, "a", "b"), works(2, false, "a"))
	if want := []bool{false, true, false, true}; !slices.Equal(got, want) {
		t.Errorf("the workers' transactions pass: %v, want %v", got, want)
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

// openWithHeaps opens the servers of memoryRealm.
func openWithHeaps(t *testing.T) (nodes []*node, heaps []*setHeap) {
	addrs := freeAddresses(t, 4)
	for i, addr := range addrs {
		config, network, h := single(t), Network{}, new(setHeap)
		config.Name, config.Core, config.ListenPeer, config.MemoryLimit = fmt.Sprint("s", i+1), "s1="+addrs[0], addr, "128MiB"
		network.tuned.heap = h
		n := openOn(t, network, config)
		n.until("it is registered", func() bool { return n.process.ServerID() != 0 && n.realm.View() != nil })
		nodes, heaps = append(nodes, n), append(heaps, h)
	}
	nodes[0].apply(memoryRealm)
	time.Sleep(5 * time.Second)
	must(leader(t, nodes).admin.LeadCluster(nodes[0].ctx(), &perdurepb.LeadClusterRequest{Cluster: "main", Service: "main-1"}))
	time.Sleep(time.Second)
	return nodes, heaps
}
