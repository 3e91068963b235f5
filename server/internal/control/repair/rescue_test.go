package repair

import (
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// A server deletes the copies of earlier epochs, and none that its view of the realm is too
// old to know.
func TestOutdatedCopies(t *testing.T) {
	t.Parallel()
	const id = 20
	s := openRepairer(t)
	for seat, replica := range map[uint64]uint64{2: 16384, 5: 1<<48 | 16384, 9: 2<<48 | 16385} {
		if err := s.Seats.Take(id, seat, replica); err != nil {
			t.Fatal(err)
		}
	}
	for _, number := range []uint64{2, 4, 5, 8, 16384, 16385, 16386} {
		if err := s.Engines.Create(realm.Sync, datadir.NewCopy{ID: datadir.CopyID(id, number), Replica: number, Voters: []uint64{1}}); err != nil {
			t.Fatal(err)
		}
	}
	c := &catalog.ClusterView{ID: id, Epoch: 1, Services: []catalog.ServiceView{{ReplicaID: 4}, {ReplicaID: 5}, {ReplicaID: 6}}}
	want := []uint64{datadir.CopyID(id, 2), datadir.CopyID(id, 5), datadir.CopyID(id, 16386)}
	if got := s.outdated(realm.Sync, c); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("%d are outdated, want %d", got, want)
	}
}

func TestNumberOfAnEarlierEpoch(t *testing.T) {
	t.Parallel()
	rp := openRepairer(t)
	c := &catalog.ClusterView{ID: catalog.FirstCluster}
	h := hosted.NewService(c, &catalog.ServiceView{ReplicaID: 1, Durability: realm.Sync}, 1)
	const number = catalog.MaxReplica + 1
	earlier := datadir.NewCopy{ID: datadir.CopyID(c.ID, number), Replica: number, Voters: []uint64{1}}
	if err := rp.Engines.Create(h.Durability, earlier); err != nil {
		t.Fatal(err)
	}
	err := rp.newReplica(h, c, realmnode.Readmitted{Replica: 1<<48 | number, Founders: []uint64{1}})
	if !errors.Is(err, datadir.ErrNumberUsed) {
		t.Errorf("a replica of epoch 1 gets the copy of one of epoch 0: %v", err)
	}
	log, err := rp.Engines.Log(h.Durability, earlier.ID)
	if err != nil || log.Copy().ReplicaID != number || rp.Seats.Replica(c.ID, h.Seat) != h.Seat {
		t.Errorf("the earlier copy, of replica %d, has changed: %v", number, err)
	}
}

// openRepairer returns a Repairer that has only a data directory.
func openRepairer(t *testing.T) *Repairer {
	t.Helper()
	data := t.TempDir()
	engines := must(datadir.OpenEngines(data, false, 1, slog.New(slog.DiscardHandler)))
	t.Cleanup(func() {
		if err := engines.Close(); err != nil {
			t.Error(err)
		}
	})
	return &Repairer{Options: Options{Engines: engines, Seats: must(datadir.OpenSeats(data))}}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
