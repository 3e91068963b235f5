package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// When the voters of a group are gone, other replicas can continue its log in a new era. One of them, the
// source, appends the beginning to its stopped log, as committed. That entry names the new voters, and has
// the machine's first commands. It is a single entry, so no replica can have a part of it.
//
// The former voters may still run, and may have committed other entries at the same indexes. Two rules keep
// the histories apart:
//
//   - The era is in the term. A replica drops all messages of other eras.
//   - A replica that has not applied its era's beginning votes, but never campaigns. So the source wins the
//     first election, and every later leader has the beginning.
//
// The caller decides which replicas may run in the era: see [Description.Keeps].

const (
	// eraShift is where the era begins in a term.
	eraShift = 40
	// MaxEra is the highest number of an era.
	MaxEra = 1<<(64-eraShift) - 1

	// changeEra begins the context of an era's beginning. Then follow the last number that the group has
	// assigned (8), the number of voters (1), seat and replica of each (8 each), and the data of an entry.
	changeEra = 'e'
)

// EraOf returns the era of a term.
func EraOf(term uint64) uint64 { return term >> eraShift }

// Era says how a group continues in place.
type Era struct {
	Number      uint64 // above that of each earlier era
	Index, Term uint64 // of the last entry that stays
	// Voters are the only members. A new replica among them needs a log without voters.
	Voters []Seat
	// Commands are applied with the beginning. The machine must not remember where they are.
	Commands [][]byte
}

// BeginEra appends the beginning of an era to the stopped log of its source, and returns when that is as
// durable as the log promises. Repeating the call does nothing.
func BeginEra(ctx context.Context, log Log, e Era) error {
	w, needed, err := e.Write(log)
	if err != nil || !needed {
		return err
	}
	return appendAndWait(ctx, log, w)
}

// EnterEra prepares the stopped log of a group that begins anew in an era: it raises the term into that era.
// Repeating the call does nothing.
func EnterEra(ctx context.Context, log Log, era uint64) error {
	hs, _, err := log.InitialState()
	if err != nil || EraOf(hs.GetTerm()) >= era {
		return err
	}
	return appendAndWait(ctx, log, Write{HardState: &pb.HardState{Term: new(era << eraShift), Vote: new(uint64), Commit: new(hs.GetCommit())}})
}

// Write returns what [BeginEra] appends. needed is false if the log has it already.
func (e Era) Write(log Log) (w Write, needed bool, err error) {
	if e.Number == 0 || e.Number > MaxEra || len(e.Voters) == 0 || len(e.Voters) > 255 {
		return w, false, fmt.Errorf("cluster: era %d with %d voters is not possible", e.Number, len(e.Voters))
	}
	hs, _, err := log.InitialState()
	if err != nil || EraOf(hs.GetTerm()) == e.Number {
		return w, false, err // only the beginning can have brought the source into this era
	}
	d, members, err := describe(log, 0)
	if err != nil {
		return w, false, err
	}
	if term, ok := d.termAt(e.Index); !ok || term != e.Term || e.Index < d.Commit || EraOf(hs.GetTerm()) > e.Number {
		return w, false, fmt.Errorf("cluster: era %d cannot begin after entry %d of term %d: the log has changed; it is committed up to %d, and ends with entry %d of term %d",
			e.Number, e.Index, e.Term, d.Commit, d.Last, d.LastTerm)
	}
	term, index := e.Number<<eraShift, e.Index+1
	data, err := proto.Marshal(&pb.ConfChangeV2{Context: append(e.encode(members.last), SealEntry(term, 0, e.Commands...)...)})
	return Write{
		HardState: &pb.HardState{Term: &term, Vote: new(uint64), Commit: &index},
		Entries:   []*pb.Entry{{Term: &term, Index: &index, Type: pb.EntryConfChangeV2.Enum(), Data: data}},
	}, true, err
}

// encode returns the context of the beginning, without its commands. The log has assigned numbers up to last.
func (e Era) encode(last uint64) []byte {
	le := binary.LittleEndian
	last = max(last, firstAssigned-1)
	var seats []byte
	for _, s := range e.Voters {
		last, seats = max(last, number(s.Replica)), le.AppendUint64(le.AppendUint64(seats, s.ID), s.Replica)
	}
	return append(append(le.AppendUint64([]byte{changeEra}, last), byte(len(e.Voters))), seats...)
}

func decodeEra(context []byte) (members *membership, commands []byte, err error) {
	const head, seat = 1 + 8 + 1, 8 + 8
	le := binary.LittleEndian
	if len(context) < head || context[head-1] == 0 || len(context) < head+seat*int(context[head-1]) {
		return nil, nil, errors.New("the beginning of an era is cut off")
	}
	end := head + seat*int(context[head-1])
	members = &membership{last: le.Uint64(context[1:])}
	for b := range slices.Chunk(context[head:end], seat) {
		members.put(Seat{ID: le.Uint64(b), Replica: le.Uint64(b[8:])})
	}
	return members, context[end:], nil
}

// force makes the replicas of some seats the only members of rn, whose configuration is cs. Raft changes one
// voter at a time, and always keeps one.
func force(rn *raft.RawNode, cs *pb.ConfState, seats []Seat) *pb.ConfState {
	change := func(singles ...*pb.ConfChangeSingle) { cs = rn.ApplyConfChange(&pb.ConfChangeV2{Changes: singles}) }
	if len(cs.GetVotersOutgoing()) > 0 {
		change()
	}
	for _, s := range seats {
		change(single(pb.ConfChangeAddNode, s.Replica))
	}
	for _, id := range slices.Concat(cs.GetVoters(), cs.GetLearners()) {
		if !slices.ContainsFunc(seats, func(s Seat) bool { return s.Replica == id }) {
			change(single(pb.ConfChangeRemoveNode, id))
		}
	}
	return cs
}

// ofEra reports whether a message belongs to the replica's era. A request for a read index has no term,
// but its answer has.
func (o *Options) ofEra(m *pb.Message) bool {
	return EraOf(m.GetTerm()) == o.Era || m.GetTerm() == 0 && m.GetType() == pb.MsgReadIndex
}

// beforeEra reports whether the replica has not applied the beginning of its era yet. Its members are
// then those of an earlier one.
func (r *Replica) beforeEra() bool {
	return EraOf(r.appliedT) < r.opts.Era && !r.opts.Anew && !r.opts.Alone
}

// AssignedIn reports whether a group gave a replica its id in an epoch.
func AssignedIn(replica uint64, epoch uint16) bool {
	return AssignedByGroup(replica) && uint16(replica>>epochShift) == epoch
}
