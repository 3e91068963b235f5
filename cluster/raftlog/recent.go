package raftlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	recentFile = "watermark.recent"
	// A cell is CRC32C of the rest (4), the sequence of the last slot before it (8), the mark of the journal (8), and an entry as in a slot.
	// A free cell has the sequence 0 and a checksum too, so zeros are damage. Its size divides that of a sector, so a power cut tears no cell.
	cellBytes = 64
	// firstCells get their room when the engine opens.
	firstCells = 64
)

// recent has the marks that are newer than the last slot of a watermark, one cell for each copy. The engine writes a
// cell before it confirms anything, and never syncs it. So the cell outlasts the process, and costs no wait for the disk.
//
// In mode async, a cell may reach the disk before its entries. That misleads nobody: after a restart of
// the machine, such a copy is fenced anyway.
type recent struct {
	file   vfs.File
	image  []byte         // of the file
	cells  map[uint64]int // group -> offset
	free   []int          // offsets
	lo, hi int            // the part of image that the file lacks
}

// readRecent adds the cells of a file to the marks of a slot, unless the slot is newer. It reports whether a cell is damaged.
func readRecent(b []byte, slot uint64, marks map[uint64]mark) (damaged bool) {
	for ; len(b) >= cellBytes; b = b[cellBytes:] {
		if crc32.Checksum(b[4:cellBytes], castagnoli) != binary.BigEndian.Uint32(b) {
			damaged = true
		} else if binary.BigEndian.Uint64(b[4:]) >= max(slot, 1) {
			group, m := parseMark(b[20:])
			marks[group], marks[ofJournal] = m, mark{last: max(marks[ofJournal].last, binary.BigEndian.Uint64(b[12:]))}
		}
	}
	return damaged
}

// set changes the cell of a group in the image.
func (r *recent) set(group uint64, m mark, slot, written uint64) {
	at, ok := r.cells[group]
	if !ok {
		if len(r.free) == 0 {
			r.grow(1)
		}
		at, r.free = r.free[0], r.free[1:]
		r.cells[group] = at
	}
	cell := r.change(at)
	appendMark(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(cell[:4], slot), written), group, m)
	sealCell(cell)
}

func sealCell(cell []byte) { binary.BigEndian.PutUint32(cell, crc32.Checksum(cell[4:], castagnoli)) }

// forget frees the cell of a group.
func (r *recent) forget(group uint64) {
	if at, ok := r.cells[group]; ok {
		cell := r.change(at)
		clear(cell)
		sealCell(cell)
		delete(r.cells, group)
		r.free = append(r.free, at)
	}
}

// grow adds free cells.
func (r *recent) grow(cells int) {
	for range cells {
		at := len(r.image)
		r.image, r.free = append(r.image, make([]byte, cellBytes)...), append(r.free, at)
		sealCell(r.change(at))
	}
}

// change returns a cell that the next write must cover.
func (r *recent) change(at int) []byte {
	if r.lo == r.hi {
		r.lo = at
	}
	r.lo, r.hi = min(r.lo, at), max(r.hi, at+cellBytes)
	return r.image[at : at+cellBytes]
}

// write gives the changed cells to the system, in one call.
func (r *recent) write() error {
	if r.lo == r.hi {
		return nil
	}
	if _, err := r.file.WriteAt(r.image[r.lo:r.hi], int64(r.lo)); err != nil {
		return fmt.Errorf("raftlog: write %s: %w", recentFile, err)
	}
	r.lo, r.hi = 0, 0
	return nil
}
