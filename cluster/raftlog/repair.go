package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

const (
	// maxDamaged bounds the damaged entries that a log remembers. Reads repair further ones all the same.
	maxDamaged = 4096
	// repairPause is how long readers get the error of a failed repair, before one of them asks the members again.
	repairPause = time.Second
	// repairPatience is how long a follower waits for an entry whose repair waits, before it gets a snapshot instead.
	repairPatience = 10 * time.Second
)

// damage has the damaged entries of a log that are not repaired yet. The zero value is ready.
type damage struct {
	repaired atomic.Uint64

	mu      sync.Mutex
	entries map[uint64]*unrepaired // by index
}

// unrepaired is one of them. damage.mu guards its fields.
type unrepaired struct {
	since, tried time.Time
	failure      *DamagedError // of the last attempt; nil before the first one has ended
	lacks        bool          // that attempt got no copy
	covered      bool          // a checkpoint on disk has applied it
	attempt      *attempt      // that is under way, or nil
}

// attempt is one repair, for which many readers may wait.
type attempt struct {
	done    chan struct{} // closed when the other fields are set
	entry   *pb.Entry     // nil if no member has sent it
	failure *DamagedError // nil if it is stored
}

// repairs reports whether the log can repair entries. In mode memory, no disk can damage them.
func (l *Log) repairs() bool { return l.engine.opts.Members != nil && l.engine.journal != nil }

// repairable returns the error of a read if it is about one entry, and the log can repair entries.
func (l *Log) repairable(err error) *CorruptError {
	if err == nil || !l.repairs() {
		return nil
	}
	if found, ok := errors.AsType[*CorruptError](err); ok && found.Index != 0 {
		return found
	}
	return nil
}

// note remembers a damaged entry.
func (l *Log) note(found *CorruptError) *unrepaired {
	m := &l.damage
	m.mu.Lock()
	defer m.mu.Unlock()
	if d := m.entries[found.Index]; d != nil {
		return d
	}
	d := &unrepaired{since: time.Now()}
	if m.entries == nil {
		m.entries = map[uint64]*unrepaired{}
	}
	if len(m.entries) >= maxDamaged {
		d.since = time.Time{} // nobody will repair it in the background
		return d
	}
	m.entries[found.Index] = d
	l.engine.opts.Logger.Warn("log engine: an entry is damaged", slog.Uint64("group", l.group), slog.Uint64("index", found.Index),
		slog.String("what", found.What), slog.Any("err", found.Err))
	l.engine.opts.Members.Noticed()
	return d
}

// repairLater leaves a repair to the caller of Repair, and returns the error for a reader that cannot wait.
func (l *Log) repairLater(found *CorruptError) error {
	d := l.note(found)
	l.damage.mu.Lock()
	defer l.damage.mu.Unlock()
	if (d.failure == nil || d.failure.Waits != "") && time.Since(d.since) < repairPatience {
		return cluster.ErrRepairing
	}
	return l.errorOf(found.Index, d)
}

// errorOf returns how the repair of an entry stands. The caller holds damage.mu.
func (l *Log) errorOf(index uint64, d *unrepaired) *DamagedError {
	return cmp.Or(d.failure, &DamagedError{Group: l.group, Index: index, Waits: "it has just begun"})
}

// repair returns a whole copy of a damaged entry, or a DamagedError. It stores the copy if it can.
func (l *Log) repair(found *CorruptError) (*pb.Entry, error) {
	// A capture reads the old record even after a repair.
	if e, err := l.entry(found.Index); err == nil {
		return e, nil
	}
	a := l.try(found, repairPause)
	if a.entry == nil {
		return nil, a.failure
	}
	return a.entry, nil
}

// try makes an attempt, or waits for the one that is under way. It repeats the failure of one that ended less than pause ago.
func (l *Log) try(found *CorruptError, pause time.Duration) *attempt {
	d, m := l.note(found), &l.damage
	m.mu.Lock()
	if a := d.attempt; a != nil {
		m.mu.Unlock()
		<-a.done
		return a
	}
	if failure := d.failure; d.lacks && time.Since(d.tried) < pause {
		m.mu.Unlock()
		return &attempt{failure: failure}
	}
	a := &attempt{done: make(chan struct{})}
	d.attempt = a
	m.mu.Unlock()

	a.entry, a.failure = l.fetchAndStore(found)

	m.mu.Lock()
	defer m.mu.Unlock()
	changed := a.failure == nil || d.failure == nil || *a.failure != *d.failure
	d.attempt, d.failure, d.lacks, d.tried = nil, a.failure, a.entry == nil, time.Now()
	if a.failure == nil {
		delete(m.entries, found.Index)
	}
	if changed {
		l.engine.opts.Members.Noticed()
	}
	close(a.done)
	return a
}

// fetchAndStore may return an entry with an error: the log could not store it then.
func (l *Log) fetchAndStore(found *CorruptError) (*pb.Entry, *DamagedError) {
	w, failure := l.wanted(found), &DamagedError{Group: l.group, Index: found.Index}
	c, err := l.engine.opts.Members.Fetch(l.group, w)
	if err == nil && c != nil && !w.Accepts(c) {
		err = errors.New("a member has sent other bytes")
	}
	if err != nil {
		failure.Waits = err.Error()
	}
	if err != nil || c == nil {
		return nil, failure
	}
	e := newEntry(w.Index, cmp.Or(w.Term, c.Term), c.Type, c.Data)
	if found.record == nil {
		failure.Waits = "other members have it, but this disk has lost its position too; start the server with an empty data directory"
		return e, failure
	}
	stored, err := journalOf(l.engine).restore(found.record, e)
	if err != nil {
		failure.Waits = fmt.Sprintf("other members have it, but this server cannot store it: %v", err)
		return e, failure
	}
	if stored {
		l.damage.repaired.Add(1)
		l.engine.repaired.Add(1)
	}
	return e, nil
}

// Repair reads an entry from the disk, and repairs it if it is damaged. It returns nil if the entry is whole or gone
// afterwards, and a DamagedError if it is still damaged.
func (l *Log) Repair(index uint64) error {
	if !l.repairs() {
		return nil
	}
	err := journalOf(l.engine).verify(l.generation(), cluster.Range{Lo: index, Hi: index + 1}, func(*pb.Entry) bool { return true })
	found := l.repairable(err)
	if found == nil {
		if err == nil {
			l.forget(index)
		}
		return err
	}
	if a := l.try(found, 0); a.failure != nil {
		return a.failure
	}
	return nil
}

func (l *Log) generation() uint32 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.generation
}

// Suspect notes entries that were damaged when the log was last open. Repair finds out whether they still are.
func (l *Log) Suspect(indexes []uint64) {
	for _, index := range indexes {
		if l.repairs() {
			l.note(&CorruptError{Index: index, What: "it was before the restart"})
		}
	}
}

// forget records that an entry is not damaged any more.
func (l *Log) forget(index uint64) {
	l.damage.mu.Lock()
	defer l.damage.mu.Unlock()
	delete(l.damage.entries, index)
}

// Damage is an entry that is known to be damaged.
type Damage struct {
	DamagedError
	Since time.Time // when it was found
	Tried time.Time // when the last attempt to repair it has ended; zero before the first one
}

// Damaged returns the entries that are known to be damaged, ascending. Repair removes those that have died.
func (l *Log) Damaged() (list []Damage) {
	m := &l.damage
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, index := range slices.Sorted(maps.Keys(m.entries)) {
		d := m.entries[index]
		list = append(list, Damage{*l.errorOf(index, d), d.since, d.tried})
	}
	return list
}

// Cover puts the last checkpoint on disk, if it is the first one there to have applied a damaged entry. Checkpoints are
// rarely synced. After a crash the replica would have to apply that entry again, and would be fenced without it.
func (l *Log) Cover() {
	applied, needed := l.checkpointed(), false
	l.damage.mu.Lock()
	for index, d := range l.damage.entries {
		if index <= applied && !d.covered {
			d.covered, needed = true, true
		}
	}
	l.damage.mu.Unlock()
	if needed {
		l.engine.unsynced.Store(true)
		SyncCheckpoints(l)
	}
}

// Repaired counts the entries that the log has stored again since it was opened.
func (l *Log) Repaired() uint64 { return l.damage.repaired.Load() }

// RepairUnapplied repairs the damaged entries above the last checkpoint. A replica must not start before it has
// succeeded. While patient is set, it returns ErrRepairWaits if a later call may succeed. After any other failure,
// the copy may have forgotten something, for good, and the log is closed.
func (l *Log) RepairUnapplied(patient bool) error {
	for _, d := range l.Damaged() {
		if d.Index <= l.checkpointed() {
			continue
		}
		err := l.Repair(d.Index)
		if patient && errors.Is(err, ErrRepairWaits) || errors.Is(err, ErrClosed) {
			return err
		}
		if err != nil {
			journalOf(l.engine).markDamaged(l.generation(), d.Index)
			return l.engine.condemn(l, &CorruptError{Group: l.group, Index: d.Index, What: "the replica must apply it, and got no whole copy"})
		}
	}
	return nil
}

// condemn records that a copy has lost an entry that it must apply, and returns why.
func (e *Engine) condemn(l *Log, why *CorruptError) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.mu.registry.find(l.group)
	if known == nil || e.mu.closed || e.mu.logs[l.group] != l {
		return ErrClosed
	}
	known.Forgot = why.Error()
	e.detach(l.group)
	return errors.Join(why, e.mu.registry.save(e.disk, e.opts.Dir))
}

// repairingCapture is a capture that repairs the damaged entries which it meets.
type repairingCapture struct {
	cluster.Capture
	log *Log
}

// Entries implements cluster.Capture.
func (c repairingCapture) Entries(live []cluster.Range, yield func(index uint64, data []byte) error) error {
	for _, r := range live {
		for r.Lo < r.Hi {
			var refused error
			err := c.Capture.Entries([]cluster.Range{r}, func(index uint64, data []byte) error {
				r.Lo, refused = index+1, yield(index, data)
				return refused
			})
			if err == nil {
				break
			}
			found := c.log.repairable(err)
			if found == nil || refused != nil || found.Index != r.Lo {
				return err
			}
			e, err := c.log.repair(found)
			if err == nil {
				err = yield(r.Lo, e.GetData())
			}
			if err != nil {
				return err
			}
			r.Lo++
		}
	}
	return nil
}
