package raftlog

import (
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// Verified is the result of Log.Verify.
type Verified struct {
	Next           uint64 // the index at which to continue
	Entries, Bytes uint64 // that were read, the damaged ones included
	Repaired       uint64
}

// Verify reads the entries in r from the disk, past all caches, and repairs those that are damaged. It stops after so
// many entries or bytes, and after a damaged entry. Damaged then lists those that it
// could not repair. In mode memory it reads nothing.
func (l *Log) Verify(r cluster.Range, entries, bytes uint64) (v Verified, err error) {
	v.Next = r.Hi
	if l.engine.journal == nil {
		return v, nil
	}
	defer func() { l.engine.verified.Add(v.Bytes) }()
	err = journalOf(l.engine).verify(l.generation(), r, func(e *pb.Entry) bool {
		v.Entries, v.Bytes = v.Entries+1, v.Bytes+uint64(len(e.GetData()))+entryHeader
		if v.Entries >= entries || v.Bytes >= bytes {
			v.Next = e.GetIndex() + 1
		}
		return v.Next == r.Hi
	})
	found := l.repairable(err)
	if found == nil || found.record == nil { // without positions, the log cannot tell which entries it should have
		return v, inGroup(err, l.group)
	}
	v.Next, v.Entries, v.Bytes = found.Index+1, v.Entries+1, v.Bytes+uint64(found.record.size())
	if a := l.try(found, 0); a.failure == nil {
		v.Repaired++
	}
	return v, nil
}

// VerifyPages reads the pages of the last checkpoint. pace gets the size of each, and may wait. Its error ends the reading.
func (l *Log) VerifyPages(pace func(bytes int) error) error {
	if l.engine.journal == nil {
		return nil
	}
	_, err := l.Pages(func(key, value []byte) error { return pace(len(key) + len(value)) })
	if errors.Is(err, ErrCorrupt) {
		journalOf(l.engine).report(err)
	}
	return err
}

// StoredBytes returns about how many bytes Verify has to read in all.
func (l *Log) StoredBytes() uint64 {
	if l.engine.journal == nil {
		return 0
	}
	return uint64(journalOf(l.engine).storedBytes(l.generation()))
}
