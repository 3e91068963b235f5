package journal

import (
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// awkwardFS interrupts every other fallocate, as tmpfs may. It has no room for the name of a spare, as a full XFS.
type awkwardFS struct {
	vfs.FS
	calls *int
}

func (f awkwardFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name, c, o...)
	return interruptedFile{file, f.calls}, err
}

func (f awkwardFS) Rename(from, to string) error {
	if strings.HasSuffix(from, segmentSuffix) {
		return syscall.ENOSPC
	}
	return f.FS.Rename(from, to)
}

type interruptedFile struct {
	vfs.File
	calls *int
}

func (f interruptedFile) Preallocate(off, length int64) error {
	*f.calls++
	if *f.calls%2 == 1 {
		return syscall.EINTR
	}
	return f.File.Preallocate(off, length)
}

func TestInterruptedReservationAndFailedRename(t *testing.T) {
	fs := awkwardFS{vfs.NewMem(), new(0)}
	r := newRig(t, fs, MinSegmentBytes)
	for r.j.Current() < 3 {
		r.append(Record{Kind: 1, Data: make([]byte, 700)})
	}
	if err := r.j.Release(1); err != nil {
		t.Fatalf("the release fails: %v", err)
	}
	if _, err := fs.Stat(r.j.path(segmentName(1))); err == nil {
		t.Error("the released segment still takes room")
	}
	r.close()
}
