package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
)

// The reserve grows with the size of the journal, from one unit up to reserveUnits.
const (
	unitsPerSegment = 16
	reserveUnits    = 3 * unitsPerSegment
)

const reservePrefix = "reserve-"

// reserve is room on the disk that an engine keeps for itself: files without content.
// When a write finds the disk full, one of them is removed, and the write is tried
// again. So after publishing has stopped, the log can still make the writes that end a
// shortage: acknowledgements, checkpoints, the release of segments.
//
// Nothing depends on these files. A crash may remove them; the next call of look
// creates them again.
type reserve struct {
	fs    vfs.FS // not the disk: its files would count as written
	dir   string
	unit  int64
	space atomic.Uint32 // a cluster.Space

	spares *spares
	warned atomic.Bool // keepRoom has logged the present shortage; give changes the space without logging

	mu struct {
		sync.Mutex
		names []string
		made  int // number in the last name
		want  int // units
	}
}

// openReserve finds what a former process kept.
func openReserve(fs vfs.FS, dir string, segment int64, spares *spares) (*reserve, error) {
	r := &reserve{fs: fs, dir: dir, unit: max(1, segment/unitsPerSegment), spares: spares}
	r.mu.want = 1
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("raftlog: list %s: %w", dir, err)
	}
	for _, name := range names {
		number := 0
		if !strings.HasPrefix(name, reservePrefix) {
			continue
		}
		if _, err := fmt.Sscanf(name, reservePrefix+"%d", &number); err == nil {
			r.mu.names, r.mu.made = append(r.mu.names, name), max(r.mu.made, number)
		}
	}
	return r, nil
}

// give frees a unit of the reserve, and reports whether there was one.
func (r *reserve) give() (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := len(r.mu.names) - 1
	if n < 0 {
		r.space.Store(uint32(cluster.SpaceNone))
		return false, nil
	}
	name := r.mu.names[n]
	r.mu.names = r.mu.names[:n]
	r.judge(false)
	if err := r.fs.Remove(r.fs.PathJoin(r.dir, name)); err != nil && !oserror.IsNotExist(err) {
		return false, fmt.Errorf("raftlog: remove %s: %w", name, err)
	}
	return true, nil
}

// says returns what space there is.
func (r *reserve) says() cluster.Space { return cluster.Space(r.space.Load()) }

// exhausted reports whether so little room is left that only urgent writes may use
// it.
func (r *reserve) exhausted() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.says() == cluster.SpaceNone && len(r.mu.names) < unitsPerSegment/2
}

// smallSnapshot is how many bytes of a snapshot a replica still receives when it takes no
// more entries.
func (r *reserve) smallSnapshot() int { return int(r.unit * unitsPerSegment / 4) }

// judge sets the space by what is left of the reserve; mu is held.
func (r *reserve) judge(room bool) {
	space := cluster.SpaceEnough
	switch n := len(r.mu.names); {
	case n < r.mu.want/3:
		space = cluster.SpaceNone
	case n < r.mu.want || !room:
		space = cluster.SpaceShort
	}
	r.space.Store(uint32(space))
}

// look adapts the reserve to a journal of used bytes, if the disk has room, and
// determines the space again. It leaves the last of the disk's room to other engines
// and to Pebble.
func (r *reserve) look(used int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.want = max(r.mu.want, int(min(1+used/r.unit, reserveUnits)))
	next := r.unit // the most that the journal takes at once
	if r.mu.want > 1 {
		next *= unitsPerSegment
	}
	for len(r.mu.names) < r.mu.want && r.free(2*r.unit) {
		err := r.make()
		if journal.IsOutOfFiles(err) {
			return nil // a lack of descriptors says nothing about the disk
		}
		if err != nil {
			r.judge(false)
			if journal.IsFull(err) {
				return nil
			}
			return fmt.Errorf("raftlog: keep room for the log: %w", err)
		}
	}
	r.judge(r.free(next))
	return nil
}

// free reports whether the disk has room for so many bytes, as far as is known.
func (r *reserve) free(bytes int64) bool {
	usage, err := r.fs.GetDiskUsage(r.dir)
	return err != nil || usage.AvailBytes >= uint64(bytes)
}

// make adds a unit; mu is held.
func (r *reserve) make() error {
	name := fmt.Sprintf("%s%d", reservePrefix, r.mu.made+1)
	path := r.fs.PathJoin(r.dir, name)
	f, err := r.fs.Create(path, vfs.WriteCategoryUnspecified)
	if journal.IsOutOfFiles(err) && r.spares.give() {
		f, err = r.fs.Create(path, vfs.WriteCategoryUnspecified)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(journal.Reserve(f, 0, r.unit), f.Close()); err != nil {
		return errors.Join(err, r.fs.Remove(path))
	}
	r.mu.made++
	r.mu.names = append(r.mu.names, name)
	return nil
}

// Space returns how much room the disk has for new data.
func (e *Engine) Space() cluster.Space {
	if e.reserve == nil {
		return cluster.SpaceEnough
	}
	return e.reserve.says()
}

// Space is [Engine.Space] of the log's engine.
func (l *Log) Space() cluster.Space { return l.engine.Space() }

// keepRoom refills the reserve and the spare descriptors.
func (e *Engine) keepRoom() error {
	defer e.disk.calls.begin().end() // the reserve calls the disk directly
	if e.reserve == nil || e.journal == nil {
		return nil
	}
	err := e.reserve.look(journalOf(e).journal.Stats().Bytes)
	e.disk.spares.fill()
	if err != nil {
		return err
	}
	short := e.Space() != cluster.SpaceEnough
	warned := e.reserve.warned.Swap(short)
	switch {
	case short && !warned:
		e.opts.Logger.Warn("the disk is nearly full: publishing is refused until messages are acknowledged or there is room", slog.String("dir", e.opts.Dir))
	case warned && !short:
		e.opts.Logger.Info("the disk has room again", slog.String("dir", e.opts.Dir))
	}
	return nil
}
