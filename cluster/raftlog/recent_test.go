package raftlog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// The process ends right after a confirmation, and then the disk damages that entry. It must not pass for a torn write.
func TestDamageInTheLastWrite(t *testing.T) {
	const groups = firstCells + 2
	for _, mode := range []Mode{Async, Sync} {
		for _, also := range []string{"nothing is damaged", "", "a cell", "all cells"} {
			damaged := also != "nothing is damaged"
			fs := vfs.NewCrashableMem()
			e := start(t, mode, fs, "boot 1")
			for group := uint64(1); group <= groups; group++ {
				l, err := e.Create(group, Copy{ReplicaID: 2, Voters: clustertest.Voters})
				if err != nil {
					t.Fatal(err)
				}
				body, done := "earlier", make(chan struct{})
				if group == groups {
					body = "the last one"
				}
				l.Append(cluster.Write{HardState: &pb.HardState{Term: new(uint64(1))}, Entries: []*pb.Entry{data(1, 1, body)}}, func(bool) { close(done) })
				<-done
			}
			left := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			if damaged {
				dir := path.Join("log", dataDir, journalDir)
				names, err := left.List(dir)
				if err != nil {
					t.Fatal(err)
				}
				for _, name := range names {
					rewrite(t, left, path.Join(dir, name), func(b []byte) []byte { return bytes.Replace(b, []byte("last"), []byte("lost"), 1) })
				}
			}
			rewrite(t, left, path.Join("log", recentFile), func(b []byte) []byte {
				switch also {
				case "a cell":
					b[len(b)-9] ^= 1
				case "all cells":
					clear(b)
				}
				return b
			})
			// The first start opens no copy. It must keep the proof for the second one.
			if err := start(t, mode, left, "boot 1").Close(); err != nil {
				t.Fatal(err)
			}
			e = start(t, mode, left, "boot 1")
			for group := uint64(1); group <= groups; group++ {
				l, err := e.Open(group)
				if err == nil {
					_, err = l.Entries(1, 2, 1<<20)
					err = errors.Join(err, l.MayHaveForgotten())
				}
				if errors.Is(err, cluster.ErrMayHaveForgotten) != (damaged && (group == groups || also != "")) {
					t.Errorf("mode %v, %s, group %d: %v", mode, also, group, err)
				}
			}
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A power cut, or a run of an earlier release, leaves cells that are older than the slot.
func TestOnlyNewWholeCellsCount(t *testing.T) {
	r := recent{cells: map[uint64]int{}}
	for group := uint64(1); group <= 5; group++ {
		r.set(group, mark{last: 9}, 5+group, 100-group)
	}
	r.forget(3)
	r.image[r.cells[4]+50] ^= 1
	marks := map[uint64]mark{1: {last: 10}, 2: {last: 8}}
	readRecent(r.image, 7, marks)
	if len(marks) != 4 || marks[1].last != 10 || marks[2].last != 9 || marks[5].last != 9 || marks[ofJournal].last != 98 {
		t.Errorf("the marks are %v", marks)
	}
	if r.set(8, mark{}, 7, 0); len(r.image) != 5*cellBytes {
		t.Errorf("a new copy did not get the free cell: %d bytes", len(r.image))
	}
}
