package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
)

// Copy says which group and replica a log belongs to.
type Copy struct {
	ReplicaID uint64
	Epoch     uint16
	Voters    []uint64 // when it was created; the ConfState has the present ones
}

// Group is a copy that an engine holds.
type Group struct {
	ID   uint64
	Copy Copy
}

// Engine keeps the copies of all groups of one durability mode. Its methods may
// be called from any goroutine.
type Engine struct {
	opts      Options
	disk      *disk
	reserve   *reserve // nil in mode memory
	lock      io.Closer
	shelf     shelf
	journal   shelf       // see journalOf; nil in mode memory
	unsynced  atomic.Bool // a log has taken a checkpoint since the last SyncCheckpoints
	watermark *watermark  // nil in mode memory
	queue     *queue      // nil unless mode sync
	lag       lag         // holds nothing unless mode async
	beside    beside
	cache     cache
	appends   atomic.Uint64
	entries   atomic.Uint64
	repaired  atomic.Uint64 // entries
	verified  atomic.Uint64 // bytes

	stop     func()       // ends and joins the timer
	interval atomic.Int64 // Options.SyncInterval as it is now

	mu struct {
		sync.Mutex
		registry *registry
		existed  map[uint64]bool // copies from before this open, not replaced since
		logs     map[uint64]*Log
		closed   bool
	}
}

// journalOf returns the shelf of an engine that has a journal, and otherwise nil.
//
// Go compiles a generic type again in each package that can reach it through fields or methods, even private ones.
// Pebble has about 2,000 generic functions. So no exported type of this package leads to a type of Pebble's database.
// For example, Engine.journal is an interface, and this function is not a method.
func journalOf(e *Engine) *journalShelf {
	s, _ := e.journal.(*journalShelf)
	return s
}

// Create makes a new, empty local copy of a group and returns its log, with c's
// voters as its configuration. A former copy of the group is removed by the same
// step; its Log is closed. When Create returns, the copy is durable, or in mode
// memory the record that it existed is.
func (e *Engine) Create(group uint64, c Copy) (*Log, error) {
	if group == 0 || c.ReplicaID == 0 {
		return nil, fmt.Errorf("raftlog: create group %d replica %d: ids begin at 1", group, c.ReplicaID)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.judgeOrphans()
	if e.mu.closed {
		return nil, ErrClosed
	}
	if cluster.AssignedByGroup(c.ReplicaID) {
		if err := e.mu.registry.raise(replacedFormat, e.disk, e.opts.Dir); err != nil {
			return nil, err
		}
	}
	copies, err := e.shelf.copies()
	if err != nil {
		return nil, err
	}
	e.detach(group)
	c.Voters = slices.Clone(c.Voters)
	generation := e.shelf.generation()
	first := edge{first: 1, conf: &pb.ConfState{Voters: c.Voters}}
	e.shelf.commit([]*change{{
		group:      group,
		generation: generation,
		record:     &copyRecord{generation: generation, copy: c},
		edge:       &first,
		drop:       copies[group].generation,
	}}, true)
	if err := e.flush(); err != nil {
		return nil, err
	}
	if e.watermark != nil {
		e.watermark.forget(group)
	}
	e.mu.registry.put(group, c)
	e.mu.registry.Next = generation + 1
	delete(e.mu.existed, group)
	if err := e.mu.registry.save(e.disk, e.opts.Dir); err != nil {
		return nil, err
	}
	v := view{generation: generation, first: 1, conf: first.conf}
	v.terms.add(0, 0)
	l := newLog(e, group, c, v)
	e.mu.logs[group] = l
	return l, nil
}

// Open returns the log of a group, or ErrNoCopy. Damage is a CorruptError. The
// recovered log is as durable as the mode promises. Opening a group again returns the
// same Log.
func (e *Engine) Open(group uint64) (*Log, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.judgeOrphans()
	if e.mu.closed {
		return nil, ErrClosed
	}
	if l := e.mu.logs[group]; l != nil {
		return l, nil
	}
	copies, err := e.shelf.copies()
	if err != nil {
		return nil, err
	}
	known := e.mu.registry.find(group)
	r, ok := copies[group]
	if !ok {
		if known == nil {
			return nil, fmt.Errorf("%w: group %d", ErrNoCopy, group)
		}
		return e.openGone(known)
	}
	v, err := e.recoverCopy(group, copies)
	if err != nil {
		var corrupt *CorruptError
		if errors.As(err, &corrupt) {
			corrupt.Group = group
			if known != nil && known.Forgot == "" {
				// Record it now: the damaged data may be deleted before the next opening.
				known.Forgot = corrupt.Error()
				err = errors.Join(err, e.mu.registry.save(e.disk, e.opts.Dir))
			}
		}
		return nil, err
	}
	if known != nil && known.Forgot == "" && e.mu.existed[group] {
		if why := e.judge(group, v); why != "" {
			known.Forgot = why
			if err := e.mu.registry.save(e.disk, e.opts.Dir); err != nil {
				return nil, err
			}
		}
	}
	damaged := journalOf(e).foundDamaged(r.generation)
	if known != nil && known.Forgot != "" {
		if err := e.shorten(known, &v, damaged); err != nil {
			return nil, err
		}
	}
	l := newLog(e, group, r.copy, v)
	if known != nil {
		l.mu.forgot = known.Forgot
	}
	for _, found := range damaged {
		l.note(found)
	}
	e.mu.logs[group] = l
	return l, nil
}

// openGone returns an empty log for a copy that is known to have existed but has
// nothing left on disk.
func (e *Engine) openGone(known *registryCopy) (*Log, error) {
	if known.Forgot == "" {
		known.Forgot = "the engine has no record of it any more, so its files are damaged or were removed"
		if err := e.mu.registry.save(e.disk, e.opts.Dir); err != nil {
			return nil, err
		}
	}
	v := view{first: 1, conf: &pb.ConfState{}}
	v.terms.add(0, 0)
	l := newLog(e, known.Group, known.copy(), v)
	l.mu.forgot = known.Forgot
	e.mu.logs[known.Group] = l
	return l, nil
}

// judge says why a recovered copy must have forgotten something, or "".
func (e *Engine) judge(group uint64, v view) string {
	if v.hole != 0 {
		return fmt.Sprintf("the disk has lost the header of a record near entry %d", v.hole)
	}
	if v.applied > v.last {
		return fmt.Sprintf("its state is of entry %d, and its log ends with entry %d", v.applied, v.last)
	}
	if v.hard.commit > v.last {
		return fmt.Sprintf("it knows entry %d to be committed, and its log ends with entry %d", v.hard.commit, v.last)
	}
	if m, ok := e.watermark.get(group); ok {
		return m.missing(v.mark())
	}
	return ""
}

// Groups returns the copies that exist or are known to have existed, ascending.
func (e *Engine) Groups() ([]Group, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.closed {
		return nil, ErrClosed
	}
	copies, err := e.shelf.copies()
	if err != nil {
		return nil, err
	}
	var groups []Group
	for _, c := range e.mu.registry.Copies {
		if _, ok := copies[c.Group]; !ok {
			groups = append(groups, Group{c.Group, c.copy()})
		}
	}
	for id, r := range copies {
		groups = append(groups, Group{id, r.copy})
	}
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	return groups, nil
}

// recoverCopy reads the copy of a group. It refuses one whose generation a release up to 0.5.0 has also given to another group,
// because the two have overwritten each other's pages and entries.
func (e *Engine) recoverCopy(group uint64, copies map[uint64]copyRecord) (view, error) {
	generation := copies[group].generation
	for other, r := range copies {
		if other != group && r.generation == generation {
			return view{}, &CorruptError{What: fmt.Sprintf("its data is mixed with that of group %d", other)}
		}
	}
	return e.shelf.recover(generation)
}

// Remove deletes a group's copy, durably, and closes its Log. Removing a copy that
// does not exist is not an error.
func (e *Engine) Remove(group uint64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.judgeOrphans()
	if e.mu.closed {
		return ErrClosed
	}
	copies, err := e.shelf.copies()
	if err != nil {
		return err
	}
	e.detach(group)
	if r, ok := copies[group]; ok {
		e.shelf.commit([]*change{{group: group, remove: true, drop: r.generation}}, true)
		if err := e.flush(); err != nil {
			return err
		}
	}
	if e.watermark != nil {
		e.watermark.forget(group)
	}
	delete(e.mu.existed, group)
	e.mu.registry.remove(group)
	return e.mu.registry.save(e.disk, e.opts.Dir)
}

// detach closes the log of a group, if one is open, and waits for its writes.
// e.mu is held.
func (e *Engine) detach(group uint64) {
	if l := e.mu.logs[group]; l != nil {
		l.close()
		e.beside.wait()
		delete(e.mu.logs, group)
	}
}

// Close completes pending writes and stops cleanly. After it, no copy has forgotten
// anything, except in mode memory. Later calls do nothing. Logs, captures and
// receivers must not be used any more; if they are, they return ErrClosed, and
// appends are dropped without done.
func (e *Engine) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.closed {
		return nil
	}
	e.mu.closed = true
	e.disk.closing.Store(true)
	var last []*change
	for _, l := range e.mu.logs {
		l.close()
		if c := l.rest(); c != nil {
			last = append(last, c)
		}
	}
	e.beside.wait()
	if e.queue != nil {
		e.queue.close()
	}
	if e.stop != nil {
		e.stop()
	}
	if len(last) > 0 {
		e.shelf.commit(last, true)
	}
	err := e.shelf.close()
	if err != nil {
		err = fmt.Errorf("raftlog: close: %w", err)
	}
	e.disk.spares.close()
	if e.watermark != nil {
		err = errors.Join(err, e.note(), e.watermark.close())
	}
	if err == nil {
		e.mu.registry.Clean = true
		err = e.mu.registry.save(e.disk, e.opts.Dir)
	}
	e.opts.Logger.Info("log engine closed", slog.String("mode", e.opts.Mode.String()), slog.String("dir", e.opts.Dir))
	return errors.Join(err, e.lock.Close())
}

// note syncs the writes that mode async has deferred, then writes the watermark.
func (e *Engine) note() error {
	if e.watermark == nil {
		return nil
	}
	// Take the slot before the sync, so that everything it promises is on disk when it is written.
	slot := e.watermark.take()
	if err := e.flush(); err != nil {
		return err
	}
	if slot != nil {
		if err := e.watermark.write(slot); err != nil {
			return err
		}
	}
	// tidy would wait for a large checkpoint, and so would the next sync.
	if e.journal != nil && !e.beside.writing.Load() {
		if err := journalOf(e).tidy(); errors.Is(err, journal.ErrNoRoom) {
			e.disk.gives(err) // and retry at the next interval: tidy frees room
		} else if err != nil {
			return err
		}
	}
	return e.keepRoom()
}

// flush syncs all writes: first the log, then the data that depends on it.
func (e *Engine) flush() error {
	if e.journal != nil {
		if err := journalOf(e).flush(); err != nil && !errors.Is(err, journal.ErrClosed) {
			return err
		}
	}
	e.disk.syncDeferred()
	return nil
}

// Sync puts the entries on disk whose sync mode async has deferred.
func (l *Log) Sync() {
	if j := journalOf(l.engine); j != nil {
		if err := j.flush(); err != nil && !errors.Is(err, journal.ErrClosed) {
			fatal(&l.engine.opts, err)
		}
	}
}

var _ cluster.Log = (*Log)(nil)
