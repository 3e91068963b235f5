package journal

import (
	"errors"
	"slices"
)

// The file system may need long to create or rename a file, above all while it frees blocks. No append should wait for that.
// So Prepare makes the files of the next segment early, and the append that fills a segment only writes to them.
//
// Invariant: a prepared segment has no header. A crash thus leaves what a crash in the middle of roll leaves, and Open drops the file.
//
// Example: segment 7 is half full, and Prepare renames a spare to segment 8. Later, an append ends 7, and writes the header of 8.

// Prepare makes the files of the next segment, if the current one is half full. It may run beside all other methods.
// Without Prepare, the append that needs the files makes them. If the error is ErrNoRoom, nothing has changed.
func (j *Journal) Prepare() error {
	j.releases.Lock()
	defer j.releases.Unlock()
	w := &j.write
	w.Lock()
	due := w.err == nil && w.cur != nil && w.cur.size >= j.opts.SegmentBytes/2
	w.Unlock()
	if !due {
		return nil
	}
	return j.prepare(j.opts.SegmentBytes)
}

// prepare makes the files of the next segment, unless they exist. It takes a spare file if there is one.
// A new file reserves up to ahead bytes.
func (j *Journal) prepare(ahead int64) error {
	j.creates.Lock()
	defer j.creates.Unlock()
	f := &j.files
	f.RLock()
	done, spare := f.prepared != nil, ""
	s := &segment{number: f.last + 1, name: segmentName(f.last + 1)}
	if n := len(f.spares); n > 0 {
		spare = f.spares[n-1]
	}
	f.RUnlock()
	if done {
		return nil
	}
	var err error
	if spare != "" {
		err = j.reuse(s, spare, ahead)
	} else {
		err = j.begin(s, ahead)
	}
	if err != nil {
		return err
	}
	s.headCopy = j.createHead(s.number)
	f.Lock()
	defer f.Unlock()
	f.spares = slices.DeleteFunc(f.spares, func(name string) bool { return name == spare })
	f.last = s.number
	f.prepared = s
	return nil
}

// create adds the next segment to the journal. The caller holds write. If the error is ErrNoRoom, nothing has changed.
func (j *Journal) create() (*segment, error) {
	ahead := j.opts.SegmentBytes
	if j.write.cur == nil {
		ahead = min(idleBytes, ahead)
	}
	err := j.prepare(ahead)
	if err != nil {
		return nil, err
	}
	j.write.named = true
	f := &j.files
	f.Lock()
	defer f.Unlock()
	s := f.prepared
	f.prepared = nil
	f.segments[s.number] = s
	return s, nil
}

// unprepare turns a prepared segment into a spare. The caller holds releases, and the journal refuses writes.
func (j *Journal) unprepare() error {
	f := &j.files
	f.Lock()
	s := f.prepared
	f.prepared = nil
	f.Unlock()
	if s == nil {
		return nil
	}
	var err error
	if s.headCopy != nil {
		err = s.headCopy.Close()
	}
	return errors.Join(err, j.dispose(s))
}
