package backups

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/perdure/perdure/client/backup"
)

// A restore reads each state three times or more: it checks the file, the servers check it, and they load it. A spool downloads
// it once, and serves the further reads from a temporary file. That is only a saving: without room, each read is a download.

// roomFactor is how many times the files must fit on the disk. A server may load them onto the same one.
const roomFactor = 4

// spool is a folder that keeps the states which were read to their end, once begin was called.
type spool struct {
	backup.Folder
	dir string // of the temporary files; empty: it keeps none

	mu struct {
		sync.Mutex
		kept map[string]*spooled
	}
}

// KeepDownloads makes the choice keep its states in temporary files until Close. size is what they need. After an error, the choice still
// works, and downloads a state each time.
func (c *Choice) KeepDownloads(size uint64) error { return c.files.begin(size) }

// Close removes the temporary files.
func (c *Choice) Close() { c.files.close() }

func (s *spool) begin(size uint64) error {
	if !InBucket(s.String()) {
		return nil
	}
	dir := os.TempDir()
	if info, err := os.Stat("/var/tmp"); err == nil && info.IsDir() && os.Getenv("TMPDIR") == "" {
		dir = "/var/tmp" // many systems keep /tmp in memory
	}
	probe, err := newSpooled(dir)
	if err != nil {
		return err
	}
	probe.remove()
	if freeBytes(dir)/roomFactor < size {
		return fmt.Errorf("%s has less than %d MiB free", dir, roomFactor*size>>20+1)
	}
	s.dir, s.mu.kept = dir, map[string]*spooled{}
	return nil
}

func (s *spool) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.mu.kept {
		f.remove()
	}
	s.mu.kept = nil
}

// Open implements [backup.Folder].
func (s *spool) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	s.mu.Lock()
	kept := s.mu.kept[name]
	s.mu.Unlock()
	if kept != nil {
		return io.NopCloser(io.NewSectionReader(kept.file, 0, kept.size)), nil
	}
	in, err := s.Folder.Open(ctx, name)
	if err != nil || s.dir == "" || !strings.Contains(name, ".state") {
		return in, err
	}
	to, _ := newSpooled(s.dir) // without it, the next read is a download too
	return &spooling{ReadCloser: in, spool: s, name: name, to: to}, nil
}

// keep takes a whole file over.
func (s *spool) keep(name string, f *spooled) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.kept == nil || s.mu.kept[name] != nil {
		f.remove()
		return
	}
	s.mu.kept[name] = f
}

// spooled is a temporary file. Where the system allows it, the file has no name, so a killed program leaves nothing behind.
type spooled struct {
	file  *os.File
	size  int64
	named bool
}

func newSpooled(dir string) (*spooled, error) {
	f, err := os.CreateTemp(dir, "perdure-download-*")
	if err != nil {
		return nil, err
	}
	return &spooled{file: f, named: os.Remove(f.Name()) != nil}, nil
}

func (f *spooled) remove() {
	_ = f.file.Close() // nobody needs its content
	if f.named {
		_ = os.Remove(f.file.Name())
	}
}

// spooling copies a download while it is read.
type spooling struct {
	io.ReadCloser
	spool *spool
	name  string
	to    *spooled // nil after its end or a failure
}

// Read implements [io.Reader].
func (s *spooling) Read(b []byte) (int, error) {
	n, err := s.ReadCloser.Read(b)
	if s.to == nil {
		return n, err
	}
	s.to.size += int64(n)
	if _, failed := s.to.file.Write(b[:n]); failed != nil {
		s.to.remove()
		s.to = nil
	} else if err == io.EOF {
		s.spool.keep(s.name, s.to)
		s.to = nil
	}
	return n, err
}

// Close implements [io.Closer].
func (s *spooling) Close() error {
	if s.to != nil {
		s.to.remove()
		s.to = nil
	}
	return s.ReadCloser.Close()
}
