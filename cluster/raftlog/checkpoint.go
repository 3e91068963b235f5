package raftlog

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
)

// Checkpoint implements cluster.Log. It refuses an applied or first index that
// falls, and dead entries that Raft could still ask for.
func (l *Log) Checkpoint(p cluster.Checkpoint) error {
	l.rescue(p.Dead)
	if p.Later {
		l.engine.raise(extendedFormat + int(p.Level))
	}
	c, work, err := l.takeCheckpoint(p)
	if err != nil {
		return err
	}
	defer l.engine.unsynced.Store(true) // afterwards, so that SyncCheckpoints can wait for the write
	if l.engine.journal != nil && (work >= besideBytes || l.engine.opts.allBeside || l.engine.beside.busy()) {
		l.checkpointBeside(c, work)
		return nil
	}
	l.mu.Lock()
	l.writeHard(c)
	l.mu.Unlock()
	l.engine.shelf.prepare(c)
	if q := l.engine.queue; q != nil && l.pending.Load() > 0 {
		// Queue it behind the pending appends. Otherwise it could survive a crash that they do not.
		l.expect(c)
		q.add(c, true)
		return nil
	}
	// In mode async, the operating system gets the checkpoint at once, like every write.
	// That is cheap, because it already has the log before the checkpoint, and
	// checkpoints are rare.
	l.engine.shelf.commit([]*change{c}, l.engine.opts.Mode == Async)
	return nil
}

// SyncCheckpoints puts the last checkpoints of some logs on disk, with at most one sync for each engine. Otherwise a crash can
// take a log back to a checkpoint of any age, and the replica then needs every entry behind it, also those of settled messages.
func SyncCheckpoints(logs ...*Log) {
	due := map[*Engine]bool{}
	for _, l := range logs {
		if e := l.engine; e.journal != nil && (e.unsynced.Swap(false) || due[e]) {
			due[e] = true
			l.settleEdges()
		}
	}
	for e := range due {
		e.beside.wait()
		journalOf(e).syncAll()
	}
}

// takeCheckpoint brings p into the view. It returns the change that writes it, and about how many
// bytes that has to read and write.
func (l *Log) takeCheckpoint(p cluster.Checkpoint) (c *change, work uint64, err error) {
	work = uint64(pageBytes(p.Pages))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkCheckpoint(p); err != nil {
		return nil, 0, err
	}
	if p.ConfState != nil {
		l.mu.conf = proto.CloneOf(p.ConfState)
	}
	l.mu.applied = p.Applied
	work += (p.First - l.mu.first) * positionSize
	c = &change{log: l, group: l.group, generation: l.mu.generation, pages: p.Pages, dead: p.Dead}
	if p.First > l.mu.first {
		l.mu.terms.rise(p.First - 1)
		l.mu.first = p.First
		l.mu.version++
	}
	for _, r := range p.Dead {
		work += (r.Hi - min(r.Lo, r.Hi)) * positionSize
		l.mu.cache.drop(r, nil)
		l.mu.version++
	}
	l.mu.cache.tidy()
	c.edge = &edge{applied: l.mu.applied, first: l.mu.first, termBefore: l.mu.terms.at(l.mu.first - 1), conf: l.mu.conf}
	return c, work, nil
}

func (l *Log) checkCheckpoint(p cluster.Checkpoint) error {
	switch {
	case l.mu.closed:
		return ErrClosed
	case l.mu.generation == 0:
		return errors.New("raftlog: checkpoint of a copy of which nothing is left")
	case p.Applied < l.mu.applied || p.Applied > l.mu.last:
		return fmt.Errorf("raftlog: group %d: checkpoint at %d, the last was at %d and the log ends with %d", l.group, p.Applied, l.mu.applied, l.mu.last)
	case p.First < l.mu.first || p.First > p.Applied+1:
		return fmt.Errorf("raftlog: group %d: first index %d in a checkpoint at %d, it was %d", l.group, p.First, p.Applied, l.mu.first)
	}
	for _, r := range p.Dead {
		if r.Hi > p.First {
			return fmt.Errorf("raftlog: group %d: dead entries %v reach behind the first index %d", l.group, r, p.First)
		}
	}
	return nil
}

// Pages implements cluster.Log.
func (l *Log) Pages(yield func(key, value []byte) error) (uint64, error) {
	c, err := l.Capture()
	if err != nil {
		return 0, err
	}
	return c.Applied(), errors.Join(c.Pages(yield), c.Close())
}

// Capture implements cluster.Log. In mode sync it waits for a small checkpoint that is
// still queued. It does not wait for a large one: the methods of the capture do.
func (l *Log) Capture() (cluster.Capture, error) {
	if l.engine.beside.busy() {
		return l.captureBeside(), nil
	}
	return l.capture()
}

func (l *Log) capture() (cluster.Capture, error) {
	l.settleEdges()
	l.mu.RLock()
	closed := l.mu.closed
	l.mu.RUnlock()
	if closed {
		return nil, ErrClosed
	}
	c, err := l.engine.shelf.capture(l.group)
	if err == nil && l.repairs() {
		c = repairingCapture{c, l}
	}
	return c, inGroup(err, l.group)
}

// settleEdges waits until no checkpoint is queued. Appends may still be queued: there
// may be some all the time.
func (l *Log) settleEdges() {
	if l.edges.Load() == 0 {
		return
	}
	q := l.engine.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	for l.edges.Load() > 0 {
		q.drained.Wait()
	}
}
