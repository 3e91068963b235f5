package realmnode

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testwait"

	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
)

// openNodes starts the nodes of some core servers, and waits until all know the leader of their realm.
func openNodes(t *testing.T, count int) (nodes []*Node) {
	t.Helper()
	var core []CoreServer
	var sockets []net.Listener
	for i := range uint64(count) {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		core, sockets = append(core, CoreServer{ID: i + 1, Seat: i + 1, Name: fmt.Sprint("s", i+1), Addr: l.Addr().String()}), append(sockets, l)
	}
	for i, c := range core {
		nodes = append(nodes, openNode(t, c.Name, core, sockets[i]))
	}
	until(t, "all know a leader", func() bool {
		return !slices.ContainsFunc(nodes, func(n *Node) bool { return n.Unready() != "" })
	})
	return nodes
}

func openNode(t *testing.T, name string, core []CoreServer, l net.Listener) *Node {
	t.Helper()
	data := t.TempDir()
	pr := must(process.New(t.Context(), name, slog.New(slog.DiscardHandler), ""))
	engines, ps := must(datadir.OpenEngines(data, false, 1, pr.Logger)), peers.New(pr, data)
	n := New(Options{
		Process: pr, Engines: engines, Seats: must(datadir.OpenSeats(data)), Identity: must(datadir.OpenIdentity(data, name)), TLS: &listeners.TLS{},
		Peers: ps, Data: data, Listed: core, Self: catalog.Server{Name: name, Client: "127.0.0.1:1", Peer: l.Addr().String()},
	})
	if err := ps.Open(nil, func() {}, func(o peer.Options) peer.Options {
		o.Listener = l
		return n.Admitting(o)
	}); err != nil {
		t.Fatal(err)
	}
	ps.Transport.Serve()
	t.Cleanup(func() {
		pr.BeginStop(true)
		pr.Join()
		n.stop()
		if err := errors.Join(ps.Close(), engines.Close()); err != nil {
			t.Error(err)
		}
		pr.JoinSpawned()
	})
	n.Start()
	return n
}

// until polls for a condition that causes no event.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testwait.Poll{Limit: 3 * time.Minute, Every: 5 * time.Millisecond}.Until(t, what, ok)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Before a core server reads the state for the next epoch, the replicas of all core servers that
// answer end for good. Otherwise an old majority could still commit something.
func TestForceEndsAllReplicas(t *testing.T) {
	t.Parallel()
	nodes, tries := openNodes(t, 3), 0
	members := map[string]member{"s1": {}, "s2": {}, "s3": {}}
	until(t, "all replicas end", func() bool { // only the server with the newest record succeeds
		source := nodes[tries%len(nodes)]
		tries++
		source.epochs.Lock()
		defer source.epochs.Unlock()
		err := source.endReplicas(t.Context(), members)
		if err != nil && !strings.Contains(err.Error(), "newer record") {
			t.Fatal(err)
		}
		return err == nil
	})
	for _, n := range nodes {
		log, err := n.Engines.Log(datadir.RealmMode, n.copyNumber(n.replica()))
		if err != nil || log.MayHaveForgotten() == nil || n.Group() != nil {
			t.Errorf("the replica of %s has not ended: %v", n.Process.Name, err)
		}
	}
}

func TestNumberOfAnEarlierRealmEpoch(t *testing.T) {
	t.Parallel()
	n := openNodes(t, 1)[0]
	const number = catalog.MaxReplica + 1
	if err := n.Engines.Create(datadir.RealmMode, datadir.NewCopy{ID: n.copyNumber(number), Replica: number, Voters: []uint64{1}}); err != nil {
		t.Fatal(err)
	}
	if err := n.replace(Readmitted{Replica: 1<<48 | number}); !errors.Is(err, datadir.ErrNumberUsed) {
		t.Errorf("a replica of epoch 1 gets the copy of one of epoch 0: %v", err)
	}
}

func TestCommandsThatNoServerGets(t *testing.T) {
	t.Parallel()
	n := openNodes(t, 1)[0]
	if _, err := n.remote(t.Context(), "127.0.0.1:1", [][]byte{nil}); !nothingHappened(err) {
		t.Errorf("%v, want an error that says that nothing happened", err)
	}
}
