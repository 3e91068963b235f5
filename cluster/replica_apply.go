package cluster

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// apply applies committed entries and answers their proposers.
func (r *Replica) apply(now Now, entries []*pb.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	began := r.timings.begin()
	for _, e := range entries {
		if err := r.applyEntry(e); err != nil {
			return fmt.Errorf("cluster: group %d: entry %d of term %d: %w", r.opts.Group, e.GetIndex(), e.GetTerm(), err)
		}
		began = r.timings.applied(began)
		r.applied, r.appliedT = e.GetIndex(), e.GetTerm()
		r.edges.applied(e.GetIndex(), len(e.GetData()))
		if r.role == raft.StateLeader && !r.led && e.GetTerm() == r.term {
			r.led, r.sealedTerm, r.stamp = true, r.term, max(r.stamp, r.edges.stamp)
			if r.steady() {
				r.stamp = r.edges.stamp // the log has lost what this replica sealed beyond that
			}
			r.compareSeats()
			r.leading.Lead(r.term, now)
			r.askForReaders()
		}
	}
	return nil
}

func (r *Replica) applyEntry(e *pb.Entry) error {
	entry := Entry{Index: e.GetIndex(), Term: e.GetTerm(), Stamp: r.appliedStamp()}
	var err error
	data := e.GetData()
	if e.GetType() != pb.EntryNormal {
		if data, err = r.applyConfChange(e); err != nil {
			return err
		}
	}
	if isGateEntry(e) {
		if err := r.applyGate(e); err != nil {
			return err
		}
	} else if len(data) > 0 {
		if err := r.open.open(data); err != nil {
			return err
		}
		// A command decided in another term than the entry's is void: its leader no
		// longer leads.
		if r.open.decided == e.GetTerm() {
			entry.Stamp, r.unlogged = r.open.stampAfter(entry.Stamp), unlogged{since: r.now.Mono}
			entry.Commands, entry.Offsets = r.open.commands, r.open.offsets
		}
	}
	results, err := r.applier.apply(entry)
	if err != nil {
		return err
	}
	if results != len(entry.Commands) {
		return fmt.Errorf("%d results for %d commands", results, len(entry.Commands))
	}
	r.edges.stamp = entry.Stamp
	if len(entry.Commands) > 0 {
		r.answer(e.GetTerm())
	}
	clear(r.open.commands) // so that a large entry can be freed
	return nil
}

// appliedStamp is T of the last entry applied.
func (r *Replica) appliedStamp() int64 { return r.edges.stamp }

// answer gives the results to the proposals of the oldest sealed entry. This replica
// sealed all entries of the term in which it leads, and they are applied in order.
func (r *Replica) answer(term uint64) {
	if r.role != raft.StateLeader || r.sealed.Len() == 0 || term != r.sealedTerm || term != r.term {
		return
	}
	s := r.sealed.Pop()
	r.uncommitted -= s.bytes
	r.timings.committed(r.now.Mono - s.mono)
	if s.proposals > 0 {
		r.release(r.queue.All()[:s.proposals])
	}
	for i := range s.proposals {
		p := r.queue.Pop()
		r.inEntries--
		if p.Done != nil {
			p.Done.tell(r.applier.result(s.internal+i), nil)
		}
	}
}

// applyConfChange applies a change of the configuration. If that is the beginning of an era, it returns
// the sealed commands in it.
func (r *Replica) applyConfChange(e *pb.Entry) (commands []byte, err error) {
	c, err := readConfChange(e)
	if err != nil || r.opts.Alone {
		return c.commands, err
	}
	if r.confState, err = c.apply(r.rn, r.confState, &r.members); err != nil {
		return nil, err
	}
	r.changedMembers()
	return c.commands, nil
}

// confChange is a decoded entry that changes the configuration.
type confChange struct {
	change   *pb.ConfChangeV2
	index    uint64
	begins   *membership // of an era; nil for other changes
	commands []byte      // of that era, sealed
}

func readConfChange(e *pb.Entry) (c confChange, err error) {
	c = confChange{change: &pb.ConfChangeV2{}, index: e.GetIndex()}
	if e.GetType() == pb.EntryConfChange {
		v1 := &pb.ConfChange{}
		err = proto.Unmarshal(e.GetData(), v1)
		c.change.Changes = v1.AsV2().GetChanges()
	} else {
		err = proto.Unmarshal(e.GetData(), c.change)
	}
	if context := c.change.GetContext(); err == nil && len(context) > 0 && context[0] == changeEra {
		c.begins, c.commands, err = decodeEra(context)
	}
	if err != nil {
		return confChange{}, fmt.Errorf("configuration change: %w", err)
	}
	return c, nil
}

// apply changes the members, and the configuration of rn, which is cs. It returns the new one.
func (c confChange) apply(rn *raft.RawNode, cs *pb.ConfState, members *membership) (*pb.ConfState, error) {
	switch {
	case c.begins != nil:
		*members = *c.begins
		return force(rn, cs, members.seats), nil
	case len(cs.GetVoters()) == 0:
		return cs, nil // the replica began empty within an era, and does not know the members before it
	}
	if err := members.apply(c.change.GetContext(), c.epoch(), c.index); err != nil {
		return nil, err
	}
	if cs = rn.ApplyConfChange(c.change); len(cs.GetVotersOutgoing()) == 0 {
		members.settle()
	}
	return cs, nil
}

// epoch returns the epoch in the ids of the replicas that the change adds. A log that was continued in
// place has changes of several epochs.
func (c confChange) epoch() (epoch uint16) {
	for _, s := range c.change.GetChanges() {
		if s.GetType() != pb.ConfChangeRemoveNode {
			epoch = max(epoch, uint16(s.GetNodeId()>>epochShift))
		}
	}
	return epoch
}
