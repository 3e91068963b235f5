package journal

import "fmt"

// After a failed sync, Linux keeps the data in its cache, and takes it for written. Later
// reads return it, and the next sync succeeds without writing it. So a process that starts
// after one that ended this way may read records that are not on disk, and cannot sync
// them. They would be gone after a power cut, although this process has relied on them.
// Therefore Open writes again what it keeps, unless a record says that it was on disk.
// Usually that is the little that was appended since the sync before the last one.

// rewrite writes the records of a segment again from sequence known on. The caller syncs.
func (j *Journal) rewrite(s *scan, known uint64) error {
	if s.next <= known {
		return nil
	}
	w := j.window(s.name, s.file)
	header, err := w.bytes(0, segmentHeader)
	if err != nil {
		return err
	}
	if h, wrong := parseHead(header); wrong != "" || h != s.head {
		return s.changed(0)
	}
	if s.head.first >= known {
		if _, err := s.file.WriteAt(header, 0); err != nil {
			return fmt.Errorf("journal: write %s again: %w", s.name, err)
		}
	}
	at, next, chain := int64(segmentHeader), s.head.first, s.head.chain
	if l := s.resumed; l != nil { // all before it was on disk
		at, next, chain = l.at, l.sequence, l.chain
	}
	for ; at < s.end; next++ {
		b, err := w.bytes(at, recordHeader)
		if err != nil {
			return err
		}
		_, f, ok := parseRecord(b, s.nonce)
		if !ok || f.sequence != next || f.chain != chain {
			return s.changed(at)
		}
		size := recordSize(int(f.length))
		if next >= known {
			if b, err = w.bytes(at, int(size)); err != nil {
				return err
			}
			// The system may have dropped the data from its cache since it was read.
			if !f.holds(b[recordHeader:recordHeader+int(f.length)]) && !s.found.damaged(at) {
				return s.changed(at)
			}
			if _, err := s.file.WriteAt(b, at); err != nil {
				return fmt.Errorf("journal: write %s again: %w", s.name, err)
			}
		}
		at, chain = at+size, f.sum
	}
	return nil
}

// changed returns the error for a record that could be read before.
func (s *scan) changed(at int64) error {
	return fmt.Errorf("journal: %s returns other data at byte %d than a moment ago: the disk is failing; start again, and replace the disk if this repeats", s.name, at)
}
