package leaders

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// If the realm's leader has no room on its disk, it hands over to a core server with
// room. It does so only if a majority has room, because otherwise the new leader could
// do no more.
func TestHeirsOfRealm(t *testing.T) {
	core := []realmnode.CoreServer{{ID: 1, Seat: 1, Name: "s1"}, {ID: 2, Seat: 2, Name: "s2"}, {ID: 3, Seat: 3, Name: "s3"}}
	for _, tt := range []struct{ short, want []uint64 }{
		{[]uint64{1}, []uint64{2, 3}},
		{[]uint64{1, 3}, nil},
		{[]uint64{1, 2, 3}, nil},
	} {
		heirs := successorsOf(core, func(id uint64) bool { return slices.Contains(tt.short, id) })
		if got := slices.Sorted(maps.Keys(heirs)); !slices.Equal(got, tt.want) {
			t.Errorf("without room on %v: %v, want %v", tt.short, got, tt.want)
		}
	}
}

func TestFullDiskBecomesAnEvent(t *testing.T) {
	mv := &Mover{Options: Options{Process: &process.Process{Events: new(eventlog.Ring)}}}
	for _, full := range [][2]bool{{false, false}, {false, true}, {true, true}, {true, false}} {
		mv.noteRoom(full[0], full[1])
	}
	var kinds []string
	for _, e := range mv.Process.Events.Read(0, time.Time{}).Events {
		kinds = append(kinds, e.Kind.Name)
	}
	if want := []string{"disk-full", "disk-ok"}; !slices.Equal(kinds, want) {
		t.Errorf("events %v, want %v", kinds, want)
	}
}
