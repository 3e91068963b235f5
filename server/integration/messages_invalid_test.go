//go:build integration

package integration

import (
	"regexp"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/store"
)

func TestInvalidCommandsAreCounted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testInvalidCommandsAreCounted)
}

func testInvalidCommandsAreCounted(t *testing.T) {
	n := start(t, "realm: shop\nclusters: [{name: main, stores: [{name: orders}]}]")
	counts := func(cluster, want string) {
		t.Helper()
		line := regexp.MustCompile(`\nperdure_cluster_invalid_commands_total\S*cluster="` + cluster + `"\S* ` + want + `\n`)
		n.until(cluster+" counts "+want, func() bool {
			_, metrics := n.get("/metrics")
			return line.MatchString(metrics)
		})
	}
	counts("main", "0")
	counts("_realm", "0")
	n.until("a leader", func() bool { return n.Services.All()[0].Leads() })
	cutOff := store.AppendWatermark(nil, 1, 1)[:5]
	if r, err := submit.One[store.Result](n.ctx(), n.Services.All()[0].Group, cutOff); err != nil || r.Code != store.Invalid {
		t.Fatalf("the cluster answers %v: %v", r.Code, err)
	}
	if r, err := submit.One[catalog.Result](n.ctx(), n.Realm.Group(), []byte{0xff}); err != nil || r.Code != catalog.Undecodable {
		t.Fatalf("the realm answers %v: %v", r.Code, err)
	}
	counts("main", "1")
	counts("_realm", "1")
}
