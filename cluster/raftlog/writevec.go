package raftlog

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// WriteVec implements journal.Vectored.
func (f *diskFile) WriteVec(pieces [][]byte, off int64) (int, error) {
	if f.disk.opts.Mode != Sync {
		return f.writeVec(pieces, off)
	}
	total := 0
	for len(pieces) > 0 {
		f.part, pieces = cut(f.part[:0], pieces, folioBytes-int((off+int64(total))%folioBytes))
		n, err := f.writeVec(f.part, off+int64(total))
		clear(f.part)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// folioBytes is the most that mode sync passes to the system in one call. The system
// may keep the bytes of one call in its cache as one piece, even after the file is
// reused. Then every sync of a small part writes all of the piece. With calls of any
// length, a stream of messages and acknowledgements wrote 1.3 to 1.4 bytes for each
// byte; with this limit it wrote 1.07.
const folioBytes = 16 << 10

// cut appends the first n bytes of pieces to first, and returns the rest. It
// changes pieces.
func cut(first, pieces [][]byte, n int) (_, rest [][]byte) {
	for i, p := range pieces {
		if len(p) > n {
			pieces[i] = p[n:]
			return append(first, p[:n]), pieces[i:]
		}
		first = append(first, p)
		n -= len(p)
	}
	return first, nil
}

func (f *diskFile) writeVec(pieces [][]byte, off int64) (int, error) {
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
