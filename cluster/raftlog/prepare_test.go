package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/clustertest"
)

// belowHalf returns an engine with segments of 256 KiB, and a log whose next 100 entries pass the middle of the first one.
func belowHalf(t *testing.T, o Options) (*Engine, *Log) {
	o.SegmentBytes = 256 << 10
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	l, err := e.Create(7, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	if err != nil {
		t.Fatal(err)
	}
	appendBodies(l, 1, 200)
	return e, l
}

// The engine restores deleted segments from its descriptors, so it must live until then.
func TestFailedSpareEndsNoEngine(t *testing.T) {
	o := testOptions(t, Sync, vfs.Default)
	o.Dir = t.TempDir()
	e, l := belowHalf(t, o)
	err := os.RemoveAll(filepath.Join(o.Dir, dataDir, journalDir))
	if err != nil {
		t.Fatal(err)
	}
	appendBodies(l, 201, 300)
	err = e.note()
	if err != nil {
		t.Fatal(err)
	}
}

// A spare would take the room without which the engine refuses publishers.
func TestSmallDiskGetsNoEarlySpare(t *testing.T) {
	for free, want := range map[int64]bool{400 << 10: false, 4 << 20: true} {
		disk := clustertest.NewSmallDisk(vfs.NewMem(), 1<<30, 1000)
		o := testOptions(t, Sync, disk)
		e, l := belowHalf(t, o)
		usage, err := disk.GetDiskUsage("")
		disk.Resize(int64(usage.UsedBytes) + free)
		appendBodies(l, 201, 300)
		err = errors.Join(err, e.note())
		if err != nil {
			t.Fatal(err)
		}
		names, err := disk.List(filepath.Join(o.Dir, dataDir, journalDir))
		if err != nil || strings.Contains(strings.Join(names, " "), ".spare") != want {
			t.Errorf("a disk with %d free bytes has the files %q: %v", free, names, err)
		}
	}
}
