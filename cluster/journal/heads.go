package journal

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// No record of a segment is readable without the nonce in its header. So each header has a copy in a small file beside its segment.
// Nothing depends on a copy while the header is whole: the journal never syncs one, and continues without one if the disk is full.

const headSuffix = ".head"

func headName(number uint64) string { return fmt.Sprintf("%016x%s", number, headSuffix) }

// copyOf returns the copy of a segment's header, if it is whole.
func (j *Journal) copyOf(number uint64) (h head, ok bool) {
	file, err := j.opts.FS.Open(j.path(headName(number)))
	if err != nil {
		return h, false
	}
	b := make([]byte, segmentHeader)
	_, err = io.ReadFull(file, b)
	h, wrong := parseHead(b)
	return h, errors.Join(err, file.Close()) == nil && wrong == "" && h.number == number
}

// keepHead writes the copy of a header.
func (j *Journal) keepHead(h head) {
	path := j.path(headName(h.number))
	_ = j.opts.FS.Rename(j.path(spareHead), path) // without a spare, the next call creates the file
	file, err := j.opts.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, _ = file.Write(h.append(nil))
		_ = file.Close()
	}
}

// dropHead removes the copy of a header. After a failure, the next opening does that.
func (j *Journal) dropHead(number uint64) { _ = j.opts.FS.Remove(j.path(headName(number))) }

// readHead returns the header of a segment, or the zero value. It repairs a damaged header from its copy, if that header was written:
// all records below the sequence known were. Otherwise a power cut may have left the copy without its segment's content.
func (j *Journal) readHead(s *segment, known uint64) (head, error) {
	b := make([]byte, segmentHeader)
	if err := readUpTo(s.name, s.file, b, 0); err != nil {
		return head{}, err
	}
	if h, wrong := parseHead(b); wrong == "" && h.number == s.number {
		return h, nil
	}
	h, ok := j.copyOf(s.number)
	if !ok || !j.opts.SkipsDamage || h.first >= known {
		return head{}, nil
	}
	if _, err := s.file.WriteAt(h.append(nil), 0); err != nil {
		return head{}, fmt.Errorf("journal: repair the header of %s: %w", s.name, err)
	}
	j.mended = append(j.mended, s.number)
	return h, nil
}

// Mended returns the segments whose headers Open has repaired.
func (j *Journal) Mended() []uint64 { return slices.Clone(j.mended) }

// tidyHeads gives each whole header its copy, and removes the copies of segments that are gone.
func (j *Journal) tidyHeads(copies []uint64) {
	for _, number := range copies {
		if j.files.segments[number] == nil {
			j.dropHead(number)
		}
	}
	for number, s := range j.files.segments {
		if h, _ := j.copyOf(number); s.head != h && s.head.number == number {
			j.keepHead(s.head)
		}
	}
}
