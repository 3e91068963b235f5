package server

import (
	"errors"
	"strings"
	"testing"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// A group assigns the same numbers to its replicas in each epoch. A new replica must not
// begin with what a replica of an earlier epoch had.
func TestNumberOfAnEarlierEpoch(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	h := n.all()[0]
	c := n.realm.view().ClusterByID(h.cluster)
	const number = catalog.MaxReplica + 1
	earlier := newCopy{id: copyID(c.ID, number), replica: number, voters: []uint64{1}}
	if err := n.engines.create(h.durability, earlier); err != nil {
		t.Fatal(err)
	}
	err := n.newReplica(h, c, readmitted{Replica: 1<<48 | number, Founders: []uint64{1}})
	if !errors.Is(err, errNumberUsed) {
		t.Errorf("a replica of epoch 1 gets the copy of one of epoch 0: %v", err)
	}
	log, err := n.engines.log(h.durability, earlier.id)
	if err != nil || log.Copy().ReplicaID != number || n.seats.replica(c.ID, h.replica) != h.replica {
		t.Errorf("the earlier copy, of replica %d, has changed: %v", number, err)
	}
}

// A core server that missed an epoch of the realm group may get a number that it had before.
func TestNumberOfAnEarlierRealmEpoch(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	const number = catalog.MaxReplica + 1
	if err := n.engines.create(syncEngine, newCopy{id: n.realm.copy(number), replica: number, voters: []uint64{1}}); err != nil {
		t.Fatal(err)
	}
	if err := n.realm.replace(readmitted{Replica: 1<<48 | number}); !errors.Is(err, errNumberUsed) {
		t.Errorf("a replica of epoch 1 gets the copy of one of epoch 0: %v", err)
	}
}

// While the reconciler looks at its services, a lost one may get its new replica. It must
// not ask for another one, which would take the place of the first in the group.
func TestNoSecondNewReplica(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	lost := *n.all()[0]
	lost.group, lost.err = nil, cluster.ErrMayHaveForgotten
	if err := n.seats.take(lost.cluster, lost.replica, catalog.MaxReplica+1); err != nil {
		t.Fatal(err)
	}
	n.reconciler.readmitAll(t.Context(), n.realm.view(), []*hosted{&lost})
	if !n.readmitting.begin([2]uint64{lost.cluster, lost.replica}) {
		t.Error("the service asks for a second new replica")
	}
}

// A request for a new replica records the seat, makes the new copy and deletes the old one. A pass
// of the reconciler may come between any two steps. It must neither take the new replica for
// lost, nor make the old copy again.
func TestPassDuringAReadmission(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	v := viewOf(t, 2, 2)
	v.Clusters = v.Clusters[1:] // the first has the id of the cluster that runs
	c := &v.Clusters[0]
	c.Services[0].Late = true
	seat := c.Services[0].ReplicaID
	r := newReconciler(n.twin())
	lost := r.replace(nil, c, &c.Services[0])
	lost.err = errLate
	r.server.set([]*hosted{lost})
	if !r.server.readmitting.begin([2]uint64{c.ID, seat}) {
		t.Fatal("the seat is busy")
	}
	if err := n.seats.take(c.ID, seat, catalog.MaxReplica+1); err != nil {
		t.Fatal(err)
	}
	if _, fresh := r.wanted(v); len(fresh) > 0 {
		t.Errorf("the pass looks for the copy of replica %d, which is being made", fresh[0].id)
	}
	r.server.readmitting.end([2]uint64{c.ID, seat})
	if _, fresh := r.wanted(v); len(fresh) != 1 || fresh[0].id != catalog.MaxReplica+1 {
		t.Errorf("the pass after the request starts %v", fresh)
	}
}

// The leader may get a request for a new replica late, when the server has given it up and runs
// the replica of a later request. Then the group has replaced the replica that runs.
func TestLateRequestForAReplica(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	nodes[0].apply(readerRealm)
	reader := nodes[1]
	reader.until("it is ready", reader.Ready)
	before := reader.all()[0]
	unknown, err := nodes[0].all()[0].group.AdmitReader(reader.ctx(), before.replica, 1)
	if err != nil {
		t.Fatal(err)
	}
	reader.until("it has a replica of the group again", func() bool {
		h := reader.all()[0]
		return h.id > unknown && h.joined()
	})
}

// The server of a read replica may register after the cluster has begun.
func TestReaderOnALateServer(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.ListenPeer = freeAddresses(t, 1)[0]
	config.Core = "s1=" + config.ListenPeer
	first := open(t, config)
	first.define(strings.Replace(readerRealm, "      - {name: main-3, server: s3, voter: false}\n", "", 1))
	leader(t, []*node{first})
	config.Name, config.Data, config.ListenPeer = "s2", t.TempDir()+"/s2", "127.0.0.1:0"
	late := open(t, config)
	late.until("the read replica has its data", func() bool {
		all := late.all()
		return len(all) == 1 && all[0].joined()
	})
}
