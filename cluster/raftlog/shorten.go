package raftlog

import (
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// A fenced copy never runs again, but its group may be formed again from it. Nobody can apply a damaged entry. So the view of such
// a copy ends before the first damaged entry above its checkpoint. The disk keeps the later entries until somebody appends.

// shortened is in the reason for which such a copy is fenced. With it, LossAllowed is false, so an operator decides.
const shortened = "; its log is usable only before the damaged entry "

// shorten ends the view of a fenced copy before the first of the damaged entries that it has not applied. e.mu is held.
func (e *Engine) shorten(known *registryCopy, v *view, damaged []*CorruptError) (err error) {
	was := strings.Contains(known.Forgot, shortened)
	for _, d := range damaged {
		if d.Index <= v.applied {
			continue
		}
		if !was {
			known.Forgot, was = fmt.Sprintf("%s%s%d of %d", known.Forgot, shortened, d.Index, v.last), true
			err = e.mu.registry.save(e.disk, e.opts.Dir)
		}
		v.last = d.Index - 1
		v.terms.cut(d.Index)
		break
	}
	if was || v.applied <= v.last { // the last entries may be lost; after an append, Pebble may have kept the higher commit index
		v.hard.commit = min(v.hard.commit, v.last)
	}
	if term := v.mark().lastTerm; v.hard.term < term { // the hard state is lost, and a replica that runs alone needs a later term
		v.hard.term, v.hard.vote = term, 0
	}
	return err
}

// Lengthen repairs the entries before which the log of a fenced copy ends. After a repair it closes the log, and
// [Engine.Open] returns a longer one.
func (l *Log) Lengthen() {
	if !l.repairs() {
		return
	}
	last, _ := l.LastIndex() // it never fails
	longer, whole := false, true
	for _, found := range journalOf(l.engine).foundDamaged(l.generation()) {
		if found.Index <= last {
			continue
		}
		// Entries behind one without a copy are repaired too: see Behind.
		failure := l.try(found, 0).failure
		if failure != nil && failure.Waits != "" {
			break // each further attempt would wait for the same server
		}
		whole = whole && failure == nil
		longer = longer || whole
	}
	e := l.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if longer && e.mu.logs[l.group] == l {
		e.detach(l.group)
	}
}

// Shortened reports whether the log of a fenced copy has ended before a damaged entry.
func (l *Log) Shortened() bool { return strings.Contains(l.forgotten(), shortened) }

// Behind returns the entries that the disk has behind the end of a shortened log, from the damaged one on. The next append
// deletes them. read returns the data of such an entry, from another member if need be, or nil if none has it.
func (l *Log) Behind() (entries cluster.Range, read func(index uint64) ([]byte, error)) {
	if !l.Shortened() {
		return cluster.Range{}, nil
	}
	last, _ := l.LastIndex() // it never fails
	entries = cluster.Range{Lo: last + 1, Hi: last + 1}
	s, generation := journalOf(l.engine), l.generation()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for s.mu.hot[generation].find(entries.Hi) != nil {
		entries.Hi++
	}
	return entries, func(index uint64) ([]byte, error) {
		e, err := l.behind(index)
		if errors.Is(err, ErrCorrupt) {
			return l.borrow(index), nil
		}
		if err == nil && len(e.GetData()) == 0 {
			return []byte{}, nil
		}
		return e.GetData(), err
	}
}

// borrow returns the data that another member has at an index, or nil. Nothing proves that this log had the same entry.
func (l *Log) borrow(index uint64) []byte {
	if w := (Wanted{Index: index, Any: true}); l.repairs() {
		if c, _ := l.engine.opts.Members.Fetch(l.group, w); c != nil && w.Accepts(c) { // a silent server must not hold up the others' messages
			return append([]byte{}, c.Data...)
		}
	}
	return nil
}

// behind reads one of these entries.
func (l *Log) behind(index uint64) (e *pb.Entry, err error) {
	err = journalOf(l.engine).scan(l.generation(), cluster.Range{Lo: index, Hi: index + 1}, func(found *pb.Entry) bool {
		e = found
		return false
	})
	if err == nil && e == nil {
		err = raft.ErrUnavailable
	}
	return e, err
}
