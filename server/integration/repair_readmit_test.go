//go:build integration

package integration

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
)

// While the reconciler looks at its services, a lost one may get its new replica. It must
// not ask for another one, which would take the place of the first in the group.
func TestNoSecondNewReplica(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNoSecondNewReplica)
}

func testNoSecondNewReplica(t *testing.T) {
	n := start(t, testRealm)
	lost := *n.Services.All()[0]
	lost.Group, lost.Err = nil, cluster.ErrMayHaveForgotten
	if err := n.Seats.Take(lost.Cluster, lost.Seat, catalog.MaxReplica+1); err != nil {
		t.Fatal(err)
	}
	if !n.firstPass(&lost).Readmitting.Begin([2]uint64{lost.Cluster, lost.Seat}) {
		t.Error("the service asks for a second new replica")
	}
}

// The leader may get a request for a new replica late, when the server has given it up and runs
// the replica of a later request. Then the group has replaced the replica that runs.
func TestLateRequestForAReplica(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLateRequestForAReplica)
}

func testLateRequestForAReplica(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(readerRealm)
	reader := nodes[1]
	reader.until("it is ready", reader.Ready)
	before := reader.Services.All()[0]
	unknown, err := nodes[0].Services.All()[0].Group.AdmitReader(reader.ctx(), before.Seat, 1)
	if err != nil {
		t.Fatal(err)
	}
	reader.until("it has a replica of the group again", func() bool {
		h := reader.Services.All()[0]
		return h.Replica > unknown && h.Joined()
	})
}

// The server of a read replica may register after the cluster has begun.
func TestReaderOnALateServer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReaderOnALateServer)
}

func testReaderOnALateServer(t *testing.T) {
	config := single(t)
	config.ListenPeer = freeAddresses(t, 1)[0]
	config.Core = "s1=" + config.ListenPeer
	first := open(t, config)
	first.define(strings.Replace(readerRealm, "      - {name: main-3, server: s3, voter: false}\n", "", 1))
	leader(t, []*node{first})
	config.Name, config.Data, config.ListenPeer = "s2", t.TempDir()+"/s2", "127.0.0.1:0"
	late := open(t, config)
	late.until("the read replica has its data", func() bool {
		all := late.Services.All()
		return len(all) == 1 && all[0].Joined()
	})
}
