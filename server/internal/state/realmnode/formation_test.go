package realmnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// founders has the formations of several core servers, which call each other directly.
// They run in a bubble of fake time.
type founders struct {
	t    *testing.T
	mu   sync.Mutex
	all  map[uint64]*formation
	down map[uint64]bool
	// fails, if not nil, may make a call fail before or after it was carried out.
	fails func(to uint64, kind uint8, after bool) error
	count map[string]int // copies made, by server
}

func newFounders(t *testing.T) *founders {
	return &founders{t: t, all: map[uint64]*formation{}, down: map[uint64]bool{}, count: map[string]int{}}
}

func coreList(n int) []CoreServer {
	list := make([]CoreServer, n)
	for i := range list {
		list[i] = CoreServer{ID: uint64(i + 1), Seat: uint64(i + 1), Name: fmt.Sprintf("s%d", i+1), Addr: fmt.Sprintf("h:%d", i+1)}
	}
	return list
}

// add starts a server on a directory, as the process would.
func (w *founders) add(id uint64, dir string, core []CoreServer) *formation {
	w.t.Helper()
	self := core[id-1]
	ident, err := datadir.OpenIdentity(dir, self.Name)
	if err != nil {
		w.t.Fatal(err)
	}
	f := newFormation(self, core, dir, ident, slog.New(slog.DiscardHandler))
	f.found = func(datadir.RealmID) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.count[self.Name]++
		return nil
	}
	f.greet = func(_ context.Context, to CoreServer, _ hello) (h hello, err error) {
		err = w.call(to, peers.CallHello, func(f *formation) error {
			h = f.hello()
			return nil
		})
		return h, err
	}
	f.tell = func(_ context.Context, to CoreServer, m found) error {
		return w.call(to, peers.CallFound, func(f *formation) error { return f.onFound(m) })
	}
	w.mu.Lock()
	w.all[id] = f
	w.mu.Unlock()
	return f
}

func (w *founders) call(server CoreServer, kind uint8, do func(*formation) error) error {
	to := server.ID
	w.mu.Lock()
	f, fails := w.all[to], w.fails
	if w.down[to] {
		f = nil
	}
	w.mu.Unlock()
	if f == nil {
		return errors.New("connection refused")
	}
	if fails != nil {
		if err := fails(to, kind, false); err != nil {
			return err
		}
	}
	err := do(f)
	if fails != nil && err == nil {
		err = fails(to, kind, true)
	}
	return err
}

// run runs formations for d. It returns the result of each that has ended, by server. A
// formation that still waits is not in the map.
func (w *founders) run(d time.Duration, fs ...*formation) map[string]error {
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	out := map[string]error{}
	var wg sync.WaitGroup
	for _, f := range fs {
		wg.Go(func() {
			err := f.run(ctx)
			w.mu.Lock()
			defer w.mu.Unlock()
			if !errors.Is(err, context.DeadlineExceeded) {
				out[f.self.Name] = err
			}
		})
	}
	wg.Wait()
	return out
}

// same fails unless all belong to one realm, and returns it.
func (w *founders) same(fs ...*formation) datadir.RealmID {
	w.t.Helper()
	for _, f := range fs {
		if f.realm().Zero() || f.realm() != fs[0].realm() {
			w.t.Fatalf("server %s is in realm %v, %s in %v", f.self.Name, f.realm(), fs[0].self.Name, fs[0].realm())
		}
	}
	return fs[0].realm()
}

func TestFormationOfEmptyServers(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		synctest.Test(t, func(t *testing.T) {
			w, fs := newFounders(t), []*formation{}
			for i := range n {
				fs = append(fs, w.add(uint64(i+1), t.TempDir(), coreList(n)))
			}
			got := w.run(time.Minute, fs...)
			for _, f := range fs {
				if err, done := got[f.self.Name]; !done || err != nil || w.count[f.self.Name] != 1 {
					t.Errorf("%d servers: %s: done %v, %v, %d copies", n, f.self.Name, done, err, w.count[f.self.Name])
				}
			}
			w.same(fs...)
		})
	}
}

// No realm forms while a core server is missing. When that server starts, the realm
// forms.
func TestFormationWaitsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, core := newFounders(t), coreList(3)
		a, b := w.add(1, t.TempDir(), core), w.add(2, t.TempDir(), core)
		if got := w.run(10*time.Second, a, b); len(got) != 0 {
			t.Fatalf("formed without the third: %v", got)
		}
		if why := a.waitingFor(); !strings.Contains(why, "s3") || !strings.Contains(why, "refused") {
			t.Errorf("waits for %q", why)
		}
		if !a.realm().Zero() || !b.realm().Zero() {
			t.Fatal("belongs to a realm")
		}
		c := w.add(3, t.TempDir(), core)
		if got := w.run(10*time.Second, a, b, c); len(got) != 3 {
			t.Fatalf("done %v", got)
		}
		w.same(a, b, c)
	})
}

func TestFormationNeedsOneList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, core := newFounders(t), coreList(3)
		other := coreList(3)
		other[1].Addr = "elsewhere:2"
		a, b, c := w.add(1, t.TempDir(), core), w.add(2, t.TempDir(), core), w.add(3, t.TempDir(), other)
		if got := w.run(10*time.Second, a, b, c); len(got) != 0 {
			t.Fatalf("formed: %v", got)
		}
		for f, want := range map[*formation]string{a: "elsewhere:2", c: "h:2"} {
			if why := f.waitingFor(); !strings.Contains(why, "agree on the list") || !strings.Contains(why, want) {
				t.Errorf("%s waits for %q", f.self.Name, why)
			}
		}
		if err := c.onFound(found{Core: []string{"s1=h:1"}, Realm: datadir.RealmID{1}}); err == nil {
			t.Error("was told to found by a server with another list")
		}
	})
}

// The coordinator may crash at any moment. After its restart, the realm that it has
// saved is the one that forms.
func TestFormationSurvivesTheCoordinator(t *testing.T) {
	for crash := range 4 {
		synctest.Test(t, func(t *testing.T) {
			w, core := newFounders(t), coreList(3)
			dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
			a, b, c := w.add(1, dirs[0], core), w.add(2, dirs[1], core), w.add(3, dirs[2], core)
			ctx, cancel := context.WithCancelCause(t.Context())
			died := errors.New("the coordinator died")
			calls := 0
			w.fails = func(_ uint64, kind uint8, after bool) error {
				if kind != peers.CallFound {
					return nil
				}
				// Before and after the call to each of the others.
				if calls++; calls > crash {
					cancel(died)
					return died
				}
				return nil
			}
			_ = a.run(ctx) // dies
			cancel(nil)
			w.fails = nil
			noted := a.mu.id.Proposed
			if noted.Zero() {
				t.Fatal("nothing was noted before others were told")
			}
			again := w.add(1, dirs[0], core)
			if got := w.run(10*time.Second, again, b, c); len(got) != 3 || got["s1"] != nil {
				t.Fatalf("crash %d: %v", crash, got)
			}
			if got := w.same(again, b, c); got != noted {
				t.Errorf("crash %d: realm %v, noted %v", crash, got, noted)
			}
		})
	}
}

// A server that has lost its directory must neither found a realm nor take part in one.
// That holds for every core server, also the coordinator.
func TestFormationFencesWipedServers(t *testing.T) {
	for id := range uint64(3) {
		synctest.Test(t, func(t *testing.T) {
			w, core := newFounders(t), coreList(3)
			fs := []*formation{w.add(1, t.TempDir(), core), w.add(2, t.TempDir(), core), w.add(3, t.TempDir(), core)}
			w.run(10*time.Second, fs...)
			realm := w.same(fs...)
			wiped := w.add(id+1, t.TempDir(), core)
			got := w.run(10*time.Second, wiped)
			if err := got[wiped.self.Name]; !errors.Is(err, cluster.ErrMayHaveForgotten) || !strings.Contains(err.Error(), realm.String()) {
				t.Fatalf("wiped %s: %v", wiped.self.Name, err)
			}
			if !wiped.realm().Zero() || w.count[wiped.self.Name] != 1 {
				t.Errorf("wiped %s took part", wiped.self.Name)
			}
		})
	}
}

// Data of another realm is refused, both by the coordinator and by the other servers.
func TestFormationRefusesOtherRealms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, core := newFounders(t), coreList(3)
		foreign := t.TempDir()
		id, err := datadir.OpenIdentity(foreign, "s2")
		if err != nil {
			t.Fatal(err)
		}
		id.Realm = datadir.RealmID{9, 9}
		if err := id.Save(foreign); err != nil {
			t.Fatal(err)
		}
		a, b, c := w.add(1, t.TempDir(), core), w.add(2, foreign, core), w.add(3, t.TempDir(), core)
		got := w.run(10*time.Second, a, b, c)
		if err := got["s1"]; !errors.Is(err, cluster.ErrMayHaveForgotten) || !strings.Contains(err.Error(), id.Realm.String()) {
			t.Errorf("the coordinator: %v", err)
		}
		if !a.realm().Zero() || !c.realm().Zero() || b.realm() != id.Realm {
			t.Errorf("realms %v %v %v", a.realm(), b.realm(), c.realm())
		}
		if err := b.accept(datadir.RealmID{1}); err == nil || !strings.Contains(err.Error(), id.Realm.String()) {
			t.Errorf("told to join another realm: %v", err)
		}
		if err := b.accept(id.Realm); err != nil {
			t.Errorf("told again: %v", err)
		}
	})
}

// One server had founded the realm when the coordinator crashed. After the restart, all
// servers belong to that realm.
func TestFormationGoesOnFromAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, core := newFounders(t), coreList(3)
		a, b, c := w.add(1, t.TempDir(), core), w.add(2, t.TempDir(), core), w.add(3, t.TempDir(), core)
		realm, err := a.propose(datadir.RealmID{})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.accept(realm); err != nil {
			t.Fatal(err)
		}
		if got := w.run(10*time.Second, a, b, c); len(got) != 3 {
			t.Fatalf("done %v", got)
		}
		if w.same(a, b, c) != realm {
			t.Error("another realm than the one that was noted")
		}
		for _, bad := range []string{"", "{}", `{"core": 3}`} {
			var m found
			if json.Unmarshal([]byte(bad), &m) == nil && b.onFound(m) == nil {
				t.Errorf("told %q", bad)
			}
		}
	})
}

// A server that was told to found the realm takes no part before the coordinator
// belongs to the realm too. Otherwise two servers could begin without the coordinator,
// and one of them could lose its directory. When the coordinator returns, it would tell
// that server to found the realm again. That server would be a member that has
// forgotten something.
func TestNobodyTakesPartBeforeAllHaveFounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, core := newFounders(t), coreList(3)
		a, b, c := w.add(1, t.TempDir(), core), w.add(2, t.TempDir(), core), w.add(3, t.TempDir(), core)
		able := a.found
		a.found = func(datadir.RealmID) error { return errors.New("disk full") }
		got := w.run(10*time.Second, a, b, c)
		if len(got) != 1 || got["s1"] == nil {
			t.Fatalf("done %v although the coordinator has not founded", got)
		}
		if b.realm().Zero() || c.realm().Zero() {
			t.Fatal("the others were not told")
		}
		// A server that has not taken part yet may lose its directory without losing
		// data.
		dir := t.TempDir()
		b = w.add(2, dir, core)
		a.found = able
		if got := w.run(10*time.Second, a, b, c); len(got) != 3 || got["s1"] != nil || got["s2"] != nil || got["s3"] != nil {
			t.Fatalf("done %v", got)
		}
		w.same(a, b, c)
		// A server that has begun can restart without the others.
		w.down[1], w.down[3] = true, true
		if got := w.run(10*time.Second, w.add(2, dir, core)); len(got) != 1 || got["s2"] != nil {
			t.Errorf("a restart without the others: %v", got)
		}
	})
}

// A server is told to found the realm, and stops before it hears that all others have
// founded it. After its restart it learns that from any server that has begun.
func TestWhoMissedTheFoundingHearsOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, core := newFounders(t), coreList(3)
		dir := t.TempDir()
		a, b := w.add(1, t.TempDir(), core), w.add(2, t.TempDir(), core)
		w.add(3, dir, core)
		if got := w.run(10*time.Second, a, b); len(got) != 2 { // the third is told, and does not run
			t.Fatalf("done %v", got)
		}
		c := w.add(3, dir, core)
		w.down[1] = true
		if got := w.run(10*time.Second, c); len(got) != 1 || got["s3"] != nil {
			t.Errorf("done %v", got)
		}
		w.same(a, b, c)
	})
}

func TestHellosDoNotPileUpBehindAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFormation(CoreServer{Name: "s1"}, nil, t.TempDir(), new(datadir.Identity), slog.New(slog.DiscardHandler))
		disk := make(chan struct{})
		defer close(disk)
		f.place = func() member {
			<-disk
			return member{}
		}
		const calls = 64
		ended := make(chan error, calls)
		ctx, giveUp := context.WithCancel(t.Context())
		for range calls {
			go func() {
				_, err := f.onHello(ctx, hello{})
				ended <- err
			}()
		}
		synctest.Wait()
		giveUp()
		synctest.Wait()
		if left := calls - len(ended); left != hellosAtOnce {
			t.Errorf("%d calls remain after their callers gave up, want %d", left, hellosAtOnce)
		}
	})
}
