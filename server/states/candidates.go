package states

import (
	"bufio"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store/statefile"
)

// candidates are the state files that this server would load into each cluster. A file
// is read to its end before it is chosen, which takes seconds if it is large. Until
// then, a server that asks is told that this one is busy.
type candidates struct {
	mu      sync.Mutex
	sound   map[fileMark]error    // result of reading each file
	asked   map[string]*candidate // by cluster, until a server has fetched it
	reading map[string]bool
}

// candidate is the newest file that can be loaded, or nil if there is none. bad says
// what is wrong with newer files.
type candidate struct {
	file *savedFile
	bad  []string
}

func newCandidates() *candidates {
	return &candidates{sound: map[fileMark]error{}, asked: map[string]*candidate{}, reading: map[string]bool{}}
}

// ask returns the candidate for a cluster, or nil while files are still being read.
func (l *StartLoads) ask(cluster string) *candidate {
	c := l.candidates
	c.mu.Lock()
	defer c.mu.Unlock()
	if found := c.asked[cluster]; found != nil {
		delete(c.asked, cluster)
		return found
	}
	if !c.reading[cluster] {
		c.reading[cluster] = true
		l.options.Go(func() {
			found := l.choose(cluster)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.asked[cluster], c.reading[cluster] = found, false
		})
	}
	return nil
}

// choose finds the newest file that can be loaded.
func (l *StartLoads) choose(cluster string) *candidate {
	list, bad := l.files(cluster)
	found := &candidate{bad: bad}
	slices.SortStableFunc(list, func(a, b *savedFile) int { return -a.age().compare(b.age()) })
	for _, f := range list {
		err := l.loadable(f)
		if err == nil {
			found.file = f
			break
		}
		l.s.options.Logger.Warn("a saved state is passed over", "cluster", cluster, "file", f.name, "err", err)
		found.bad = append(found.bad, l.s.badFile(f.name, err))
	}
	return found
}

// loadable returns an error if --load must not load a file: it is damaged, or some of
// the cluster's stores were not saved into it.
func (l *StartLoads) loadable(f *savedFile) error {
	// The state with which an epoch begins is whole, also if its definition was ahead of it.
	if missing := f.missing(); len(missing) > 0 && l.s.wanted(f.manifest.Cluster) == "" {
		return fault.Newf(perdurepb.Reason_REASON_LOAD_REFUSED, "it was saved without store %s; perdure cluster load loads what it has", strings.Join(missing, ", "))
	}
	l.candidates.mu.Lock()
	err, known := l.candidates.sound[f.mark]
	l.candidates.mu.Unlock()
	if known {
		return err
	}
	if err = l.read(f); !errors.Is(err, errStops) {
		l.candidates.mu.Lock()
		l.candidates.sound[f.mark] = err
		l.candidates.mu.Unlock()
	}
	return err
}

// read reads and checks the whole file. It gives up when the server stops.
func (l *StartLoads) read(f *savedFile) error {
	file, err := l.s.dir.read(f.name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read
	_, _, err = statefile.Verify(bufio.NewReaderSize(&stoppable{l.options.Stopping, file}, chunkBytes), nil)
	return err
}

// errStops ends reading when the server stops.
var errStops = errors.New("the server stops")

// stoppable reads until the server stops.
type stoppable struct {
	stopping func() bool
	in       io.Reader
}

func (r *stoppable) Read(b []byte) (int, error) {
	if r.stopping() {
		return 0, errStops
	}
	return r.in.Read(b)
}
