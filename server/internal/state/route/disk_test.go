package route

import (
	"testing"
	"time"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
)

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

// While the durability changes, the old log needs room, too.
func TestFullDiskWhileDurabilityChanges(t *testing.T) {
	c := &catalog.ClusterView{ID: 1, Name: "main", Durability: realm.Memory, Resizing: 2}
	for i, name := range []string{"s1", "s2", "s3"} {
		c.Services = append(c.Services, catalog.ServiceView{ServerName: name, ServerID: uint64(i + 1), Durability: realm.Memory})
		c.Leaving = append(c.Leaving, catalog.ServiceView{ServerName: name, ServerID: uint64(i + 1), Durability: realm.Sync})
	}
	s := newFinder(t)
	for _, server := range []uint64{2, 3} {
		s.Peers.Shortages.Note(peers.Shortage{Server: server, Short: []realm.Durability{realm.Sync}}, time.Now())
	}
	if why, refuses := s.Room(c, "s1"); !refuses {
		t.Errorf("two of three disks are full, and the leader accepts messages: %q", why)
	}
}

// A leader reacts to full disks as the servers report them, and forgets reports that
// are not repeated.
func TestFullDisks(t *testing.T) {
	c := &catalog.ClusterView{ID: 1, Name: "main", Durability: realm.Async}
	for i, name := range []string{"s1", "s2", "s3"} {
		c.Services = append(c.Services, catalog.ServiceView{Name: "main-" + name, ServerName: name, ServerID: uint64(i + 1), Durability: realm.Async})
	}
	for name, tt := range map[string]struct {
		told    []peers.Shortage
		leader  string
		warns   bool
		refuses bool
	}{
		"all have room":          {nil, "s1", false, false},
		"one of three":           {[]peers.Shortage{{Server: 2, Short: []realm.Durability{realm.Async}}}, "s1", true, false},
		"two of three":           {[]peers.Shortage{{Server: 2, Short: []realm.Durability{realm.Async}}, {Server: 3, Short: []realm.Durability{realm.Sync, realm.Async}}}, "s1", true, true},
		"the leader":             {[]peers.Shortage{{Server: 2, Short: []realm.Durability{realm.Async}}}, "s2", true, true},
		"other engines":          {[]peers.Shortage{{Server: 2, Short: []realm.Durability{realm.Sync}}, {Server: 3, Short: []realm.Durability{realm.Sync}}}, "s1", false, false},
		"there is room again":    {[]peers.Shortage{{Server: 2, Short: []realm.Durability{realm.Async}}, {Server: 2, Short: nil}}, "s2", false, false},
		"a server of no cluster": {[]peers.Shortage{{Server: 9, Short: []realm.Durability{realm.Async}}}, "s1", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFinder(t)

			for _, m := range tt.told {
				if _, err := peers.Call[peers.Shortage, peers.None](peers.CallShortage).Ask(t.Context(), s.Peers, 0, m); err != nil {
					t.Fatal(err)
				}
			}
			why, refuses := s.Room(c, tt.leader)
			if (why != "") != tt.warns || refuses != tt.refuses {
				t.Errorf("refuses %v: %q", refuses, why)
			}
			s.Peers.Shortages.Expire(time.Now().Add(peers.ToldFor + time.Second))
			if why, _ := s.Room(c, tt.leader); why != "" || s.Peers.Shortages.Any.Load() {
				t.Errorf("nobody has said anything for %v, and yet: %s", peers.ToldFor, why)
			}
		})
	}
}

// newFinder returns the finder of a server s1 whose disks have room.
func newFinder(t *testing.T) *Finder {
	pr := &process.Process{Name: "s1"}
	return New(Options{Process: pr, Engines: &datadir.Engines{}, Peers: peers.New(pr, t.TempDir())})
}
