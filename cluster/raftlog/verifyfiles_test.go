//go:build unix

package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testtier"
)

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newPairOnDisk has real files of each kind. No other member helps.
func newPairOnDisk(t *testing.T, mode Mode) *pair {
	p := &pair{other: newSubject(t, testOptions(t, Memory, vfs.NewMem())), away: errors.New("it is away")}
	o := testOptions(t, mode, vfs.Default)
	o.Dir, o.Members, o.Logger = filepath.Join(t.TempDir(), "log"), p, nil
	o.tune = func(o *pebble.Options) { o.DisableAutomaticCompactions, o.DisableTableStats = true, true }
	p.engineSubject = newSubject(t, o)
	for i := uint64(1); i < pairEntries; i++ {
		p.both(1, i, pairEntry(i, 1))
		if i == 20 {
			p.checkpoint(15, 15)
			p.Reopen()
		}
	}
	p.checkpoint(30, 30)
	succeed(t, p.engine.note())
	return p
}

func verifyFiles(t *testing.T, e *Engine) FileReport {
	t.Helper()
	r, err := e.VerifyFiles(t.Context(), func(int) error { return nil })
	if err != nil {
		t.Error(err)
	}
	return r
}

func wantSoundFiles(t *testing.T, e *Engine) {
	t.Helper()
	if r, err := e.RestoreSegments(); err != nil || len(r.Restored)+len(r.Damaged) > 0 {
		t.Errorf("%+v, %v", r, err)
	}
	if r := verifyFiles(t, e); len(r.Restored)+len(r.Damaged)+len(r.Endangered) > 0 {
		t.Errorf("%+v", r)
	}
}

// harm does something to the last file that matches a pattern, and returns its path.
func (p *pair) harm(pattern, how string) string {
	paths, err := filepath.Glob(filepath.Join(p.opts.Dir, pattern))
	succeed(p.t, err)
	path := slices.Max(paths)
	b, err := os.ReadFile(path)
	succeed(p.t, err)
	switch how {
	case "deleted":
		succeed(p.t, os.Remove(path))
		return path
	case "replaced":
		succeed(p.t, os.Remove(path))
	case "changed":
		b[20] ^= 1
	case "cut":
		b = b[:10]
	}
	succeed(p.t, os.WriteFile(path, b, 0o600))
	return path
}

func restoresAll(t *testing.T, patterns []string, harms ...string) {
	for i, pattern := range patterns {
		for k, how := range harms {
			t.Run(pattern+" "+how, func(t *testing.T) {
				p := newPairOnDisk(t, []Mode{Sync, Async}[(i+k)%2])
				wantSoundFiles(t, p.engine)
				path := p.harm(pattern, how)
				if r := verifyFiles(t, p.engine); !slices.Equal(r.Restored, []string{path}) || len(r.Damaged) > 0 {
					t.Fatalf("%+v", r)
				}
				// Later writes must reach the new file.
				p.both(1, pairEntries, pairEntry(pairEntries, 1))
				for applied := uint64(31); applied < 34; applied++ {
					p.checkpoint(applied, applied)
					succeed(t, p.engine.note(), journalOf(p.engine).db.Flush())
				}
				wantSoundFiles(t, p.engine)
				p.wantWholeAlone()
			})
		}
	}
}

func TestVerifyFilesRestores(t *testing.T) {
	restoresAll(t, []string{"data/journal/*01.seg", "data/journal/*.seg"}, "deleted", "replaced", "changed")
	restoresAll(t, []string{"watermark.0", "watermark.1", recentFile}, "deleted", "replaced", "changed", "cut")
	restoresAll(t, []string{registryFile, "data/*.sst"}, "deleted", "changed")
}

func TestVerifyFilesRestoresAWholeJournal(t *testing.T) {
	p := newPairOnDisk(t, Sync)
	succeed(t, os.RemoveAll(filepath.Join(p.opts.Dir, dataDir, journalDir)))
	_, err := p.engine.RestoreSegments()
	succeed(t, err)
	p.both(1, pairEntries, pairEntry(pairEntries, 1))
	p.wantWholeAlone()
}

func TestVerifyFilesReportsATableThatNoCacheHas(t *testing.T) {
	for _, how := range []string{"deleted", "changed", "cut"} {
		p := newPairOnDisk(t, Sync)
		succeed(t, journalOf(p.engine).db.Flush())
		path := p.harm("data/*.sst", how)
		if r := verifyFiles(t, p.engine); len(r.Damaged) != 1 || !strings.HasPrefix(r.Damaged[0], path) || len(r.Restored) > 0 {
			t.Errorf("%s: %+v", how, r)
		}
	}
}

func TestVerifyFilesLeavesAnotherDirectoryAlone(t *testing.T) {
	p := newPairOnDisk(t, Sync)
	dir := p.opts.Dir
	succeed(t, os.Rename(dir, dir+".moved"))
	for range 2 { // without a directory, and with a copy
		if r := verifyFiles(t, p.engine); !r.Displaced || len(r.Damaged) != 1 || len(r.Restored) > 0 {
			t.Errorf("%+v", r)
		}
		succeed(t, os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(dir+".moved")), os.Remove(filepath.Join(dir, lockFile)))
	}
	succeed(t, os.RemoveAll(dir), os.Rename(dir+".moved", dir))
	wantSoundFiles(t, p.engine)
}

// No reader of entries meets the record of a hard state. Without it, an opening fences the copy.
func TestVerifyFilesSavesAHardState(t *testing.T) {
	for _, at := range []int64{9, 60} { // in the header, and in the data
		p := newPair(t, Sync, Memory)
		j := journalOf(p.engine).journal
		succeed(t, j.Leave(j.Current()))
		p.both(2, pairEntries) // the first record of its segment
		f, err := p.opts.FS.OpenReadWrite(j.Path(j.Current()), vfs.WriteCategoryUnspecified)
		succeed(t, err)
		const segmentHeader = 48
		_, err = f.WriteAt([]byte{0xff}, segmentHeader+at)
		succeed(t, err, f.Close())
		wantSoundFiles(t, p.engine)
		if p.engine.Metrics().Damage != 1 {
			t.Error("the damage was not found")
		}
		p.wantWholeAlone()
		if p.engine.Metrics().Damage != 0 {
			t.Error("the opening has met the damage")
		}
	}
}

// The report names a copy if, and only if, an opening fences it.
func TestVerifyFilesForeseesTheFence(t *testing.T) {
	for _, index := range []uint64{1, 2, 30, 31, pairEntries} {
		for _, at := range []int{9, 100} {
			p := newPair(t, Sync, Memory)
			p.away = errors.New("it is away")
			p.checkpoint(30, 1)
			spoil(p.engineSubject, index, at, 1)
			foreseen := verifyFiles(t, p.engine).Endangered[7] != nil && p.log.FencingEntry() == index
			succeed(t, p.engine.Close())
			p.open()
			l, err := p.engine.Open(7)
			succeed(t, err)
			if err := errors.Join(l.MayHaveForgotten(), l.RepairUnapplied(false)); foreseen != (err != nil) {
				t.Errorf("entry %d, byte %d: foreseen %v, and the opening says %v", index, at, foreseen, err)
			}
		}
	}
}

func TestDeletedFilesThatNobodyNeedsStopNothing(t *testing.T) {
	r := newJournalRig(t, Sync)
	for range 10 {
		r.flow(30)
		const dir = "log/data/journal/"
		names, err := r.opts.FS.List(dir)
		succeed(t, err)
		for _, name := range names {
			succeed(t, r.opts.FS.Remove(dir+name))
		}
	}
	verifyFiles(t, r.engine)
	r.reopen()
}

func TestLackOfDescriptorsIsNotDamage(t *testing.T) {
	var left atomic.Int64
	s := newSubject(t, testOptions(t, Sync, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && left.Add(-1) == 0 {
			return syscall.EMFILE
		}
		return nil
	}))))
	for n := range int64(15) {
		left.Store(n + 1)
		r, err := s.engine.VerifyFiles(t.Context(), func(int) error { return nil })
		if err != nil && !Inconclusive(err) || len(r.Damaged)+len(r.Restored) > 0 {
			t.Errorf("%+v, %v", r, err)
		}
	}
	left.Store(0)
}

// Segments fill, move and are reused. Pebble flushes, compacts, and changes its manifest. Copies come and go.
func TestBusyEngineHasSoundFiles(t *testing.T) {
	for _, mode := range []Mode{Sync, Async} {
		o := testOptions(t, mode, vfs.Default)
		o.Dir, o.SyncInterval, o.MemTableBytes, o.Logger, o.eager = t.TempDir(), time.Millisecond, 64<<10, nil, true
		o.tune = func(o *pebble.Options) { o.MaxManifestFileSize = 1 }
		s := newSubject(t, o)
		var checkers sync.WaitGroup
		var checks atomic.Int64
		var done atomic.Bool
		for range 2 {
			checkers.Go(func() {
				for !done.Load() {
					wantSoundFiles(t, s.engine)
					checks.Add(1)
				}
			})
		}
		for i := uint64(1); !t.Failed() && i < uint64(testtier.Size(2000, 10000)); i += 10 {
			appendBodies(s.log.Log, i, i+9)
			s.Settle()
			page := cluster.Page{Key: fmt.Append(nil, i%70), Value: make([]byte, 10<<10)}
			err := s.log.Checkpoint(cluster.Checkpoint{Applied: i + 9, First: i + 10, Pages: []cluster.Page{page}, Dead: []cluster.Range{{Lo: i, Hi: i + 9}}})
			if i%100 == 1 {
				err = errors.Join(err, s.engine.Remove(8), create(s.engine, 8, 1))
			}
			if err != nil {
				t.Error(err)
			}
		}
		done.Store(true)
		checkers.Wait()
		if m := s.engine.Metrics(); m.Damage > 0 || m.Flushes == 0 {
			t.Error(m)
		}
		t.Log(checks.Load(), "checks;", s.engine.Metrics())
	}
}
