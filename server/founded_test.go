package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
)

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
		a.found = func(realmID) error { return errors.New("disk full") }
		got := w.run(10*time.Second, a, b, c)
		if len(got) != 1 || got["s1"] == nil {
			t.Fatalf("done %v although the coordinator has not founded", got)
		}
		if b.realm().zero() || c.realm().zero() {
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

// Once the realm is founded, a core server works with any list.
func TestCoreListOnlySaysWhereToLook(t *testing.T) {
	config := single(t)
	n := open(t, config)
	n.apply(testRealm)
	n.stop()
	for name, core := range map[string]string{
		"another position": "a=127.0.0.1:1,s1=127.0.0.1:2,s2=127.0.0.1:3",
		"another number":   "s1=127.0.0.1:1,s2=127.0.0.1:2",
		"without it":       "s2=127.0.0.1:2",
	} {
		t.Run(name, func(t *testing.T) {
			config.Core = core
			n := open(t, config)
			n.until("it is ready", func() bool { return len(n.unready()) == 0 && n.realm.group().Leads() })
			if id := n.serverID(); id != 1 {
				t.Errorf("it has id %d", id)
			}
			n.stop()
		})
	}
}

// The directory of one engine is missing, for example because its disk is not mounted.
// The rest of the data directory shows that a copy existed. So the service is fenced.
func TestALostEngineIsNotReplacedByAnEmptyOne(t *testing.T) {
	config := single(t)
	n := open(t, config)
	n.apply(testRealm)
	n.stop()
	if err := os.RemoveAll(filepath.Join(config.Data, realm.Async.String())); err != nil {
		t.Fatal(err)
	}
	n = open(t, config)
	n.until("the service is fenced", func() bool {
		all := n.all()
		return len(all) == 1 && (errors.Is(all[0].err, cluster.ErrMayHaveForgotten) || all[0].group != nil)
	})
	if h := n.all()[0]; h.group != nil {
		t.Error("an empty copy takes the place of one that is lost")
	}
}
