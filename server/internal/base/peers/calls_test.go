package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
)

// Servers of earlier releases read these bytes.
func TestCallsKeepTheirEncoding(t *testing.T) {
	for _, tc := range []struct {
		value any
		want  string
	}{
		{None{}, ""},
		{[]byte{0, 1}, "\x00\x01"},
		{[][]byte{{1}}, `["AQ=="]`},
		{uint64(7), "7"},
		{true, "true"},
		{Shortage{Server: 2}, `{"server":2,"short":null}`},
		{&perdurepb.RealmHistoryRequest{Before: 3}, "\x08\x03"},
		{(*perdurepb.GetRealmResponse)(nil), ""},
	} {
		if got, err := encode(tc.value); err != nil || string(got) != tc.want {
			t.Errorf("%T: %q, %v, want %q", tc.value, got, err, tc.want)
		}
	}
	if m, err := decode[*perdurepb.GetRealmResponse](nil); m != nil || err != nil {
		t.Errorf("no answer arrives as %v, %v", m, err)
	}
	if m, err := decode[Shortage]([]byte(`{"server":2,"short":3}`)); m.Server != 0 || err == nil {
		t.Errorf("a damaged question arrives as %v, %v", m, err)
	}
}

// openPeers returns the peers of some servers, with ids from 1. All are connected.
func openPeers(t *testing.T, count int, serve func(server uint64, ps *Peers)) (all []*Peers) {
	t.Helper()
	for id := range uint64(count) {
		pr, err := process.New(t.Context(), fmt.Sprint("s", id+1), slog.New(slog.DiscardHandler), "")
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		pr.ID.Store(id + 1)
		ps := New(pr, t.TempDir())
		serve(id+1, ps)
		if err := ps.Open(nil, func() {}, func(o peer.Options) peer.Options {
			o.Listener, o.Receiving, o.Realm = l, ps.Host, func() [16]byte { return [16]byte{1} }
			return o
		}); err != nil {
			t.Fatal(err)
		}
		ps.Transport.Serve()
		t.Cleanup(func() {
			if err := ps.Close(); err != nil {
				t.Error(err)
			}
		})
		all = append(all, ps)
	}
	for _, ps := range all {
		others := map[uint64]peer.Peer{}
		for _, other := range all {
			if other != ps {
				others[other.process.ServerID()] = peer.Peer{Name: other.process.Name, Address: other.Transport.Addr().String()}
			}
		}
		ps.Transport.SetPeers(others)
	}
	for _, ps := range all {
		for slices.Contains(slices.Collect(maps.Values(ps.Down())), true) {
			process.Pause(t.Context(), time.Millisecond)
		}
	}
	return all
}

func TestCallReachesThisServerAndOthers(t *testing.T) {
	const greet = Call[string, string](200)
	all := openPeers(t, 2, func(server uint64, ps *Peers) {
		greet.Serve(ps, func(ctx context.Context, word string) (string, error) {
			return fmt.Sprint(word, Asker(ctx), server), nil
		})
	})
	for server, want := range map[uint64]string{1: "hello1 1", 2: "hello1 2"} {
		if got, err := greet.Ask(t.Context(), all[0], server, "hello"); err != nil || got != want {
			t.Errorf("server %d answers %q, %v", server, got, err)
		}
	}
	if _, err := Call[None, None](201).Ask(t.Context(), all[0], 2, None{}); !IsRefusal(err) {
		t.Errorf("a call that nobody serves: %v", err)
	}
}

// s2 knows level 3, and so did s4, which is down. s5 is down, and has never answered.
func TestOnlyAServerThatIsUpIsWithoutALevel(t *testing.T) {
	ps := openPeers(t, 3, func(server uint64, ps *Peers) {
		if server == 2 {
			ps.Level = 3
		}
	})[0]
	ps.Announced.Record(2, featuresUpTo(5)) // it has gone back since
	ps.Announced.Record(4, featuresUpTo(3))
	servers := map[uint64]string{1: "s1", 2: "s2", 3: "s3", 4: "s4", 5: "s5"}
	var got []string
	for tries := 0; !slices.Equal(got, []string{"s2"}); tries++ { // an answer may come too late
		if tries == 30 {
			t.Fatalf("%v are up without the level, want s2", got)
		}
		got = ps.UpWithout(t.Context(), 4, servers)
	}
}

// A server of release 0.6 that holds level 0 announces another name for level 1.
func TestNewestLevelIgnoresGaps(t *testing.T) {
	if got := newestLevel([]Feature{"level/1/held", "level/2", "level/3", "level/4"}); got != 4 {
		t.Errorf("level %d, want 4", got)
	}
}

// The reconciler gives a new server to the transport only some time after the view has it.
func TestFeaturesOfAServerThatOnlyTheViewHas(t *testing.T) {
	all := openPeers(t, 2, func(uint64, *Peers) {})
	ps := all[0]
	ps.Transport.SetPeers(nil)
	ps.View = func() *catalog.View {
		return &catalog.View{Servers: []catalog.Server{{ID: 2, Name: "s2", Peer: all[1].Transport.Addr().String()}, {ID: 3, Name: "never"}}}
	}
	if got, err := ps.askFeatures(t.Context(), 2); err != nil || !slices.Equal(got, featuresUpTo(cluster.NewestLevel)) {
		t.Errorf("s2 announces %v, %v", got, err)
	}
	if got, err := ps.askFeatures(t.Context(), 3); !errors.Is(err, peer.ErrUnknownPeer) {
		t.Errorf("a server without an address announces %v, %v", got, err)
	}
}

// s1 has never met the dead servers 4, 5 and 6. Only s3 has seen 5 go back to an earlier release.
func TestLackLevelAsksTheCoreAboutDeadServers(t *testing.T) {
	all := openPeers(t, 3, func(uint64, *Peers) {})
	ps := all[0]
	ps.View = func() *catalog.View {
		return &catalog.View{Core: []catalog.CoreServer{{Server: 2}, {Server: 3}, {Server: 4}}}
	}
	all[1].Announced.Record(4, featuresUpTo(5))
	all[1].Announced.Record(5, featuresUpTo(5))
	all[2].Announced.Record(5, featuresUpTo(4))
	got := ""
	for tries := 0; !strings.Contains(got, "answered: s5, s6;"); tries++ { // an answer may come too late
		if tries == 30 {
			t.Fatalf("%s; want s5 and s6", got)
		}
		ps.Announced.Forget(5)
		got = ps.LackLevel(t.Context(), 5, map[uint64]string{4: "s4", 5: "s5", 6: "s6"}, "the test").Text
	}
	ps.Announced.Record(4, nil)
	if ps.LackLevel(t.Context(), 5, map[uint64]string{4: "s4"}, "the test") == nil {
		t.Error("the memory of s2 overrules the answer of s4")
	}
}

// s2 answers calls, but accepts the connections of s1 only after the first call.
func TestAwaitStarting(t *testing.T) {
	called := make(chan struct{}, 1)
	all := openPeers(t, 2, func(_ uint64, ps *Peers) {
		ps.handlers[CallFeatures] = func(context.Context, []byte) ([]byte, error) {
			called <- struct{}{}
			return encode(featuresUpTo(cluster.NewestLevel))
		}
	})
	ps := all[0]
	all[1].Transport.SetPeers(nil)
	for !ps.Down()[2] {
		process.Pause(t.Context(), time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), AskTimeout)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		select {
		case <-called:
			all[1].Transport.SetPeers(map[uint64]peer.Peer{1: {Name: "s1", Address: ps.Transport.Addr().String()}})
		case <-ctx.Done():
		}
	})
	ps.AwaitStarting(ctx, &catalog.View{Servers: []catalog.Server{{ID: 2, Name: "s2"}}}, []string{"s2", "unknown"})
	if ps.Down()[2] && ctx.Err() == nil {
		t.Error("the wait ends before s2 is connected")
	}
}
