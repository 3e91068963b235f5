package raftlog

import (
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/internal/testtier"
)

// A sync fails, the process ends, and the next one finds everything in the system's cache.
// The contents of its logs must then survive a power cut, although the system regards them
// as written: a restarted replica promises them at once. Each sync of a workload fails once.
func TestFoundAfterFailedSync(t *testing.T) {
	testtier.Long(t)
	for _, mode := range []Mode{Sync, Async} {
		t.Run(mode.String(), func(t *testing.T) {
			total := forgetAt(t, mode, 1<<40)
			for at := int64(1); at <= total; at += max(1, sparse*total/60) {
				forgetAt(t, mode, at)
			}
		})
	}
}

// forgetAt lets the n-th sync of a workload fail, and returns how many there were.
func forgetAt(t *testing.T, mode Mode, n int64) int64 {
	t.Helper()
	var count atomic.Int64
	var failed atomic.Value
	disk := clustertest.NewForgetfulDisk(nil)
	o := crashOptions(t, mode, disk)
	o.Logger = nil
	died := make(chan struct{})
	once := sync.OnceFunc(func() { close(died) })
	o.Fatal = func(error) { once() }
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	l, err := e.Create(7, Copy{ReplicaID: 2, Voters: clustertest.Voters})
	if err != nil {
		t.Fatal(err)
	}
	disk.SetFails(func(name string) bool {
		if count.Add(1) != n {
			return false
		}
		failed.Store(name)
		return true
	})
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		var issued, acked atomic.Int64
		d := clustertest.NewDriver(3, clustertest.Voters)
		for range 4 {
			work(d, l, e, 20, &issued, &acked)
			l.drain()
			if err := journalOf(e).db.Flush(); err != nil {
				t.Error(err)
			}
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	}()
	select {
	case <-finished:
		return count.Load()
	case <-died:
	}
	// The goroutines of the dead process may still run, so the next one has a copy of the
	// disk and of the cache.
	disk, err = disk.Restart()
	if err != nil {
		t.Fatal(err)
	}
	where := failed.Load().(string)
	o.FS, o.Fatal = disk, func(err error) { t.Errorf("%s: %v", where, err) }
	next, found := reopen(t, o, where)
	// The power cut comes at once, or after a clean stop, when files that nobody needs are
	// gone.
	compare := func() {
		t.Helper()
		fs, err := disk.Reboot()
		if err != nil {
			t.Fatal(err)
		}
		o.FS = fs
		last, after := reopen(t, o, where)
		if after != found {
			t.Errorf("the sync of %s fails; the next process finds\n%s\nand after a power cut there is\n%s", where, found, after)
		}
		if err := last.Close(); err != nil {
			t.Error(err)
		}
	}
	compare()
	if err := next.Close(); err != nil {
		t.Error(err)
	}
	compare()
	return count.Load()
}

// reopen opens an engine, and describes what its log holds.
func reopen(t *testing.T, o Options, where string) (*Engine, string) {
	t.Helper()
	e, err := Open(o)
	if err != nil {
		t.Fatalf("after the sync of %s has failed: %v", where, err)
	}
	l, err := e.Open(7)
	if err != nil {
		t.Fatalf("after the sync of %s has failed: %v", where, err)
	}
	hard, conf, err := l.InitialState()
	if err != nil {
		t.Fatal(err)
	}
	first, _ := l.FirstIndex() // these two return no error
	last, _ := l.LastIndex()
	sum := fnv.New64a()
	for i := uint64(1); i <= last; i++ {
		data, err := l.Command(i)
		if err != nil && !errors.Is(err, cluster.ErrCollected) {
			t.Fatalf("after the sync of %s has failed: entry %d: %v", where, i, err)
		}
		fmt.Fprintf(sum, "%d %x %v\n", i, data, err)
	}
	pages := 0
	applied, err := l.Pages(func(k, v []byte) error {
		pages++
		fmt.Fprintf(sum, "%x %x\n", k, v)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return e, fmt.Sprintf("hard state %v, %v, entries %d to %d, %d pages of %d, content %x, forgot: %v",
		hard, conf, first, last, pages, applied, sum.Sum64(), l.MayHaveForgotten())
}

// The sync of Pebble's manifest fails after a flush. The next process finds that the flush is
// complete, and deletes the log file. The data must survive a power cut then. It does because
// Pebble begins a new manifest when it opens. This test notices if a later Pebble does not.
func TestManifestAfterFailedSync(t *testing.T) {
	disk := clustertest.NewForgetfulDisk(nil)
	died := make(chan struct{})
	o := testOptions(t, Sync, disk)
	o.Fatal = func(error) { close(died) }
	o.setDefaults()
	if err := disk.MkdirAll("p", 0o755); err != nil {
		t.Fatal(err)
	}
	s, err := openPebble(newDisk(&o), "p", true)
	if err != nil {
		t.Fatal(err)
	}
	key := appendKey(nil, 0, kindFloor)
	if err := s.db.Set(key, sealed(key, []byte("kept")), pebble.Sync); err != nil {
		t.Fatal(err)
	}
	disk.SetFails(func(name string) bool { return strings.Contains(name, "MANIFEST") })
	go func() { _ = s.db.Flush() }() // it does not return
	<-died
	if disk, err = disk.Restart(); err != nil {
		t.Fatal(err)
	}
	o.FS, o.Fatal = disk, func(err error) { t.Error(err) }
	for _, who := range []string{"the next process", "the process after a power cut"} {
		if s, err = openPebble(newDisk(&o), "p", false); err != nil {
			t.Fatalf("%s: %v", who, err)
		}
		if got, err := s.value(s.db, key); err != nil || string(got) != "kept" {
			t.Errorf("%s finds %q: %v", who, got, err)
		}
		if err := s.close(); err != nil {
			t.Error(err)
		}
		if o.FS, err = disk.Reboot(); err != nil {
			t.Fatal(err)
		}
	}
}
