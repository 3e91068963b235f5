package server

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// A leader reacts to full disks as the servers report them, and forgets reports that
// are not repeated.
func TestFullDisks(t *testing.T) {
	c := &catalog.ClusterView{ID: 1, Name: "main", Durability: realm.Async}
	for i, name := range []string{"s1", "s2", "s3"} {
		c.Services = append(c.Services, catalog.ServiceView{Name: "main-" + name, ServerName: name, ServerID: uint64(i + 1), Durability: realm.Async})
	}
	for name, tt := range map[string]struct {
		told    []shortage
		leader  string
		warns   bool
		refuses bool
	}{
		"all have room":          {nil, "s1", false, false},
		"one of three":           {[]shortage{{2, []realm.Durability{realm.Async}}}, "s1", true, false},
		"two of three":           {[]shortage{{2, []realm.Durability{realm.Async}}, {3, []realm.Durability{realm.Sync, realm.Async}}}, "s1", true, true},
		"the leader":             {[]shortage{{2, []realm.Durability{realm.Async}}}, "s2", true, true},
		"other engines":          {[]shortage{{2, []realm.Durability{realm.Sync}}, {3, []realm.Durability{realm.Sync}}}, "s1", false, false},
		"there is room again":    {[]shortage{{2, []realm.Durability{realm.Async}}, {2, nil}}, "s2", false, false},
		"a server of no cluster": {[]shortage{{9, []realm.Durability{realm.Async}}}, "s1", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := &Server{config: Config{Name: "s1"}, engines: &engines{}, handlers: map[uint8]handler{}}
			s.servePeers()
			for _, m := range tt.told {
				if _, err := shortageCall.ask(t.Context(), s, 0, m); err != nil {
					t.Fatal(err)
				}
			}
			why, refuses := s.full(c, tt.leader)
			if (why != "") != tt.warns || refuses != tt.refuses {
				t.Errorf("refuses %v: %q", refuses, why)
			}
			s.shortages.expire(time.Now().Add(toldFor + time.Second))
			if why, _ := s.full(c, tt.leader); why != "" || s.shortages.any.Load() {
				t.Errorf("nobody has said anything for %v, and yet: %s", toldFor, why)
			}
		})
	}
}

// While the durability changes, the old log needs room, too.
func TestFullDiskWhileDurabilityChanges(t *testing.T) {
	c := &catalog.ClusterView{ID: 1, Name: "main", Durability: realm.Memory, Resizing: 2}
	for i, name := range []string{"s1", "s2", "s3"} {
		c.Services = append(c.Services, catalog.ServiceView{ServerName: name, ServerID: uint64(i + 1), Durability: realm.Memory})
		c.Leaving = append(c.Leaving, catalog.ServiceView{ServerName: name, ServerID: uint64(i + 1), Durability: realm.Sync})
	}
	s := &Server{config: Config{Name: "s1"}, engines: &engines{}}
	for _, server := range []uint64{2, 3} {
		s.shortages.note(shortage{server, []realm.Durability{realm.Sync}}, time.Now())
	}
	if why, refuses := s.full(c, "s1"); !refuses {
		t.Errorf("two of three disks are full, and the leader accepts messages: %q", why)
	}
}

// A service whose disk is nearly full must keep its room for acknowledgements while the
// cluster has no majority without it.
func TestFullDiskWhileServersAreDown(t *testing.T) {
	c := &catalog.ClusterView{ID: 1, Name: "main", Durability: realm.Async}
	for i, name := range []string{"s1", "s2", "s3", "s4", "s5"} {
		c.Services = append(c.Services, catalog.ServiceView{Name: "main-" + name, ServerName: name, ServerID: uint64(i + 1)})
	}
	for name, tt := range map[string]struct {
		short   []string
		down    []uint64
		refuses bool
	}{
		"nobody is short":              {nil, []uint64{4, 5}, false},
		"a majority has room":          {[]string{"s2"}, []uint64{5}, false},
		"the short one is needed":      {[]string{"s2"}, []uint64{4, 5}, true},
		"one of two short ones":        {[]string{"s2", "s3"}, []uint64{5}, true},
		"the short one is down itself": {[]string{"s2"}, []uint64{2, 5}, false},
		"others are down":              {[]string{"s2"}, []uint64{5, 8, 9}, false},
	} {
		t.Run(name, func(t *testing.T) {
			down := map[uint64]bool{}
			for _, id := range tt.down {
				down[id] = true
			}
			if why, refuses := judgeRoom(c, "s1", tt.short, down); refuses != tt.refuses {
				t.Errorf("refuses %v: %q", refuses, why)
			}
		})
	}
}

// If the realm's leader has no room on its disk, it hands over to a core server with
// room. It does so only if a majority has room, because otherwise the new leader could
// do no more.
func TestHeirsOfRealm(t *testing.T) {
	core := []CoreServer{{ID: 1, Seat: 1, Name: "s1"}, {ID: 2, Seat: 2, Name: "s2"}, {ID: 3, Seat: 3, Name: "s3"}}
	for _, tt := range []struct{ short, want []uint64 }{
		{[]uint64{1}, []uint64{2, 3}},
		{[]uint64{1, 3}, nil},
		{[]uint64{1, 2, 3}, nil},
	} {
		heirs := heirsOf(core, func(id uint64) bool { return slices.Contains(tt.short, id) })
		if got := slices.Sorted(maps.Keys(heirs)); !slices.Equal(got, tt.want) {
			t.Errorf("without room on %v: %v, want %v", tt.short, got, tt.want)
		}
	}
}
