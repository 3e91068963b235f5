package raftlog

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// shelf stores the bytes of an engine's copies: in a journal and Pebble, or in memory.
// Its methods may be called from any goroutine.
type shelf interface {
	// commit carries out changes in order, as one atomic step. With wait, the step is
	// as durable as the mode promises. Without it, the step survives a crash only if
	// a later one with wait does. Failure ends the process.
	commit(changes []*change, wait bool)
	// prepare does a part of the work for commit beforehand, on the caller's
	// goroutine. c must not change any more.
	prepare(c *change)
	// copies returns the records of all copies.
	copies() (map[uint64]copyRecord, error)
	// generation returns a number that was never returned before.
	generation() uint32
	// recover reads and checks one copy.
	recover(generation uint32) (view, error)
	// scan yields the existing entries in r, in order, until yield returns false.
	// Their bytes belong to yield for ever.
	scan(generation uint32, r cluster.Range, yield func(*pb.Entry) bool) error
	// capture pins the copy of a group.
	capture(group uint64) (cluster.Capture, error)
	// close ends every use; later calls return ErrClosed.
	close() error
}

// change is one complete step of one copy. It can be carried out later, without the Log
// that made it.
type change struct {
	group      uint64
	generation uint32 // the generation of the fields below

	record *copyRecord // the group's record becomes this
	remove bool        // the group's record goes
	drop   uint32      // this generation is deleted; 0 is none

	hard    *hardState
	edge    *edge
	cut     cluster.Range // entries that go before the new ones are put
	cold    bool          // entries came with a snapshot: they lie below the first index
	entries []*pb.Entry
	summed  bool // of entries, as cluster.Write has it
	pages   []cluster.Page
	dead    []cluster.Range

	ready interface{ Len() int } // the *pebble.Batch that prepare has made; journalOf says why the type is hidden

	// For the append worker.
	log  *Log
	mark mark
	sync bool // its done promises something
	done func(here bool)
}

// empty reports whether there is nothing to write.
func (c *change) empty() bool {
	return c.record == nil && !c.remove && c.drop == 0 && c.hard == nil && c.edge == nil &&
		c.cut.Lo >= c.cut.Hi && len(c.entries) == 0 && len(c.pages) == 0 && len(c.dead) == 0
}

// size is about how many bytes the change writes.
func (c *change) size() int {
	n := 64
	for _, e := range c.entries {
		n += len(e.GetData()) + entryHeader + entryKeySize
	}
	if c.ready != nil {
		n += c.ready.Len()
	}
	return n
}
