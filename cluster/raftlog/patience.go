package raftlog

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
)

// A full disk and a lack of descriptors are temporary, and the engine notices both
// before anything is lost: the system reports how much it has written, or that it has
// opened no file. So the engine retries operations that failed for one of these
// reasons, unlike any other failure. First it uses what it has kept for this case: a
// unit of its reserve, or a spare descriptor.

const (
	// spareFiles are the descriptors that an engine keeps for files that it must open
	// when the process has no other.
	spareFiles = 16
	// roomEvery is how often the engine looks whether the disk has room again.
	roomEvery = 50 * time.Millisecond
	// complainEvery is the minimum time between two log lines about that.
	complainEvery = 10 * time.Second
	// tableTries is how often the engine retries a write to a table. Then Pebble itself
	// tries again.
	tableTries = 20
	// creationTries is how often a new engine retries a write to Pebble's log: for half a minute. It has
	// no reserve yet, and its server cannot stop meanwhile.
	creationTries = 600
)

// again reports whether to retry an operation on a file that failed with err. If the
// engine has no reserve left, again waits first. It does not wait while the engine
// opens existing data, nor for files of the journal, which would hold its locks meanwhile; but see [diskFile.again].
func (d *disk) again(name string, err error, tries int) bool {
	if d.gives(err) {
		return true
	}
	patient := d.patient.Load() || d.creating.Load() && isLogFile(name) && tries < creationTries
	if !journal.IsFull(err) && !journal.IsOutOfFiles(err) || !patient || isJournalFile(name) {
		return false
	}
	return d.wait(name, err, tries)
}

// EndPatience lets operations that find no room fail, instead of waiting. A server
// calls it when it stops. If a write of the log fails then, the process ends; nothing
// of that write was confirmed.
func (e *Engine) EndPatience() { e.disk.patient.Store(false) }

// gives frees a unit of the reserve or a descriptor, depending on err. It reports
// whether that can help.
func (d *disk) gives(err error) bool {
	switch {
	case journal.IsFull(err) && d.reserve != nil:
		gave, failed := d.reserve.give()
		if failed != nil {
			d.opts.Logger.Error("log engine: the reserve cannot be used", slog.Any("err", failed))
		}
		return gave
	case journal.IsOutOfFiles(err):
		return d.spares.give()
	}
	return false
}

// wait lets some time pass. It reports whether to try again.
func (d *disk) wait(name string, err error, tries int) bool {
	if now := time.Now().UnixNano(); now-d.complained.Load() > int64(complainEvery) {
		d.complained.Store(now)
		d.opts.Logger.Warn("log engine: waits for room on the disk, or for descriptors", slog.String("path", name), slog.Any("err", err))
	}
	time.Sleep(roomEvery)
	return tries < tableTries || !strings.HasSuffix(name, ".sst")
}

// open opens a file with f.
func (d *disk) open(name string, f func() (vfs.File, error)) (vfs.File, error) {
	file, err := d.openWatched(f)
	for tries := 0; err != nil && d.again(name, err, tries); tries++ {
		file, err = d.openWatched(f)
	}
	return file, err
}

// spares are open files that nobody needs. Closing one lets another be opened.
type spares struct {
	open func() (vfs.File, error)

	given atomic.Bool // some were closed, and not all were opened again

	mu    sync.Mutex
	files []vfs.File
	ended bool
}

// give closes a file, and reports whether there was one.
func (s *spares) give() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.files) - 1
	if n < 0 {
		return false
	}
	s.given.Store(true)
	_ = s.files[n].Close() // nothing was written to it
	s.files = s.files[:n]
	return true
}

// fill opens the missing files, as far as possible.
func (s *spares) fill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.files) < spareFiles && !s.ended {
		f, err := s.open()
		if err != nil {
			return
		}
		s.files = append(s.files, f)
	}
	s.given.Store(false)
}

// refill calls fill if files are missing.
func (s *spares) refill() {
	if s.given.Load() {
		s.fill()
	}
}

func (s *spares) close() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	for s.give() {
	}
}
