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
	n, err := f.writeRest(pieces, off)
	for tries := 0; err != nil && f.again(err, tries); tries++ {
		var more int
		more, err = f.writeRest(pieces, off+int64(n))
		n += more
	}
	f.disk.written.Add(uint64(n))
	if err != nil {
		f.fail("write", err)
	}
	return n, err
}

// writeRest makes one attempt, and leaves in pieces what it has not written.
func (f *diskFile) writeRest(pieces [][]byte, off int64) (int, error) {
	defer f.disk.calls.begin().end()
	return writeVec(f.File, pieces, off)
}

// writeTogether is WriteAt of all pieces. It leaves in pieces what it has not written.
func writeTogether(file vfs.File, pieces [][]byte, off int64) (int, error) {
	n, err := file.WriteAt(bytes.Join(pieces, nil), off)
	consume(pieces, n)
	return n, err
}

// consume removes the first n bytes from pieces, and returns those from the first one that is not empty.
func consume(pieces [][]byte, n int) [][]byte {
	for len(pieces) > 0 && n >= len(pieces[0]) {
		n -= len(pieces[0])
		pieces[0], pieces = nil, pieces[1:]
	}
	if n > 0 {
		pieces[0] = pieces[0][n:]
	}
	return pieces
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
