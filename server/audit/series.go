package audit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// series is a file of records, with its older files. The writer of its Log owns it.
type series struct {
	options Options
	file    *os.File // nil before the first record, and after a failure
	size    int64
	looked  time.Time
	torn    bool // the last line is incomplete
	missing int  // records that could not be written
}

func (s *series) open() error {
	if info, err := os.Stat(s.options.Path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", s.options.Path) // to open a pipe could wait for ever
	}
	f, err := os.OpenFile(s.options.Path, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	s.file, s.size, s.torn = f, info.Size(), false
	if s.size > 0 { // a process that was killed may have written half a line
		last := make([]byte, 1)
		_, err := f.ReadAt(last, s.size-1)
		s.torn = err != nil || last[0] != '\n'
	}
	return nil
}

// write writes a record, and before it how many could not be written.
func (s *series) write(r Record, now time.Time) {
	lines := s.line(r, now)
	if s.missing > 0 {
		lines = append(s.line(Record{Action: "records lost", Outcome: Failed, Missing: s.missing}, now), lines...)
	}
	if err := s.append(lines, now); err != nil {
		s.missing++
		s.options.Logger.Error("the audit log cannot be written; the server continues, and records are missing",
			"file", s.options.Path, "missing", s.missing, "err", err)
		return
	}
	s.missing = 0
}

func (s *series) line(r Record, now time.Time) []byte {
	r.Time, r.Server = now.UTC(), s.options.Server
	return r.line()
}

func (s *series) append(lines []byte, now time.Time) error {
	if now.Sub(s.looked) >= lookPause {
		s.looked = now
		s.follow()
	}
	if s.file == nil {
		if err := s.open(); err != nil {
			return err
		}
	}
	if s.size > 0 && s.size+int64(len(lines)) > s.options.size {
		if err := s.rotate(); err != nil {
			return err
		}
	}
	if s.torn {
		lines = append([]byte{'\n'}, lines...)
	}
	n, err := s.file.Write(lines)
	s.size += int64(n)
	if n > 0 {
		s.torn = err != nil
	}
	return err
}

// follow closes the file if another program has moved or removed it. Then a new one begins.
func (s *series) follow() {
	if s.file == nil {
		return
	}
	mine, err := s.file.Stat()
	if err != nil {
		return
	}
	if named, err := os.Stat(s.options.Path); errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(mine, named) {
		_ = s.file.Close() // everything is written
		s.file = nil
	}
}

// rotate begins a new file, and removes the oldest one.
func (s *series) rotate() error {
	err := s.file.Close()
	s.file = nil
	name := func(i int) string {
		if i == 0 {
			return s.options.Path
		}
		return fmt.Sprintf("%s.%d", s.options.Path, i)
	}
	for i := s.options.files - 2; i >= 0 && err == nil; i-- {
		if err = os.Rename(name(i), name(i+1)); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("begin a new file in %s: %w", filepath.Dir(s.options.Path), err)
	}
	return s.open()
}

func (s *series) close() error {
	if s.file == nil {
		return nil
	}
	return errors.Join(s.file.Sync(), s.file.Close())
}
