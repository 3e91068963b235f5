package raftlog

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

func TestOnlyAnOldCallCountsAsHung(t *testing.T) {
	var c calls
	overlap := func() {
		last := c.begin()
		for range 21 {
			c.look()
			next := c.begin()
			last.end()
			last = next
		}
		last.end()
	}
	overlap()
	if c.waited() != 0 {
		t.Errorf("a busy disk has hung for %v", c.waited())
	}
	hung := c.begin()
	overlap()
	if c.waited() != 20*lookEvery {
		t.Errorf("beside calls that return, a call has hung for %v", c.waited())
	}
	hung.end()
	c.look()
	if c.waited() != 0 {
		t.Errorf("an idle disk has hung for %v", c.waited())
	}
}

func TestAsyncStopsConfirmingBehindAHungSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		release := make(chan struct{})
		e, err := Open(testOptions(t, Async, syncHookFS{vfs.NewMem(), func() {
			if hangs.Load() {
				<-release
			}
		}}))
		succeed(t, err)
		defer func() { succeed(t, e.Close()) }()
		e.SetSyncInterval(100 * time.Millisecond)
		l, err := e.Create(7, Copy{ReplicaID: 1, Voters: []uint64{1}})
		succeed(t, err)
		confirmed := make(chan string, 10)
		write := func(name string, entries ...*pb.Entry) {
			l.Append(cluster.Write{Entries: entries}, func(bool) { confirmed <- name })
		}
		want := func(names ...string) {
			t.Helper()
			time.Sleep(2 * maxLag)
			var got []string
			for len(confirmed) > 0 {
				got = append(got, <-confirmed)
			}
			if !slices.Equal(got, names) {
				t.Errorf("the engine confirms %q, want %q", got, names)
			}
		}
		write("healthy", data(1, 1, "a"))
		want("healthy")
		hangs.Store(true)
		write("early", data(2, 1, "b"))
		want("early")
		write("late", data(3, 1, "c"))
		write("empty")
		want()
		if e.Hung() < 3*maxLag {
			t.Errorf("the disk has hung for %v", e.Hung())
		}
		close(release)
		want("late", "empty")
		write("healed", data(4, 1, "d"))
		want("healed")
		if e.Hung() != 0 {
			t.Errorf("the disk still hangs for %v", e.Hung())
		}
	})
}

func TestModeMemoryReportsAHungRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		release := make(chan struct{})
		e, err := Open(testOptions(t, Memory, renameHookFS{vfs.NewMem(), func() {
			if hangs.Load() {
				<-release
			}
		}}))
		succeed(t, err)
		defer func() { succeed(t, e.Close()) }()
		hangs.Store(true)
		go e.raise(newestFormat)
		time.Sleep(10 * time.Second)
		if e.Hung() < 9*time.Second {
			t.Errorf("the disk has hung for %v", e.Hung())
		}
		close(release)
		synctest.Wait()
	})
}

// renameHookFS calls a function before each Rename.
type renameHookFS struct {
	vfs.FS
	before func()
}

func (fs renameHookFS) Rename(from, to string) error {
	fs.before()
	return fs.FS.Rename(from, to)
}

// syncHookFS calls a function before each SyncData of a segment.
type syncHookFS struct {
	vfs.FS
	before func()
}

type syncHookFile struct {
	vfs.File
	before func()
}

func (fs syncHookFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, opts...)
	return syncHookFile{f, fs.before}, err
}

func (f syncHookFile) SyncData() error {
	f.before()
	return f.File.SyncData()
}
