package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/control/upkeep"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
)

// viewOf returns the view of a realm in which s1 hosts all clusters. Each cluster has
// one service. Those of the first few clusters are claimed.
func viewOf(t *testing.T, clusters, claimed int) *catalog.View {
	t.Helper()
	var b strings.Builder
	b.WriteString("realm: test\nclusters:\n")
	for i := range clusters {
		fmt.Fprintf(&b, "  - name: c%d\n    durability: memory\n    services:\n      - {name: c%d-1, server: s1}\n", i, i)
		fmt.Fprintf(&b, "    stores:\n      - {name: store%d}\n", i)
	}
	apply, err := catalog.Apply{Document: []byte(b.String()), File: "test.yaml"}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	m := catalog.New()
	run := func(index uint64, command []byte) {
		results, err := m.Apply(index, 1, int64(index), [][]byte{command}, nil)
		if err != nil || results[0].Code != catalog.OK {
			t.Fatalf("command %d: %v, %v", index, results, err)
		}
	}
	run(1, catalog.Found{RealmID: [16]byte{1}, Core: []catalog.CoreServer{{Name: "s1", Peer: "127.0.0.1:1"}}}.Encode())
	run(2, catalog.Register{Server: catalog.Server{Name: "s1", Client: "127.0.0.1:2", Peer: "127.0.0.1:1", Ops: "127.0.0.1:3"}}.Encode())
	run(3, apply)
	for i, c := range m.View().Clusters[:claimed] {
		run(uint64(4+i), catalog.Claim{Cluster: c.ID, Replica: c.Services[0].ReplicaID, Server: 1, Tag: 1}.Encode())
	}
	return m.View()
}

// unled returns the reconciler of a server s1 whose realm has no leader. It has no files, and no transport.
func unled(pr *process.Process, ps *peers.Peers, data string) *Reconciler {
	id := &datadir.Identity{Install: 1, Server: 1}
	node := realmnode.New(realmnode.Options{Process: pr, Identity: id, Peers: ps, Data: data, Listed: []realmnode.CoreServer{{Name: "s1", ID: 1}}})
	table := hosted.New(hosted.Options{Peers: ps, Realm: node})
	return New(Options{Process: pr, Identity: id, Peers: ps, Realm: node, Services: table, Seats: must(datadir.OpenSeats(data)), Repair: &repair.Repairer{}})
}

func newUnled(t *testing.T) *Reconciler {
	data := t.TempDir()
	pr := must(process.New(t.Context(), "s1", slog.New(slog.DiscardHandler), ""))
	return unled(pr, peers.New(pr, data), data)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A server returns while the realm has no leader. It starts its existing services at
// once. It does not wait for claims first.
func TestWhatIsHereStartsBeforeClaims(t *testing.T) {
	t.Parallel()
	v, data := viewOf(t, 2, 1), t.TempDir()
	if err := os.WriteFile(filepath.Join(data, realmnode.ViewFile), v.Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	pr := must(process.New(t.Context(), "s1", slog.New(slog.DiscardHandler), ""))
	r := unled(pr, peers.New(pr, data), data)
	r.Attend = func(*service.Hooks, *raftlog.Log) {}
	r.claimTimeout, r.Engines = time.Hour, must(datadir.OpenEngines(data, false, 1, pr.Logger))
	r.Finder = route.New(route.Options{Process: pr, Peers: r.Peers, Realm: r.Realm})
	r.Upkeep = upkeep.New(upkeep.Options{Process: pr, Realm: r.Realm})
	if err := r.Peers.Open(nil, func() {}, func(o peer.Options) peer.Options {
		o.Listener = must(net.Listen("tcp", "127.0.0.1:0"))
		return r.Realm.Admitting(o)
	}); err != nil {
		t.Fatal(err)
	}
	r.Peers.Transport.Serve()
	here, absent := &v.Clusters[0], &v.Clusters[1]
	replica := here.Services[0].ReplicaID
	if err := r.Engines.Create(realm.Memory, datadir.NewCopy{ID: datadir.CopyID(here.ID, replica), Replica: replica, Voters: []uint64{replica}}); err != nil {
		t.Fatal(err)
	}
	started := errors.New("the test saw what it waited for")
	ctx, cancel := context.WithCancelCause(t.Context())
	pr.Go(func() { r.startServices(ctx, v) })
	for end := time.Now().Add(3 * time.Minute); time.Now().Before(end); process.Pause(ctx, 5*time.Millisecond) {
		if h := r.Services.Find(here.ID, replica); h != nil && h.Running() {
			break
		}
	}
	running := r.Services.Find(here.ID, replica).Group
	cancel(started)
	pr.BeginStop(true)
	pr.Join()
	if running == nil {
		t.Fatal("the service whose copy is here does not run")
	}
	if h := r.Services.Find(absent.ID, absent.Services[0].ReplicaID); h == nil || h.Running() || !strings.Contains(h.Waiting, started.Error()) {
		t.Errorf("the service without a claim: %+v", h)
	}
	if err := errors.Join(running.Close(), r.Peers.Close(), r.Engines.Close()); err != nil {
		t.Error(err)
	}
}

// All claims of a pass have one deadline, however many calls they need.
func TestClaimsOfAPassHaveOneDeadline(t *testing.T) {
	v := viewOf(t, 1, 0)
	synctest.Test(t, func(t *testing.T) {
		c := &v.Clusters[0]
		missing := slices.Repeat([]*hosted.Member{{Cluster: c.ID, Seat: c.Services[0].ReplicaID}}, 3*realmnode.CommandsAtOnce)
		began := time.Now()
		newUnled(t).claim(t.Context(), v, missing)
		if took := time.Since(began); took != claimTimeout {
			t.Errorf("claims gave up after %v of the bubble's time, want %v", took, claimTimeout)
		}
		if w := missing[len(missing)-1].Waiting; !strings.Contains(w, "the realm group has no leader") {
			t.Errorf("waiting for %q", w)
		}
	})
}

// A pass leaves a service alone while it gets a new replica: its seat is taken before its copy is made.
func TestPassDuringAReadmission(t *testing.T) {
	t.Parallel()
	r, v := newUnled(t), viewOf(t, 1, 1)
	c := &v.Clusters[0]
	c.Services[0].Late = true
	seat := c.Services[0].ReplicaID
	lost := r.replace(nil, c, &c.Services[0])
	lost.Err = repair.ErrLate
	r.Services.Set([]*hosted.Member{lost})
	if !r.Repair.Readmitting.Begin([2]uint64{c.ID, seat}) {
		t.Fatal("the seat is busy")
	}
	if err := r.Seats.Take(c.ID, seat, catalog.MaxReplica+1); err != nil {
		t.Fatal(err)
	}
	if _, fresh := r.wanted(v); len(fresh) > 0 {
		t.Errorf("the pass looks for the copy of replica %d, which is being made", fresh[0].Replica)
	}
	r.Repair.Readmitting.End([2]uint64{c.ID, seat})
	if _, fresh := r.wanted(v); len(fresh) != 1 || fresh[0].Replica != catalog.MaxReplica+1 {
		t.Errorf("the pass after the request starts %v", fresh)
	}
}
