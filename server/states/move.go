package states

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// movingSuffix marks the state of a store that moves to another group. No cluster loads
// such a file by itself.
const movingSuffix = ".moving"

// FileOfMove returns the name for the state of a store that moves. store is its id in the service's cluster.
func FileOfMove(cluster, service string, store uint64) string {
	suffix := fmt.Sprintf(".%d%s", store, movingSuffix)
	return fileStem(cluster, service, len(suffix)) + suffix
}

// SaveStore saves a sealed store into the state directory. It returns the hash of the
// state.
func (s *States) SaveStore(ctx context.Context, t *Target, file, name string) (hash string, err error) {
	s.Remove(file)
	v := &saving{s: s, t: t, m: &perdurepb.SaveClusterRequest{ToServer: true, Online: true, Stores: []string{name}}, own: true, file: file}
	return v.hash(ctx)
}

// LoadStore loads a file of the state directory into stores of t that are unused. They continue the lineages,
// which are by name. load names the load. If an earlier leader has begun it, LoadStore begins again: that leader
// may have had another file, because the time in it differs.
func (s *States) LoadStore(ctx context.Context, t *Target, file string, load uint64, lineages map[string]uint64) error {
	var begun uint64
	if err := t.Do(ctx, func(svc *service.Core) { begun, _ = svc.Load() }); err != nil {
		return err
	}
	if begun == load {
		if err := t.carryOut(ctx, store.AppendLoadAbort(nil, load)); err != nil {
			return err
		}
	}
	f, err := s.dir.read(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	return s.loadFile(ctx, t, f, &perdurepb.LoadOpen{Cluster: t.Cluster.Name, Load: load}, lineages)
}

// loadFile loads an open file in the same way as a client does.
func (s *States) loadFile(ctx context.Context, t *Target, file *os.File, open *perdurepb.LoadOpen, lineages map[string]uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	x := &loading{s: s, t: t, open: open, lineages: lineages}
	x.verified = func(*perdurepb.LoadVerified) error { return nil }
	x.in = s.receive(ctx, new(atomic.Uint64), framesOf(file))
	_, err := x.run(ctx)
	return err
}

// fileOfAMove matches the names of FileOfMove, also of unfinished files.
var fileOfAMove = regexp.MustCompile(`\.(\d+)\` + movingSuffix + `(\.new)?$`)

// RemoveMoves deletes the files that interrupted moves have left, except those of the stores that keep names.
func (s *States) RemoveMoves(keep func(store uint64) bool) {
	entries, _ := os.ReadDir(s.options.Dir) // there is no directory before something was saved
	for _, e := range entries {
		if m := fileOfAMove.FindStringSubmatch(e.Name()); m != nil {
			if id, err := strconv.ParseUint(m[1], 10, 64); err == nil && !keep(id) {
				_ = os.Remove(filepath.Join(s.options.Dir, e.Name())) // the next start tries again
			}
		}
	}
}

// Remove deletes a file that [States.SaveStore] has made, if it exists.
func (s *States) Remove(file string) {
	if !strings.HasSuffix(file, movingSuffix) {
		return
	}
	root, err := s.dir.open()
	if err != nil {
		return // a later attempt replaces the file
	}
	_ = root.Remove(file)
	_ = root.Close()
}
