package raftlog

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster"
)

// WriteVec implements journal.Vectored.
func (f *diskFile) WriteVec(pieces [][]byte, off int64) (int, error) {
	call := f.disk.calls.begin()
	n, err := writeVec(f.File, pieces, off)
	call.end()
	f.disk.written.Add(uint64(n))
	if err != nil {
		f.fail("write", err)
	}
	return n, err
}

// writeTogether is WriteAt of all pieces.
func writeTogether(file vfs.File, pieces [][]byte, off int64) (int, error) {
	return file.WriteAt(bytes.Join(pieces, nil), off)
}

// slowShrink is the time of one step from which a file is better removed at once. Otherwise a slow disk would stay full for long.
const slowShrink = 50 * time.Millisecond

// Shrink implements journal.Shrinker. The file has nothing that is needed, so an error is not fatal.
func (f *diskFile) Shrink(size int64) error {
	inner := f.File
	watched, ok := inner.(watchedFile)
	if ok {
		inner = watched.File
	}
	file, ok := inner.(interface{ Truncate(int64) error })
	short := f.disk.reserve != nil && f.disk.reserve.says() != cluster.SpaceEnough
	if !ok || short || f.disk.closing.Load() {
		return errors.ErrUnsupported
	}
	call := f.disk.calls.begin()
	defer call.end()
	began := time.Now()
	err := cmp.Or(file.Truncate(size), inner.SyncData())
	if time.Since(began) > slowShrink {
		return os.ErrDeadlineExceeded
	}
	return err
}
