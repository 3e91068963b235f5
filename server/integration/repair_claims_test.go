//go:build integration

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
)

// Many new clusters are claimed together. The number of writes to the realm, and of
// passes on every server, does not grow with their number.
func TestManyClustersAreClaimedTogether(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testManyClustersAreClaimedTogether)
}

func testManyClustersAreClaimedTogether(t *testing.T) {
	nodes := three(t)
	const clusters = 60
	var b strings.Builder
	b.WriteString("realm: test\nclusters:\n")
	for i := range clusters {
		fmt.Fprintf(&b, "  - name: c%d\n    durability: memory\n    services:\n", i)
		for s := range 3 {
			fmt.Fprintf(&b, "      - {name: c%d-%d, server: s%d}\n", i, s, s+1)
		}
		fmt.Fprintf(&b, "    stores:\n      - {name: store%d}\n", i)
	}
	b.WriteString("endpoints:\n  - {name: first, store: store0}\n")
	nodes[0].until("the realm is founded", func() bool { return nodes[0].Realm.Forming() == nil })
	before, err := nodes[0].Realm.Group().Status(nodes[0].ctx())
	if err != nil {
		t.Fatal(err)
	}
	nodes[0].apply(b.String()) // returns when every cluster has it
	after, err := nodes[0].Realm.Group().Status(nodes[0].ctx())
	if err != nil {
		t.Fatal(err)
	}
	// One for the definition, a few for the claims of each server, and elections.
	if n := after.Applied - before.Applied; n > clusters/2 {
		t.Errorf("%d entries in the realm's log for %d clusters", n, clusters)
	}
	for _, n := range nodes {
		if got := len(n.Services.All()); got != clusters {
			t.Errorf("%s has %d services", n.config.Name, got)
		}
	}
}

// If the process ended before it listed the copies of an engine, they are listed before
// they are used. A copy that is listed and does not exist is not created again.
func TestCopiesAreNoted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCopiesAreNoted)
}

func testCopiesAreNoted(t *testing.T) {
	n := start(t, testRealm)
	e := n.Engines
	if err := e.Create(realm.Async, datadir.NewCopy{ID: datadir.CopyID(catalog.FirstCluster+1, 1), Replica: 1, Voters: []uint64{1}}, datadir.NewCopy{ID: datadir.CopyID(catalog.FirstCluster+2, 1), Replica: 1, Voters: []uint64{1}}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(n.config.Data, "copies.json")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []uint64{catalog.FirstCluster, catalog.FirstCluster + 1, catalog.FirstCluster + 2} {
		if !strings.Contains(string(data), fmt.Sprint(datadir.CopyID(c, 1))) {
			t.Errorf("copy of cluster %d is not noted: %s", c, data)
		}
	}
	if there, err := e.Exists(realm.Memory, datadir.CopyID(catalog.FirstCluster, 1)); err == nil || there {
		t.Errorf("a noted copy in another engine: there %v, %v", there, err)
	}
}

// A server lists copies that it finds and that are not listed yet.
func TestCopiesAreNotedAgain(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCopiesAreNotedAgain)
}

func testCopiesAreNotedAgain(t *testing.T) {
	config := single(t)
	n := open(t, config)
	n.apply(testRealm)
	n.stop()
	path := filepath.Join(config.Data, "copies.json")
	if err := os.WriteFile(path, fmt.Appendf(nil, "[%d]", datadir.CopyID(catalog.RealmGroup, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	n = open(t, config)
	n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 })
	data, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(data), fmt.Sprint(datadir.CopyID(catalog.FirstCluster, 1))) {
		t.Errorf("noted: %s, %v", data, err)
	}
}
