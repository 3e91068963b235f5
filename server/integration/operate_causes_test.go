//go:build integration

package integration

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// These tests read the protocol. The Go client would derive a missing cause from the text, as it does for earlier servers.

const limitedRealm = `
realm: test
clusters:
  - name: main
    stores:
      - {name: small, endpoint: true, message_limit: 1, durables: [{name: work, type: shared}]}
      - {name: strict, dynamic_durable_limit: 1, durables: [{name: work, type: shared, message_limit: 1, discard: refuse}]}
endpoints:
  - {name: strict, store: strict, template: ftl.shared.template}
  - {name: confined, store: strict, durables: [work]}
`

func TestRefusalsHaveCauses(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, limitedRealm)
		want := func(e *perdurepb.Error, cause, durable string) {
			t.Helper()
			if e.GetCause() != cause || e.GetDurable() != durable {
				t.Errorf("the refusal is {%v}, want the cause %q and the durable %q", e, cause, durable)
			}
		}
		batch := bodies("a", "b", "c")
		transact := func(endpoint string, reserve bool) *perdurepb.Error {
			head := &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo(endpoint)}, UseReserve: reserve}
			return n.mustPublisher(endpoint).transact(1, 1, transactionOf(t, head, batch)).Error
		}
		want(n.mustPublisher("small").publish(1, 1, batch).Error, "store-limit", "")
		want(n.mustPublisher("strict").publish(1, 1, batch).Error, "durable-limit", "work")
		want(transact("small", false), "store-limit", "")
		want(transact("small", true), "reserve", "")
		want(transact("strict", true), "durable-limit", "work")

		n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "strict", Durable: "first", Kind: perdurepb.Kind_KIND_SHARED, Process: 1})
		_, err := n.subscriber(&perdurepb.SubscribeOpen{Endpoint: "strict", Durable: "second", Kind: perdurepb.Kind_KIND_SHARED, Process: 1})
		want(reasonOf(t, err), "durable-count", "")
		_, err = n.browse(&perdurepb.BrowseRequest{Endpoint: "confined"})
		want(reasonOf(t, err), "confined-endpoint", "")
	})
}

func TestFullDisksAreACauseAndAFinding(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		c := openShortCluster(t)
		for _, f := range c.followers {
			c.Peers.Shortages.Note(peers.Shortage{Server: f.Process.ServerID(), Short: []realm.Durability{realm.Memory}}, time.Now().Add(time.Hour))
		}
		if e := c.mustPublisher("results").publish(1, 1, bodies("x")).Error; e.GetCause() != "disk" {
			t.Errorf("the refusal is {%v}", e)
		}
		status := must(c.admin.Status(c.ctx(), &perdurepb.StatusRequest{})).Clusters[0]
		found := status.Findings
		if len(found) != 1 || found[0].Kind != "disk-full" || !found[0].Problem || found[0].Text != status.Problems[0] {
			t.Errorf("the findings are %v, and the problems %q", found, status.Problems)
		}
	})
}
