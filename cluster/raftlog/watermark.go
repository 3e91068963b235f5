package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/internal/usertext"
)

// mark describes what one copy has promised. done has run for all of it.
type mark struct {
	generation     uint32
	term, vote     uint64 // of the hard state
	lastTerm, last uint64 // of the last entry
}

// missing returns what found lacks of m, or "". A later generation means that a
// snapshot was installed since m was noted, so m says nothing about it. A log may
// become shorter only by entries of a newer term.
func (m mark) missing(found mark) string {
	switch {
	case found.generation > m.generation:
		return ""
	case found.generation < m.generation:
		return "a snapshot that it had installed is gone"
	case found.lastTerm < m.lastTerm, found.lastTerm == m.lastTerm && found.last < m.last:
		return fmt.Sprintf("its log ends with entry %d of term %v, and it had promised entry %d of term %v",
			found.last, usertext.Term(found.lastTerm), m.last, usertext.Term(m.lastTerm))
	case found.term < m.term:
		return fmt.Sprintf("it recovered term %v, and it had promised term %v", usertext.Term(found.term), usertext.Term(m.term))
	case found.term == m.term && m.vote != 0 && found.vote != m.vote:
		return fmt.Sprintf("it recovered a vote for %d in term %v, and it had promised one for %d", found.vote, usertext.Term(m.term), m.vote)
	}
	return ""
}

const (
	watermarkMagic  = 0x50455244 // "PERD"
	watermarkHeader = 4 + 4 + 8 + 4
	watermarkEntry  = 8 + 4 + 4*8
)

// ofJournal is no group. The last of its mark is the journal's Options.Written.
const ofJournal = 0

func watermarkName(slot int) string { return fmt.Sprintf("watermark.%d", slot) }

// watermark is the durable note of all marks of an engine, in two slots that
// are written in turn, so that a torn write leaves the other. A slot is magic
// (4), CRC32C of the rest (4), sequence (8), count (4), and per copy group (8),
// generation (4) and the mark (32). Newer marks are in [recent].
type watermark struct {
	fs      vfs.FS
	dir     string
	changed chan struct{} // has a value when a copy has promised something since the last slot

	writing  sync.Mutex // guards the next two fields; it comes before mu
	slots    [2]vfs.File
	contents [2][]byte // as last written

	mu struct {
		sync.Mutex
		marks  map[uint64]mark
		dirty  bool
		recent recent
	}
	sequence uint64 // of the last slot; its one writer changes it under mu
}

// openWatermark reads the slots and the cells. lost says that promises are unknown: both slots exist and neither is readable,
// or a cell is damaged after a crash of the process. A clean stop needs no cell, and a power cut may leave any content in them.
func openWatermark(fs vfs.FS, dir string, crashed bool) (w *watermark, lost bool, err error) {
	w = &watermark{fs: fs, dir: dir, changed: make(chan struct{}, 1)}
	w.mu.marks = map[uint64]mark{}
	damaged := 0
	for slot := range w.slots {
		data, err := readFile(fs, fs.PathJoin(dir, watermarkName(slot)))
		if err != nil {
			return nil, false, err
		}
		sequence, marks, err := parseWatermark(data)
		switch {
		case data == nil:
		case err != nil:
			damaged++
		case sequence >= w.sequence:
			w.sequence, w.mu.marks = sequence, marks
		}
	}
	cells, err := readFile(fs, fs.PathJoin(dir, recentFile))
	if err != nil {
		return nil, false, err
	}
	lost = readRecent(cells, w.sequence, w.mu.marks) && crashed || damaged == len(w.slots)
	for slot := range w.slots {
		path := fs.PathJoin(dir, watermarkName(slot))
		if w.slots[slot], err = fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified); err != nil {
			return nil, false, errors.Join(fmt.Errorf("raftlog: open %s: %w", path, err), w.close())
		}
	}
	return w, lost, nil
}

func parseWatermark(b []byte) (uint64, map[uint64]mark, error) {
	if len(b) < watermarkHeader || binary.BigEndian.Uint32(b) != watermarkMagic {
		return 0, nil, fmt.Errorf("raftlog: no watermark")
	}
	count := int(binary.BigEndian.Uint32(b[16:]))
	// The file may be longer, because the end of an older, longer content is not cut
	// off.
	if count > (len(b)-watermarkHeader)/watermarkEntry {
		return 0, nil, fmt.Errorf("raftlog: watermark is cut off")
	}
	b = b[:watermarkHeader+count*watermarkEntry]
	if crc32.Checksum(b[8:], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return 0, nil, fmt.Errorf("raftlog: watermark's checksum differs")
	}
	marks := make(map[uint64]mark, count)
	sequence := binary.BigEndian.Uint64(b[8:])
	for b = b[watermarkHeader:]; len(b) > 0; b = b[watermarkEntry:] {
		group, m := parseMark(b)
		marks[group] = m
	}
	return sequence, marks, nil
}

func parseMark(b []byte) (group uint64, m mark) {
	return binary.BigEndian.Uint64(b), mark{
		generation: binary.BigEndian.Uint32(b[8:]),
		term:       binary.BigEndian.Uint64(b[12:]),
		vote:       binary.BigEndian.Uint64(b[20:]),
		lastTerm:   binary.BigEndian.Uint64(b[28:]),
		last:       binary.BigEndian.Uint64(b[36:]),
	}
}

func appendMark(b []byte, group uint64, m mark) []byte {
	b = binary.BigEndian.AppendUint64(b, group)
	b = binary.BigEndian.AppendUint32(b, m.generation)
	for _, v := range [...]uint64{m.term, m.vote, m.lastTerm, m.last} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

func encodeWatermark(sequence uint64, marks map[uint64]mark) []byte {
	b := make([]byte, watermarkHeader, watermarkHeader+len(marks)*watermarkEntry)
	binary.BigEndian.PutUint32(b, watermarkMagic)
	binary.BigEndian.PutUint64(b[8:], sequence)
	binary.BigEndian.PutUint32(b[16:], uint32(len(marks)))
	for group, m := range marks {
		b = appendMark(b, group, m)
	}
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	return b
}

// get returns the mark of a group, as far as one is known.
func (w *watermark) get(group uint64) (mark, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m, ok := w.mu.marks[group]
	return m, ok
}

// promise records what the done functions of changes are about to confirm. written is the mark of the journal.
// promise does not wait for the disk.
func (w *watermark) promise(written uint64, changes ...*change) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	written = max(written, w.mu.marks[ofJournal].last)
	w.mu.marks[ofJournal] = mark{last: written}
	for _, c := range changes {
		if c.sync && w.mu.marks[c.group] != c.mark {
			w.mu.marks[c.group] = c.mark
			w.mu.recent.set(c.group, c.mark, w.sequence, written)
			w.differs()
		}
	}
	return w.mu.recent.write()
}

// differs notes that the next slot is to be written; mu is held.
func (w *watermark) differs() {
	if !w.mu.dirty {
		w.mu.dirty = true
		w.wake()
	}
}

// wake lets the engine's timer look at its interval.
func (w *watermark) wake() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func (w *watermark) forget(group uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ok := w.mu.marks[group]; ok {
		delete(w.mu.marks, group)
		w.mu.recent.forget(group)
		w.differs()
	}
}

// take returns the next slot's content, or nil if nothing changed. Before the slot is
// written, the writes that it promises must be as durable as the mode demands.
func (w *watermark) take() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.mu.dirty {
		return nil
	}
	w.mu.dirty = false
	w.sequence++
	return encodeWatermark(w.sequence, w.mu.marks)
}

// write puts a slot that take returned on disk.
func (w *watermark) write(slot []byte) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	turn := w.sequence % uint64(len(w.slots))
	w.contents[turn] = slot
	f := w.slots[turn]
	if _, err := f.WriteAt(slot, 0); err != nil {
		return fmt.Errorf("raftlog: write watermark: %w", err)
	}
	if err := f.SyncData(); err != nil {
		return fmt.Errorf("raftlog: sync watermark: %w", err)
	}
	return nil
}

// fill writes both slots, so that from now on two unreadable ones mean damage
// and not a first write that was cut short. The slots then have all marks, so the cells begin empty.
// written is the mark of a journal that has just been opened.
func (w *watermark) fill(written uint64) error {
	for range w.slots {
		w.mu.Lock()
		w.mu.marks[ofJournal], w.mu.dirty = mark{last: written}, true
		w.mu.Unlock()
		if err := w.write(w.take()); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	path := w.fs.PathJoin(w.dir, recentFile)
	f, err := w.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("raftlog: create %s: %w", path, err)
	}
	w.mu.recent = recent{file: f, cells: map[uint64]int{}}
	w.mu.recent.grow(firstCells)
	return w.mu.recent.write()
}

func (w *watermark) close() error {
	var errs []error
	for _, f := range append(w.slots[:], w.mu.recent.file) {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}
