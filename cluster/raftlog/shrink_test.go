package raftlog

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
)

// removals records the size of each file at its removal.
type removals struct {
	vfs.FS
	sizes []int64
}

func (r *removals) Remove(name string) error {
	info, err := os.Stat(name)
	if err == nil && filepath.Ext(name) == ".spare" {
		r.sizes = append(r.sizes, info.Size())
	}
	return r.FS.Remove(name)
}

// Only a spare file may shrink. After a crash, a short segment would look like damage.
func TestAReleasedSegmentShrinksAsASpare(t *testing.T) {
	const segment = 8 << 20
	fs := &removals{FS: vfs.Default}
	o := testOptions(t, Sync, fs)
	d := newDisk(&Options{FS: fs, Mode: Sync, Logger: o.Logger, Fatal: o.Fatal})
	j, err := journal.Open(journal.Options{Dir: t.TempDir(), FS: d, Nonce: 1, SegmentBytes: segment, Spares: -1}, func(journal.Record, journal.Position) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	for len(j.Full()) == 0 && err == nil {
		_, err = j.Append(nil, []journal.Record{{Kind: journalMoved, Data: make([]byte, 1<<20)}})
	}
	if err == nil {
		err = j.Release(j.Full()[0])
	}
	if err != nil || len(fs.sizes) != 1 || slices.Max(fs.sizes) > segment-(2<<20) {
		t.Errorf("the removed spares had %v bytes: %v", fs.sizes, err)
	}
}
