//go:build integration

package integration

import (
	"fmt"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// Durables are listed a page at a time, and a subscriber that resumes does not create a deleted one
// again.
func TestManageDurables(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testManageDurables)
}

func testManageDurables(t *testing.T) {
	n := start(t, testRealm)
	const many = 5
	for i := range many {
		if _, err := n.admin.EnsureDurable(n.ctx(), &perdurepb.SubscribeOpen{Endpoint: "flights", Durable: fmt.Sprintf("dyn-%d", i), Kind: perdurepb.Kind_KIND_SHARED}); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	m := &perdurepb.ListDurablesRequest{Store: "flights", Prefix: "dyn-", Limit: 2}
	for pages := 1; ; pages++ {
		r, err := n.admin.ListDurables(n.ctx(), m)
		if err != nil || r.Total != many || len(r.Durables) > 2 {
			t.Fatalf("page %d: %v, %v", pages, r, err)
		}
		for _, d := range r.Durables {
			got = append(got, d.Name)
		}
		if m.After = r.Next; m.After == "" {
			break
		}
	}
	if fmt.Sprint(got) != "[dyn-0 dyn-1 dyn-2 dyn-3 dyn-4]" {
		t.Errorf("durables %v", got)
	}

	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "dyn-0"})
	if _, err := n.admin.DeleteDurable(n.ctx(), &perdurepb.DeleteDurableRequest{Store: "flights", Durable: "dyn-0"}); err != nil {
		t.Fatal(err)
	}
	wantReason(t, s.end(), perdurepb.Reason_REASON_DURABLE_DELETED)
	again := &perdurepb.SubscribeOpen{Endpoint: "flights", Kind: perdurepb.Kind_KIND_SHARED, Durable: "dyn-0", ResumesDurable: s.opened.DurableId, ResumesLineage: s.opened.Lineage}
	_, err := n.subscriber(again)
	wantReason(t, err, perdurepb.Reason_REASON_DURABLE_DELETED)
	again.MustExist = true
	_, err = n.subscriber(again)
	wantReason(t, err, perdurepb.Reason_REASON_NO_SUCH_DURABLE)
	// In another lineage, the cluster has lost the durable, and nobody has deleted it.
	again.MustExist, again.ResumesLineage = false, 1
	if s := n.mustSubscriber(again); !s.opened.Created {
		t.Error("a durable that the cluster lost was not created again")
	}
	// The new durable of that name does not hide the deletion from a subscriber that was away.
	again.ResumesLineage = s.opened.Lineage
	_, err = n.subscriber(again)
	wantReason(t, err, perdurepb.Reason_REASON_DURABLE_DELETED)

	for _, m := range []*perdurepb.PurgeRequest{{Store: "flight"}, {Store: "flights", Cluster: "other"}} {
		_, err = n.admin.Purge(n.ctx(), m)
		wantReason(t, err, perdurepb.Reason_REASON_NO_SUCH_STORE)
	}
}

// An operator ends the streams of a client, and keeps it out until it is let in again.
func TestDisconnected(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDisconnected)
}

func testDisconnected(t *testing.T) {
	n := start(t, testRealm)
	open := &perdurepb.SubscribeOpen{Endpoint: "flights", Kind: perdurepb.Kind_KIND_SHARED, Durable: "dyn", Name: "worker", Process: 0xab}
	for _, client := range []string{"worker", "00000000000000ab"} {
		s := n.mustSubscriber(open)
		r, err := n.admin.DisconnectClient(n.ctx(), &perdurepb.DisconnectClientRequest{Client: client, RefuseMs: 3_600_000})
		if err != nil || r.Streams != 1 {
			t.Fatalf("%v, %v", r, err)
		}
		wantReason(t, s.end(), perdurepb.Reason_REASON_DISCONNECTED)
		_, err = n.subscriber(open)
		wantReason(t, err, perdurepb.Reason_REASON_DISCONNECTED)
		n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Kind: perdurepb.Kind_KIND_SHARED, Durable: "dyn", Name: "other", Process: 1})
		if _, err := n.admin.DisconnectClient(n.ctx(), &perdurepb.DisconnectClientRequest{Client: client}); err != nil {
			t.Fatal(err)
		}
	}
	n.mustSubscriber(open)
	_, err := n.admin.DisconnectClient(n.ctx(), &perdurepb.DisconnectClientRequest{Client: "worker", RefuseMs: 1 << 60})
	wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
}
