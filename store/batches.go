package store

import (
	"encoding/binary"

	"github.com/perdure/perdure/store/statefile"
)

// Sent is a batch that a command wants to store.
type Sent struct {
	Store uint64
	// Session and Sequence are the same in a command that a publisher has repeated. Session is 0 without a session.
	Session, Sequence uint64
	Batch             []byte // part of the command
}

// BatchesOf returns the batches of a command that publishes, forwards or transacts. It needs no state, so it cannot
// know whether a machine would accept them.
func BatchesOf(command []byte) (sent []Sent) {
	_, c := splitDelays(command)
	if len(c) == 0 {
		return nil
	}
	switch c[0] {
	case kindPublish, kindPublishControl:
		if p, ok := decodePublish(c); ok {
			return []Sent{{p.store, p.session, p.sequence, p.batch}}
		}
	case kindForward:
		if f, ok := DecodeForward(c); ok && len(f.Batch) > 0 {
			return []Sent{{Store: f.Store, Batch: f.Batch}}
		}
	case kindTransact:
		p, _ := decodePublish(c)
		if t, ok := decodeTransact(c); ok {
			for i, post := range t.Posts {
				sent = append(sent, Sent{post.GetStore(), p.session, p.sequence, t.batches[i]})
			}
		}
	}
	return sent
}

// Rewritten is a batch that a compaction has written again. Messages that no durable wanted are empty in it.
type Rewritten struct {
	Store uint64
	Entry uint64 // that had the batch before
	Batch []byte // part of the command
}

// RewrittenIn returns the batches of a command that compacts.
func RewrittenIn(c []byte) (batches []Rewritten) {
	if len(c) == 0 || c[0] != kindCompact {
		return nil
	}
	list, _ := decodeCompact(c)
	for _, r := range list {
		batches = append(batches, Rewritten{r.store, r.entry, c[r.at : r.at+r.bytes]})
	}
	return batches
}

// LoadedIn returns the load and the records of a command that loads a part of a state. records is nil for other commands.
func LoadedIn(c []byte) (load, number uint64, records *statefile.Records) {
	if len(c) < partHeader || c[0] != kindLoadPart {
		return 0, 0, nil
	}
	le := binary.LittleEndian
	records = new(statefile.Records)
	records.Start(statefile.Section(c[17]), le.Uint32(c[18:]), c[partHeader:])
	return le.Uint64(c[1:]), le.Uint64(c[9:]), records
}
