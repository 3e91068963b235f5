//go:build integration

package integration

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

const outdatedRealm = `
realm: test
clusters:
  - name: main
    suspend_grace: 20ms
    services: [{name: m2, server: s2}, {name: m3, server: s3}, {name: m4, server: s4}]
    stores:
      - {name: orders, durability: sync, retention: {messages: 100}, durables: [{name: d, type: standard}]}
      - {name: views, durability: async}
      - {name: other}
endpoints:
  - {name: orders, store: orders, default_durable: d}
`

// outdated opens the core server s1 and three others. s2 leads the first part, and s3 the second.
func outdated(t *testing.T) (nodes []*node) {
	t.Helper()
	peers := freeAddresses(t, 4)
	for i, address := range peers {
		config := single(t)
		config.Name, config.Core, config.ListenPeer = fmt.Sprintf("s%d", i+1), "s1="+peers[0], address
		config.Data = filepath.Join(t.TempDir(), config.Name)
		nodes = append(nodes, open(t, config))
	}
	nodes[0].until("all servers have registered", func() bool { v := nodes[0].Realm.View(); return v != nil && len(v.Servers) == 4 })
	nodes[0].apply(outdatedRealm)
	for part, service := range map[string]string{"main/sync": "m2", "main/async": "m3"} {
		nodes[0].until(service+" leads "+part, func() bool {
			for _, n := range nodes[1:] {
				if _, err := n.admin.LeadCluster(n.ctx(), &perdurepb.LeadClusterRequest{Cluster: part, Service: service}); err == nil {
					return true
				}
			}
			return false
		})
	}
	return nodes
}

// The leader of the old part has a majority, but does not hear that a store has moved. It must confirm
// nothing there, and must refuse nothing for good.
func TestClassChangeBehindABrokenLink(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClassChangeBehindABrokenLink)
}

func testClassChangeBehindABrokenLink(t *testing.T) {
	nodes := outdated(t)
	old, next := nodes[1], nodes[2]
	p := old.mustPublisher("orders")
	p.stored(1, 1, bodies("a"))
	old.suspend()
	networkOf(t).Set(testnet.OneWay("s2", "s1"), testnet.Link{Cut: true})
	moved := replace(t, outdatedRealm, "orders, durability: sync", "orders, durability: async") + "  - {name: fresh, store: orders}\n"
	ctx := next.ctx()
	if _, err := next.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(moved)}); err != nil {
		t.Fatal(err)
	}
	next.until("the store has arrived", func() bool {
		late, _ := next.Transfer.LateStore(ctx, "main")
		return next.Realm.View().Revision == 2 && late == nil
	})
	if old.Realm.View().Revision != 1 {
		t.Fatal("the old leader has heard of the move")
	}

	_, err := old.admin.ResumeCluster(ctx, &perdurepb.ResumeClusterRequest{Cluster: "main"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_LEADER)
	resume := &perdurepb.PublishOpen{Endpoint: "orders", Session: p.opened.Session, StoreId: p.opened.StoreId, Epoch: p.opened.Epoch}
	_, err = old.publisher(resume)
	wantReason(t, err, perdurepb.Reason_REASON_NOT_LEADER)
	_, err = old.admin.Purge(ctx, &perdurepb.PurgeRequest{Store: "orders"})
	wantReason(t, err, perdurepb.Reason_REASON_NOT_LEADER)
	_, err = old.messages.Resolve(ctx, &perdurepb.ResolveRequest{Endpoint: "fresh"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_LEADER)

	networkOf(t).Heal()
	old.until("it has heard of the move", func() bool { return old.Realm.View().Revision == 2 })
	old.resume()
	q, err := next.publisher(resume)
	if err != nil {
		t.Fatal(err)
	}
	q.stored(2, q.opened.Attempt, bodies("b"))
	next.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "orders"}).receive(2)
	_, err = old.messages.Resolve(ctx, &perdurepb.ResolveRequest{Endpoint: "typo"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_SUCH_ENDPOINT)
}

// A leader that hears no majority may have been deposed. It refuses no request for good.
func TestLeaderWithoutMajorityRefusesNothingForGood(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLeaderWithoutMajorityRefusesNothingForGood)
}

func testLeaderWithoutMajorityRefusesNothingForGood(t *testing.T) {
	nodes := outdated(t)
	old := nodes[1]
	networkOf(t).Set(func(from, to string) bool { return from == "s2" && to != "s1" }, testnet.Link{Cut: true})
	var wg sync.WaitGroup
	for what, ask := range map[string]func(context.Context) error{
		"rewind": func(ctx context.Context) error {
			_, err := old.admin.RewindDurable(ctx, &perdurepb.RewindDurableRequest{Store: "orders", Durable: "d", From: &perdurepb.From{Id: 7}})
			return err
		},
		"describe": func(ctx context.Context) error {
			_, err := old.admin.ListDurables(ctx, &perdurepb.ListDurablesRequest{Store: "orders", Name: "made"})
			return err
		},
		"unsubscribe": func(ctx context.Context) error {
			_, err := old.admin.Unsubscribe(ctx, &perdurepb.UnsubscribeRequest{Endpoint: "orders", DurableId: 1<<63 | 1})
			return err
		},
		"subscribe": func(context.Context) error {
			_, err := old.subscriber(&perdurepb.SubscribeOpen{Endpoint: "orders", Durable: "made", MustExist: true})
			return err
		},
	} {
		wg.Go(func() {
			if err := ask(old.ctx()); err == nil || !reasonOf(t, err).GetRetryable() {
				t.Errorf("%s: %v", what, err)
			}
		})
	}
	wg.Wait()
}

// While a store is on its way, it is not empty, and no definition may take its data away.
func TestStoreOnItsWay(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStoreOnItsWay)
}

func testStoreOnItsWay(t *testing.T) {
	n := start(t, classRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("a"))
	n.suspend()
	next := n.nextStoreID()
	n.Transfer.CopyingStores.Begin(next) // so the copy does not begin
	moved := replace(t, classRealm, "name: flights, durables", "name: flights, durability: memory, durables")
	apply := func(document string) error {
		_, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(document)})
		return err
	}
	if err := apply(moved); err != nil {
		t.Fatal(err)
	}
	_, err := n.admin.ListDurables(n.ctx(), &perdurepb.ListDurablesRequest{Store: "flights"})
	if e := wantReason(t, err, perdurepb.Reason_REASON_SUSPENDED); !strings.Contains(e.Message, "is being copied") {
		t.Error(e.Message)
	}
	wantReason(t, apply(replace(t, moved, "flights, durability: memory", "flights, durability: sync")), perdurepb.Reason_REASON_LOADING)
	wantReason(t, apply(replace(t, moved, "[{name: audit, type: standard}]", "[{name: audit, type: standard}, {name: more, type: standard}]")), perdurepb.Reason_REASON_LOADING)

	n.Transfer.CopyingStores.End(next)
	n.resume()
	n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"}).receive(1)
}

// The old part is formed again after the seal, and before the copy. The store must arrive with the messages
// that the part still has, and must not use its ids again.
func TestOldPartIsFormedAgainBeforeTheCopy(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		store, from, to string
		kept            int
	}{
		{"flights", "flights, durables", "flights, durability: sync, durables", 1},
		{"prices", "prices, durability: memory", "prices, durability: sync", 0},
	} {
		t.Run(tc.store, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				n := start(t, classRealm)
				first := n.mustPublisher(tc.store).stored(1, 1, bodies("a")).FirstId
				n.suspend()
				next := n.nextStoreID()
				n.Transfer.CopyingStores.Begin(next)
				if _, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(replace(t, classRealm, tc.from, tc.to))}); err != nil {
					t.Fatal(err)
				}
				v := n.Realm.View()
				_, st := v.StoreNamed(tc.store)
				old := v.ClusterByID(st.MovedFrom)
				if tc.kept > 0 {
					n.until("the old part is formed again", func() bool { // the server may do it by itself meanwhile
						if h := n.Services.LeaderHere(old.ID); h != nil && h.Epoch == 0 {
							if err := h.Log.GiveUp(); err != nil {
								t.Error(err)
							}
							n.WakeReconciler.Send()
						}
						if n.Realm.View().ClusterByID(old.ID).Epoch > 0 {
							return true
						}
						_, _ = n.ForceQuorum(n.ctx(), &perdurepb.ForceQuorumRequest{Cluster: old.Name, Confirm: true}) // refused until the replica has ended
						return false
					})
				} else if r, err := n.Realm.Submit(n.ctx(), catalog.FormAgain{
					Cluster: old.ID, Epoch: 1, Replicas: old.Replicas(),
				}.Encode(), true); err != nil || r.Code != catalog.OK {
					t.Fatal(r, err)
				}
				n.until("the old part runs again", func() bool {
					c := n.Realm.View().ClusterByID(old.ID)
					all := n.Services.Of(old.ID)
					return c.Epoch == 1 && c.StateHash == "" && len(all) == 1 && all[0].Epoch == 1 && all[0].Revision.Load() > 0
				})
				n.Transfer.CopyingStores.End(next)
				n.resume()
				second := n.mustPublisher(tc.store).stored(1, 1, bodies("b")).FirstId
				stores, err := n.admin.ListStores(n.ctx(), &perdurepb.ListStoresRequest{Store: tc.store})
				if err != nil || second <= first || stores.Stores[0].Messages != uint64(tc.kept)+1 {
					t.Errorf("id %d follows %d; the store is %v, %v", second, first, stores, err)
				}
			})
		})
	}
}

// Many stores move at once, while the reconciler makes pass after pass. Each must get its own messages.
func TestManyStoresMoveAtOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testManyStoresMoveAtOnce)
}

func testManyStoresMoveAtOnce(t *testing.T) {
	const stores = 20
	definition := func(class string) string {
		var defined, endpoints strings.Builder
		for i := range stores {
			fmt.Fprintf(&defined, "      - {name: a%d, durability: %s, durables: [{name: d, type: standard}]}\n", i, class)
			fmt.Fprintf(&endpoints, "  - {name: a%d, store: a%[1]d}\n", i)
		}
		return "realm: test\nclusters:\n  - name: main\n    durability: async\n    suspend_grace: 20ms\n    services: [{name: m1, server: s1}]\n    stores:\n" +
			defined.String() + "endpoints:\n" + endpoints.String()
	}
	n := start(t, definition("async"))
	for i := range stores {
		n.mustPublisher(fmt.Sprint("a", i)).stored(1, 1, bodies(make([]string, i+1)...))
	}
	n.suspend()
	if _, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(definition("memory")), NoWait: true}); err != nil {
		t.Fatal(err)
	}
	n.until("all stores have arrived", func() bool {
		n.WakeReconciler.Send()
		late, _ := n.Transfer.LateStore(n.ctx(), "main")
		return late == nil
	})
	n.resume()
	for i := range stores {
		r, err := n.admin.ListStores(n.ctx(), &perdurepb.ListStoresRequest{Store: fmt.Sprint("a", i)})
		if err != nil || r.Stores[0].Messages != uint64(i+1) {
			t.Errorf("store a%d is %v, %v", i, r, err)
		}
	}
	if log := n.log.String(); strings.Contains(log, "is not copied yet") {
		t.Error("the copies have disturbed each other")
	}
}

// Both parts are formed again long after a move. The old one cannot tell that the store has arrived, and
// begins with an empty one. The new part must not take that for its data.
func TestBothPartsAreFormedAgainAfterAMove(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testBothPartsAreFormedAgainAfterAMove)
}

func testBothPartsAreFormedAgainAfterAMove(t *testing.T) {
	n := start(t, classRealm)
	n.suspend()
	if _, err := n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(replace(t, classRealm, "prices, durability: memory", "prices, durability: sync"))}); err != nil {
		t.Fatal(err)
	}
	n.resume()
	n.mustPublisher("prices").stored(1, 1, bodies("a"))
	_, saved, manifest := n.save(&perdurepb.SaveClusterRequest{Stores: []string{"prices"}, Online: true, ToServer: true})
	file, hidden := filepath.Join(stateDir(n.config), saved.File), filepath.Join(t.TempDir(), "hidden")
	if err := os.Rename(file, hidden); err != nil { // so the new part cannot load it yet
		t.Fatal(err)
	}
	formAgain := func(name, hash string) *hosted.Member {
		c := n.Realm.View().Cluster(name)
		if r, err := n.Realm.Submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: hash, Replicas: c.Replicas()}.Encode(), true); err != nil || r.Code != catalog.OK {
			t.Fatal(r, err)
		}
		var all []*hosted.Member
		n.until(name+" has its stores again", func() bool {
			all = n.Services.Of(c.ID)
			return len(all) == 1 && all[0].Epoch == 1 && all[0].Revision.Load() > 0
		})
		return all[0]
	}
	h := formAgain("main/sync", manifest.StateHash)
	formAgain("main/memory", "")
	v := n.Realm.View()
	c, st := v.StoreNamed("prices")
	n.Transfer.TakeStores(n.ctx(), h, v, c)
	n.until("no copy is under way", func() bool { return n.Transfer.CopyingStores.Begin(st.ID) })
	n.Transfer.CopyingStores.End(st.ID)
	if err := os.Rename(hidden, file); err != nil {
		t.Fatal(err)
	}
	n.until("the epoch has begun", func() bool { return n.Realm.View().Cluster("main/sync").StateHash == "" })
	if r, err := n.admin.ListStores(n.ctx(), &perdurepb.ListStoresRequest{Store: "prices"}); err != nil || r.Stores[0].Messages != 1 {
		t.Errorf("the store is %v, %v", r, err)
	}
}
