package store

import (
	"encoding/binary"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/store/statefile"
)

// These functions read commands without a state. So they cannot know whether a machine would accept them.

// Carried is a batch in a command.
type Carried struct {
	Store uint64 // in a load, the position of the store in its file
	// Session and Sequence are the same in a command that its sender has repeated. Session is 0 if nobody repeats it.
	Session, Sequence uint64
	Load              uint64 // that brings the batch, or 0
	Was               uint64 // the entry that had the batch before a compaction, or 0
	Batch             []byte // part of the command
}

// CarriedBy returns the batches of a command that publishes, forwards, transacts, compacts or loads.
func CarriedBy(command []byte) (all []Carried) {
	_, c := splitDelays(command)
	if len(c) == 0 {
		return nil
	}
	switch c[0] {
	case kindPublish, kindPublishControl, kindPublishWanted:
		if p, ok := decodePublish(c); ok {
			return []Carried{{Store: p.store, Session: p.session, Sequence: p.sequence, Batch: p.batch}}
		}
	case kindForward, kindBelated:
		if f, ok := DecodeForward(c); ok && len(f.Batch) > 0 {
			return []Carried{{Store: f.Store, Batch: f.Batch}}
		}
	case kindTransact:
		p, _ := decodePublish(c)
		if t, ok := decodeTransact(c); ok {
			for i, post := range t.Posts {
				all = append(all, Carried{Store: post.GetStore(), Session: p.session, Sequence: p.sequence, Batch: t.batches[i]})
			}
		}
	case kindCompact:
		list, _ := decodeCompact(c)
		for _, r := range list {
			all = append(all, Carried{Store: r.store, Was: r.entry, Batch: c[r.at : r.at+r.bytes]})
		}
	case kindLoadPart:
		return loadedBy(c)
	}
	return all
}

func loadedBy(c []byte) (all []Carried) {
	if len(c) < partHeader {
		return nil
	}
	le := binary.LittleEndian
	load := le.Uint64(c[1:])
	var records statefile.Records
	records.Start(statefile.Section(c[17]), le.Uint32(c[18:]), c[partHeader:])
	for r, err := records.Next(); err == nil; r, err = records.Next() {
		if b, ok := r.(*statefile.Batch); ok {
			all = append(all, Carried{Store: uint64(b.Store), Session: load, Sequence: uint64(b.First), Load: load, Batch: b.Bytes})
		}
	}
	return all
}

// StoresIn returns the stores that a command defines.
func StoresIn(c []byte) []*statepb.Store {
	if len(c) == 0 {
		return nil
	}
	switch m, _ := decodeProto(c); m := m.(type) {
	case *statepb.Deploy:
		return m.GetStores()
	case *statepb.Define:
		return m.GetDeploy().GetStores()
	case *statepb.Fork:
		return StoresIn(m.GetDefinition())
	}
	return nil
}

// TargetsIn returns the load that a command begins, and the stores that take the places of those in its file.
func TargetsIn(c []byte) (load uint64, stores []uint64) {
	if len(c) == 0 || c[0] != kindLoadBegin {
		return 0, nil
	}
	m, _ := decodeProto(c)
	begin := m.(*statepb.LoadBegin)
	for _, t := range begin.GetStores() {
		stores = append(stores, t.GetStore())
	}
	return begin.GetLoad(), stores
}
