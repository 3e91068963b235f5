package journal

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/clustertest"
)

// spyFS calls its functions before the operations on segments.
type spyFS struct {
	vfs.FS
	remove func()
	create func()
	read   func()
	write  func(f *spyFile, from, to int64)
}

type spyFile struct {
	vfs.File
	fs    *spyFS
	old   int64          // its size when it was opened
	pages map[int64]bool // that were written since then
}

func (fs *spyFS) Remove(name string) error {
	if fs.remove != nil && strings.HasSuffix(name, spareSuffix) {
		fs.remove()
	}
	return fs.FS.Remove(name)
}

func (fs *spyFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if fs.create != nil {
		fs.create()
	}
	return fs.FS.Create(name, c)
}

func (fs *spyFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	_, missing := fs.Stat(name)
	if missing != nil && fs.create != nil {
		fs.create()
	}
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return &spyFile{File: f, fs: fs, old: info.Size(), pages: map[int64]bool{}}, nil
}

func (f *spyFile) ReadAt(b []byte, at int64) (int, error) {
	if f.fs.read != nil {
		f.fs.read()
	}
	return f.File.ReadAt(b, at)
}

func (f *spyFile) WriteAt(b []byte, at int64) (int, error) {
	if f.fs.write != nil {
		f.fs.write(f, at, at+int64(len(b)))
	}
	return f.File.WriteAt(b, at)
}

// fill appends and syncs until the journal writes a later segment.
func (r *rig) fill(rng *rand.Rand) {
	for was := max(r.j.Current(), 1); r.j.Current() <= was; {
		r.append(record(rng, 900))
		r.sync()
	}
}

// The appends run inside the slow operation. If that held one of their locks, the test would hang.
func TestAppendsWaitForNoRemovalAndNoRead(t *testing.T) {
	rng := rand.New(rand.NewPCG(8, 1))
	fs := &spyFS{FS: vfs.NewMem()}
	r := newRig(t, fs, MinSegmentBytes)
	for range 5 {
		r.fill(rng)
	}
	filled := 0
	slowly := func() {
		r.fill(rng)
		filled++
	}
	fs.remove = slowly
	for number := range uint64(3) { // two become spares
		if err := r.j.Release(1 + number); err != nil {
			t.Fatal(err)
		}
	}
	fs.read = slowly
	last := len(r.at) - 1
	got, err := r.j.Read(r.at[last])
	if err != nil || !same(got, r.all[last]) || filled != 2 {
		t.Errorf("the read returns %v, and %d segments were filled meanwhile", err, filled)
	}
	r.close()
}

// Appends run inside each operation of Prepare. If that held one of their locks, the test would hang.
func TestAppendsMakeNoFileAfterPrepare(t *testing.T) {
	rng := rand.New(rand.NewPCG(10, 1))
	fs := &spyFS{FS: vfs.NewMem()}
	r := newRig(t, fs, 4*MinSegmentBytes)
	r.fill(rng)
	for round := range 4 { // the later rounds reuse files
		for range 12 {
			r.append(Record{Kind: 1, Data: make([]byte, 700)})
		}
		beside := 0
		fs.create = func() {
			r.append(Record{Kind: 1})
			r.sync()
			beside++
		}
		err := r.j.Prepare()
		if err != nil || beside == 0 {
			t.Fatalf("round %d: Prepare returns %v after creating %d files", round, err, beside)
		}
		fs.create = func() { t.Errorf("round %d: an append makes a file", round) }
		r.fill(rng)
		fs.create = nil
		if _, ok := r.j.copyOf(r.j.Current()); !ok {
			t.Errorf("round %d: the header has no copy", round)
		}
		if err := r.j.Release(r.j.Current() - 1); err != nil {
			t.Fatal(err)
		}
	}
	r.close()
}

// An operator may delete files of a running journal. No later record may go into a deleted file.
func TestDeletedSparesTakeNoRecords(t *testing.T) {
	fs := vfs.NewMem()
	r := newRig(t, fs, 4*MinSegmentBytes)
	for range 12 {
		r.append(Record{Kind: 1, Data: make([]byte, 700)})
	}
	err := r.j.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	names, err := fs.List(r.opts.Dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		err = fs.Remove(r.j.path(name))
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err = r.j.Restore(r.j.Current())
	if err != nil {
		t.Fatal(err)
	}
	r.append(Record{Kind: 1})
	r.close()
	found := 0
	j, err := Open(r.opts, func(Record, Position) error {
		found++
		return nil
	})
	if err != nil || found != 13 {
		t.Fatalf("the opening finds %d of 13 records: %v", found, err)
	}
	_ = j.Close()
}

// A spare may have got no room. If an append moved into it, the journal could not even note a release.
func TestSpareWithoutRoomLeavesTheSegmentOpen(t *testing.T) {
	disk := clustertest.NewSmallDisk(vfs.NewMem(), 1<<30, 100)
	r := newRig(t, disk, 1<<20)
	large := Record{Kind: 1, Data: make([]byte, 600<<10)}
	r.append(large)
	r.append(large)
	r.sync()
	usage, err := disk.GetDiskUsage("")
	disk.Resize(int64(usage.UsedBytes) + 100<<10)
	err = errors.Join(err, r.j.Prepare())
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.j.Append(nil, []Record{large})
	if !errors.Is(err, ErrNoRoom) {
		t.Fatalf("an append to the full disk returns %v", err)
	}
	err = r.j.Release(1)
	if err != nil {
		t.Fatal(err)
	}
	r.close()
}

// The system reads an old page from the disk before it changes a part of it.
func TestAppendsReplaceWholePagesOfReusedFiles(t *testing.T) {
	const page = 4 << 10
	rng := rand.New(rand.NewPCG(9, 1))
	replaced := 0
	fs := &spyFS{FS: vfs.NewMem(), write: func(f *spyFile, from, to int64) {
		for at := from / page * page; at < min(to, f.old); at += page {
			if !f.pages[at] && (from > at || to < min(at+page, f.old)) {
				t.Fatalf("the write from %d to %d changes a part of the old page at %d", from, to, at)
			}
			f.pages[at] = true
			replaced++
		}
	}}
	r := newRig(t, fs, 8*page)
	for range 6 {
		r.fill(rng)
		if err := r.j.Release(r.j.Current() - 1); err != nil {
			t.Fatal(err)
		}
	}
	if replaced == 0 {
		t.Error("no file was reused")
	}
	r.close()
}
