//go:build integration

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

const (
	movedStore   = "{name: orders, endpoint: {default_durable: d}, durables: [{name: d, type: standard}]}"
	stayingStore = "{name: stays, endpoint: true, durables: [{name: d, type: standard}]}"
)

// mainAndWest returns a definition in which two clusters have these stores.
func mainAndWest(main, west string) string {
	return fmt.Sprintf(`realm: test
clusters:
  - {name: main, durability: async, suspend_grace: 20ms, services: [{name: m, server: s1}], stores: [%s]}
  - {name: west, durability: memory, suspend_grace: 20ms, services: [{name: w, server: s1}], stores: [%s]}
`, main, west)
}

// nextStoreID returns the id that the next new or moved store gets.
func (n *node) nextStoreID() (next uint64) {
	for _, c := range n.Realm.View().Clusters {
		for _, st := range c.Stores {
			next = max(next, st.ID+1)
		}
	}
	return next
}

// holdCopy suspends main and west. It keeps the next store that moves from being copied, until release is called.
func (n *node) holdCopy() (release func()) {
	n.t.Helper()
	n.suspend()
	must(n.admin.SuspendCluster(n.ctx(), &perdurepb.SuspendClusterRequest{Cluster: "west"}))
	next := n.nextStoreID()
	n.Transfer.CopyingStores.Begin(next)
	return func() {
		n.Transfer.CopyingStores.End(next)
		n.WakeReconciler.Send()
		n.resume()
		must(n.admin.ResumeCluster(n.ctx(), &perdurepb.ResumeClusterRequest{Cluster: "west"}))
	}
}

// No definition takes away what the copy of a store needs, and none deletes the store unasked. Afterwards the
// realm records the end of the move, and a fork continues behind the ids of the old cluster.
func TestStoreMovesToAnotherCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStoreMovesToAnotherCluster)
}

func testStoreMovesToAnotherCluster(t *testing.T) {
	before, after := mainAndWest(movedStore, stayingStore), mainAndWest("", movedStore+","+stayingStore)
	n := start(t, before)
	refused := func(document string, want perdurepb.Reason, why string) {
		t.Helper()
		_, err := n.admin.ApplyRealmKeeping(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document)})
		if e := wantReason(t, err, want); !strings.Contains(e.String(), why) {
			t.Errorf("%v, want %q", e, why)
		}
	}
	p := n.mustPublisher("orders")
	id := p.stored(1, 1, bodies("a")).FirstId
	refused(after, perdurepb.Reason_REASON_NOT_SUSPENDED, "run perdure cluster suspend main and perdure cluster suspend west")
	release := n.holdCopy()
	refused(mainAndWest("", stayingStore)+"  - {name: north, services: [{name: n, server: s1}], stores: ["+movedStore+"]}\n", perdurepb.Reason_REASON_NOT_SUSPENDED, "cluster north is new")
	refused(mainAndWest(stayingStore, movedStore), perdurepb.Reason_REASON_NOT_SUSPENDED, "one after the other")
	refused(mainAndWest("", movedStore), perdurepb.Reason_REASON_NOT_SUSPENDED, "also deletes")
	refused(after+"links: [{name: l, from: orders, to: stays}]\n", perdurepb.Reason_REASON_NOT_SUSPENDED, "the links of store orders")
	for _, h := range n.Services.All() {
		h.Revision.Store(0) // as in a new leader
	}
	for range 2 {
		must(n.admin.ApplyRealmKeeping(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(after)}))
	}

	refused(before, perdurepb.Reason_REASON_LOADING, "still being copied")
	refused(mainAndWest("", movedStore), perdurepb.Reason_REASON_LOADING, "still being copied")
	refused(mainAndWest("", stayingStore), perdurepb.Reason_REASON_WOULD_DELETE, "on its way")
	refused(strings.Replace(after, "name: main,", "name: north,", 1), perdurepb.Reason_REASON_SUSPENDED, "deletes a suspended cluster")
	for _, name := range []string{"main", "west"} {
		if late, _ := n.Transfer.LateStore(n.ctx(), name); late == nil {
			t.Errorf("cluster %s can be resumed", name)
		}
	}
	// A resume may overtake the definition.
	v := n.Realm.View()
	old := n.Finder.TargetOf(v.Cluster("main"), n.Services.LeaderHere(v.Cluster("main").ID))
	must(old.Propose(n.ctx(), store.AppendResume(nil)))
	n.until("main runs", func() bool { return !old.Service.Suspended.Load() })
	refused(strings.Replace(after, "name: main,", "name: north,", 1), perdurepb.Reason_REASON_LOADING, "still being copied")

	if err := os.MkdirAll(stateDir(n.config), 0o700); err != nil {
		t.Fatal(err)
	}
	_, st := v.StoreNamed("orders")
	left := filepath.Join(stateDir(n.config), states.FileOfMove("main", "deposed", st.MovedID))
	if err := os.WriteFile(left, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	release()
	q, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "orders", Session: p.opened.Session, StoreId: p.opened.StoreId, Epoch: p.opened.Epoch})
	if err != nil || q.opened.LastSequence != 1 {
		t.Fatalf("the session continues with %v, %v", q, err)
	}
	if got := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "orders"}).receive(1); got[0] != id {
		t.Errorf("got %v, want %d", got, id)
	}

	n.until("the move has ended", func() bool { return len(n.Realm.View().Moving()) == 0 })
	n.until("no file of the move is left", func() bool { return len(must(filepath.Glob(filepath.Join(stateDir(n.config), "*.moving")))) == 0 })
	west := n.Realm.View().Cluster("west")
	must(n.Realm.Submit(n.ctx(), catalog.FormAgain{Cluster: west.ID, Epoch: 1, Replicas: west.Replicas()}.Encode(), true))
	n.until("west takes messages again", func() bool {
		if h := n.Services.LeaderHere(west.ID); h == nil || h.Epoch == 0 {
			return false
		}
		p, err = n.publisher(&perdurepb.PublishOpen{Endpoint: "orders"})
		return err == nil
	})
	if next := p.stored(1, 1, bodies("b")).FirstId; next <= id {
		t.Errorf("id %d follows %d", next, id)
	}
}

// A dead letter would make a store count as arrived, and the old cluster would delete its messages.
func TestDeadLettersWaitForTheirStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDeadLettersWaitForTheirStore)
}

func testDeadLettersWaitForTheirStore(t *testing.T) {
	n := start(t, mainAndWest(movedStore, stayingStore))
	n.mustPublisher("orders").stored(1, 1, bodies("a", "b"))
	n.mustPublisher("stays").stored(1, 1, bodies("fails"))
	release := n.holdCopy()
	failing := replace(t, stayingStore, "type: standard", "type: standard, max_deliveries: 1, dead_letter: orders")
	must(n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(mainAndWest("", movedStore+","+failing))}))
	west := n.Realm.View().Cluster("west")
	h := n.Services.LeaderHere(west.ID)
	must(n.Finder.TargetOf(west, h).Propose(n.ctx(), store.AppendResume(nil))) // it has overtaken the definition
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "stays", Durable: "d"})
	id := s.receive(1)[0]
	s.say(&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Rejects: []*perdurepb.Reject{{First: id, Last: id}}}})
	n.until("the letter is dealt with", func() bool {
		return strings.Contains(n.log.String(), "failed messages stay in their durable") || n.Services.Arrived(n.ctx(), h, west.StoreByName("orders"))
	})
	release()
	if st := must(n.admin.ListStores(n.ctx(), &perdurepb.ListStoresRequest{Store: "orders"})).Stores[0]; st.Messages < 2 {
		t.Errorf("the store has lost its messages: %v", st)
	}
}

// The realm is formed again from a record that lacks a move. The store then serves again where it was sealed, and
// its copy is set aside.
func TestStoreOfALostMoveServesAgain(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testStoreOfALostMoveServesAgain)
}

func testStoreOfALostMoveServesAgain(t *testing.T) {
	onS2 := strings.NewReplacer("server: s1", "server: s2", "memory", "async").Replace
	core, s2 := coreAndAuxiliary(t)
	core.define(onS2(mainAndWest(movedStore, stayingStore)))
	s2.follows(core)
	id := s2.mustPublisher("orders").stored(1, 1, bodies("a")).FirstId
	core.stop()
	record := core.config
	record.Data = t.TempDir()
	if err := os.CopyFS(record.Data, os.DirFS(core.config.Data)); err != nil {
		t.Fatal(err)
	}
	core = open(t, core.config)
	core.until("it is ready", core.Ready)
	s2.suspend()
	must(s2.admin.SuspendCluster(s2.ctx(), &perdurepb.SuspendClusterRequest{Cluster: "west"}))
	move := &perdurepb.ApplyRealmRequest{Document: []byte(onS2(mainAndWest("", movedStore+","+stayingStore)))}
	core.until("the move is applied", func() bool { return second(core.admin.ApplyRealm(core.ctx(), move)) == nil })
	s2.until("it knows the move", func() bool { return len(s2.Realm.View().Moving()) > 0 })
	moving := s2.Realm.View().Moving()[0].Store
	seal := func() bool {
		question := transfer.MoveQuestion{What: transfer.MoveSeal, Store: moving.MovedID, Revision: moving.CreatedRevision}
		a, _ := s2.Transfer.AskMover(s2.ctx(), s2.Realm.View().Cluster("main"), question)
		return a.Sealed
	}
	s2.until("the store is copied", func() bool { late, _ := s2.Transfer.LateStore(s2.ctx(), "west"); return late == nil && seal() })
	s2.stop()
	core.stop()

	core = open(t, record)
	core.until("it is ready", core.Ready)
	if err := core.Realm.FormAgain(core.ctx()); err != nil {
		t.Fatal(err)
	}
	core.until("the realm is formed again", func() bool { return core.Realm.View().Forced() })
	s2 = open(t, s2.config)
	s2.until("it knows the realm", func() bool { return s2.Realm.View().Forced() })
	for _, c := range []string{"main", "west"} {
		s2.until(c+" is resumed", func() bool {
			return second(s2.admin.ResumeCluster(s2.ctx(), &perdurepb.ResumeClusterRequest{Cluster: c})) == nil
		})
	}
	s2.follows(core)
	s2.until("the store serves", func() bool { return second(s2.publisher(&perdurepb.PublishOpen{Endpoint: "orders"})) == nil })
	if stores, messages := s2.keptAside(); !slices.Equal(stores, []string{"orders"}) || messages != 1 {
		t.Errorf("%d messages of %q are set aside, want 1 of orders", messages, stores)
	}
	if seal() {
		t.Error("a server that still believes in the move has sealed the store again")
	}
	next := s2.mustPublisher("orders").stored(1, 1, bodies("b")).FirstId
	if got := s2.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "orders"}).receive(2); got[0] != id || got[1] != next {
		t.Errorf("got %v, want %d and %d", got, id, next)
	}
}

// The standby of the old cluster is up to date, and that of the new one is away. So the old cluster keeps its copy,
// and a promoted site copies the store again.
func TestMovedStoreSurvivesAPromotion(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testMovedStoreSurvivesAPromotion)
}

func testMovedStoreSurvivesAPromotion(t *testing.T) {
	r := openSites(t, 1, "async")
	w2 := single(t)
	w2.Name, w2.Core, w2.ListenPeer = "w2", r.configs["w1"].Core, freeAddresses(t, 1)[0]
	r.configs["w2"] = w2
	r.start("w2")
	r.ready("w2")
	e1, w1 := r.nodes["e1"], r.nodes["w1"]
	const flights = "{name: flights, durables: [{name: audit, type: standard}]}"
	document := func(main, other string) string {
		text := replace(t, replace(t, r.document, "servers: [w1]", "servers: [w1, w2], core: [w1]"), flights, main)
		return replace(t, text, "endpoints:", "  - {name: other, sites: [east, west], services: [{name: o1, server: e1}, {name: o2, server: w2}], stores: ["+other+"]}\nendpoints:")
	}
	e1.apply(document("{name: p}, "+flights, "{name: q}"))
	r.publish("e", "old", "w1")
	r.nodes["w2"].until("it stands by", func() bool { return r.nodes["w2"].replicaStatus().Applied > 0 && r.nodes["w2"].Ready() })
	r.stop("w2")
	for _, name := range []string{"main", "other"} {
		must(e1.admin.SuspendCluster(e1.ctx(), &perdurepb.SuspendClusterRequest{Cluster: name}))
	}
	must(e1.admin.ApplyRealm(e1.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document("{name: p}", "{name: q}, "+flights))}))
	for _, name := range []string{"main", "other"} {
		must(e1.admin.ResumeCluster(e1.ctx(), &perdurepb.ResumeClusterRequest{Cluster: name}))
	}
	r.want("e", "old")
	if s := must(e1.admin.Status(e1.ctx(), &perdurepb.StatusRequest{})); !strings.Contains(s.String(), "site west does not have it yet") {
		t.Errorf("the status is %v", s)
	}
	v := e1.Realm.View()
	if main := v.Cluster("main"); !e1.Transfer.Departs(e1.ctx(), e1.Services.LeaderHere(main.ID), v, main) {
		t.Fatal("the old cluster gives up its copy")
	}
	w1.until("it knows the move", func() bool { return w1.Realm.View().Revision == v.Revision })

	r.stop("e1")
	r.start("w2")
	r.nodes["w2"].reaches(w1)
	w1.reaches(r.nodes["w2"])
	w1.promote("west")
	w1.until("the clusters are resumed", func() bool {
		for _, n := range r.nodes {
			for _, name := range []string{"main", "other"} {
				_, _ = n.admin.ResumeCluster(n.ctx(), &perdurepb.ResumeClusterRequest{Cluster: name}) // only the leader does it
			}
		}
		_, err := r.nodes["w2"].Finder.StreamTarget("flights", 0)
		return err == nil
	})
	r.want("w", "old")
}

// The leader completes its status although many stores move, and the standby site is far away.
func TestStatusWhileManyStoresMove(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStatusWhileManyStoresMove)
}

func testStatusWhileManyStoresMove(t *testing.T) {
	r := openSites(t, 1, "sync")
	e1 := r.nodes["e1"]
	var many string
	for i := range 30 {
		many += fmt.Sprintf("{name: s%d}, ", i)
	}
	document := func(main, other string) string {
		const cluster = "  - {name: other, sites: [east, west], services: [{name: o1, server: e1}, {name: o2, server: w1}], stores: [%s{name: q}]}\n"
		text := replace(t, r.document, "stores: [", "stores: ["+main)
		return replace(t, text, "endpoints:", fmt.Sprintf(cluster, other)+"endpoints:")
	}
	e1.apply(document(many, ""))
	for _, name := range []string{"main", "other"} {
		must(e1.admin.SuspendCluster(e1.ctx(), &perdurepb.SuspendClusterRequest{Cluster: name}))
	}
	must(e1.admin.ApplyRealm(e1.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document("", many))}))
	v := e1.Realm.View()
	main := v.Cluster("main")
	e1.until("both sites have the stores", func() bool { return !e1.Transfer.Departs(e1.ctx(), e1.Services.LeaderHere(main.ID), v, main) })

	networkOf(t).Set(testnet.Between("e1", "w1"), testnet.Link{Latency: 50 * time.Millisecond})
	status := must(e1.admin.Status(e1.ctx(), &perdurepb.StatusRequest{}))
	for _, c := range status.Clusters {
		if len(c.Stores) == 0 || strings.Contains(c.String(), "does not have it yet") {
			t.Errorf("cluster %s has %d stores, and the warnings %q", c.Name, len(c.Stores), c.Warnings)
		}
	}
	if len(status.Clusters) != 2 || len(e1.Realm.View().Moving()) != 30 {
		t.Errorf("the status has %d clusters, and %d stores move", len(status.Clusters), len(e1.Realm.View().Moving()))
	}

	// The replica of main stands in for one that replaces a lost replica of other: it lacks the stores.
	moved := v.Moving()[0]
	lost := e1.Services.LeaderHere(moved.Cluster.ID)
	empty := *e1.Services.LeaderHere(main.ID)
	empty.Epoch, empty.Replica = lost.Epoch, lost.Replica+1
	if e1.Services.ArrivedOf(e1.ctx(), &empty, moved.Cluster.Stores)[moved.Store.ID] {
		t.Error("a new replica claims a store that only its predecessor had")
	}
}

func TestStatusWhileStoresMoveToSilentSite(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStatusWhileStoresMoveToSilentSite)
}

func testStatusWhileStoresMoveToSilentSite(t *testing.T) {
	const cluster = "  - {name: %[1]s, sites: [east, west], services: [{name: e, server: e1}, {name: w, server: w1}], stores: [%[2]s{name: q%[1]s}]}\n"
	r := openSites(t, 1, "sync")
	e1 := r.nodes["e1"]
	targets := []string{"a", "b", "c", "d", "e", "f"}
	before, after := r.document, r.document
	for _, name := range targets {
		moved := "{name: s" + name + "}, "
		before = strings.Replace(before, "stores: [", "stores: ["+moved, 1)
		before = replace(t, before, "endpoints:", fmt.Sprintf(cluster, name, "")+"endpoints:")
		after = replace(t, after, "endpoints:", fmt.Sprintf(cluster, name, moved)+"endpoints:")
	}
	e1.apply(before)
	for _, name := range append(targets, "main") {
		must(e1.admin.SuspendCluster(e1.ctx(), &perdurepb.SuspendClusterRequest{Cluster: name}))
	}
	must(e1.admin.ApplyRealm(e1.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(after)}))
	v := e1.Realm.View()
	main := v.Cluster("main")
	e1.until("both sites have the stores", func() bool { return !e1.Transfer.Departs(e1.ctx(), e1.Services.LeaderHere(main.ID), v, main) })

	networkOf(t).Set(testnet.Between("e1", "w1"), testnet.Link{Silent: true})
	status := must(e1.admin.Status(e1.ctx(), &perdurepb.StatusRequest{}))
	warned := 0
	for _, c := range status.Clusters {
		if len(c.Stores) > 0 && strings.Contains(c.String(), "site west does not have it yet") {
			warned++
		}
	}
	if warned != len(targets) {
		t.Errorf("%d of %d clusters report their stores and the silent site: %v", warned, len(targets), status)
	}
}
