package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Description says what a log has. From several of them follows how their group can begin an [Era].
type Description struct {
	Replica    uint64 `json:"replica,string"`
	Last       uint64 `json:"last,string"`
	LastTerm   uint64 `json:"last_term,string"`
	Commit     uint64 `json:"commit,string"`
	CommitTerm uint64 `json:"commit_term,string"`
	// Time and CommitTime are the cluster times of the last entry and of the last committed one.
	Time       int64 `json:"time,string"`
	CommitTime int64 `json:"commit_time,string"`
	// Admitted says that the replica is a member by its own log. A new one is not before it has all that was
	// committed when it joined.
	Admitted bool `json:"admitted"`
	// Newest are the quorums after the last entry, and Committed those after the last committed one.
	Newest    Quorums `json:"newest"`
	Committed Quorums `json:"committed"`
	// Terms has the terms of all entries from the one before the first index on, ascending.
	Terms []TermStart `json:"terms"`
}

// Quorums are sets of seats. A commit needs a majority of each.
type Quorums struct {
	Voters [][]uint64 `json:"voters"` // two sets while the configuration is joint
	Gate   [][]uint64 `json:"gate,omitempty"`
	// Releases is that of the [Gate].
	Releases uint64 `json:"releases,omitempty,string"`
}

// TermStart is the first entry of a term, of those that a log knows.
type TermStart struct {
	Index uint64 `json:"index,string"`
	Term  uint64 `json:"term,string"`
}

// Compare orders logs as an election does.
func (d Description) Compare(o Description) int {
	return cmp.Or(cmp.Compare(d.LastTerm, o.LastTerm), cmp.Compare(d.Last, o.Last))
}

// Keeps reports whether the replica of o may continue in an era that begins after the entry cut of d's log.
// That log must have all that the replica may have applied.
func (d Description) Keeps(cut uint64, o Description) bool {
	if o.Commit > cut || len(d.Terms) == 0 {
		return false
	}
	if term, ok := d.termAt(o.Commit); ok {
		return term == o.CommitTerm
	}
	// Both entries are committed, and an era has one history.
	return o.Commit == 0 || EraOf(o.CommitTerm) == EraOf(d.Terms[0].Term)
}

// termAt returns the term of an entry, if the log knows it.
func (d Description) termAt(index uint64) (term uint64, ok bool) {
	for _, t := range slices.Backward(d.Terms) {
		if t.Index <= index {
			return t.Term, index <= d.Last
		}
	}
	return 0, false
}

// Describe describes the log of a replica that does not run. It reads only the entries behind the checkpoint.
func Describe(log Log, replica uint64) (Description, error) {
	d, _, err := describe(log, replica)
	return d, err
}

// Describe describes the log of the running replica. The result may be out of date at once.
func (g *Group) Describe(ctx context.Context) (d Description, err error) {
	if do := g.Do(ctx, func(Now) { d, err = Describe(g.log, g.cfg.ID) }); do != nil {
		return d, do
	}
	return d, err
}

// describe also returns the members after the last entry.
func describe(log Log, replica uint64) (d Description, members membership, err error) {
	defer func() {
		if p := recover(); p != nil { // Raft cannot make sense of the configuration
			err = fmt.Errorf("%v", p)
		}
		if err != nil {
			err = fmt.Errorf("cluster: describe the log: %w", err)
		}
	}()
	hs, cs, err := log.InitialState()
	if err != nil {
		return d, members, err
	}
	d.Replica = replica
	if d.Terms, d.Last, err = termsOf(log); err != nil {
		return d, members, err
	}
	state, err := checkpointOf(log)
	if err != nil {
		return d, members, err
	}
	commit := hs.GetCommit()
	if l, ok := log.(interface{ MayHaveForgotten() error }); ok && l.MayHaveForgotten() != nil {
		commit = min(commit, d.Last) // the caller knows that the tail may be missing
	}
	if d.Commit = max(commit, state.applied); d.Commit > d.Last {
		return d, members, fmt.Errorf("%w: entry %d is committed, and the log ends at %d", ErrMayHaveForgotten, d.Commit, d.Last)
	}
	d.LastTerm, _ = d.termAt(d.Last)
	d.CommitTerm, _ = d.termAt(d.Commit)
	s := &survey{members: state.members, conf: cs, stamp: state.stamp}
	if s.rn, err = configured(cs); err != nil {
		return d, members, err
	}
	if err := s.read(log, Range{state.applied + 1, d.Commit + 1}); err != nil {
		return d, members, err
	}
	d.CommitTime, d.Committed = s.stamp, s.quorums()
	if err := s.read(log, Range{d.Commit + 1, d.Last + 1}); err != nil {
		return d, members, err
	}
	d.Time, d.Newest = s.stamp, s.quorums()
	d.Admitted = slices.Contains(slices.Concat(s.conf.GetVoters(), s.conf.GetVotersOutgoing(), s.conf.GetLearners()), replica)
	return d, s.members, nil
}

// termsOf returns where the terms of a log begin, and its last index.
func termsOf(log Log) (terms []TermStart, last uint64, err error) {
	first, err := log.FirstIndex()
	if err != nil {
		return nil, 0, err
	}
	last, err = log.LastIndex()
	termOf := func(index uint64) uint64 {
		term, failed := log.Term(index)
		err = cmp.Or(err, failed)
		return term
	}
	for at := first - 1; at <= last && err == nil; {
		start := TermStart{at, termOf(at)}
		terms = append(terms, start)
		at += 1 + uint64(sort.Search(int(last-at), func(i int) bool { return termOf(start.Index+1+uint64(i)) > start.Term }))
	}
	return terms, last, err
}

// errBehindCore ends the reading of pages.
var errBehindCore = errors.New("cluster: behind the replica's own pages")

// checkpointOf returns a replica that has only its own part of a log's checkpoint. These pages come first.
func checkpointOf(log Log) (*Replica, error) {
	c, err := log.Capture()
	if err != nil {
		return nil, err
	}
	r := &Replica{applied: c.Applied()}
	err = c.Pages(func(key, value []byte) error {
		switch {
		case bytes.Equal(key, memberPage):
			return r.members.decode(value)
		case bytes.Equal(key, gatePage):
			return r.members.gate.decode(value)
		case CorePage(key):
			return r.loadCore(value)
		}
		return errBehindCore
	})
	if errors.Is(err, errBehindCore) {
		err = nil
	}
	return r, errors.Join(err, c.Close())
}

// configured returns a Raft node that only serves to change a configuration.
func configured(cs *pb.ConfState) (*raft.RawNode, error) {
	s := raft.NewMemoryStorage()
	if err := s.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(uint64(1)), Term: new(uint64(1)), ConfState: cs}}); err != nil {
		return nil, err
	}
	return raft.NewRawNode(&raft.Config{ID: 1, ElectionTick: 2, HeartbeatTick: 1, MaxInflightMsgs: 1, Storage: s, Logger: discardLogger{}})
}

// survey follows the members and the time through the entries of a log.
type survey struct {
	rn      *raft.RawNode
	conf    *pb.ConfState
	members membership
	stamp   int64
	open    opened
}

func (s *survey) read(log Log, r Range) error {
	for r.Lo < r.Hi {
		entries, err := log.Entries(r.Lo, r.Hi, maxApply)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := s.take(e); err != nil {
				return fmt.Errorf("entry %d: %w", e.GetIndex(), err)
			}
		}
		r.Lo += uint64(len(entries))
	}
	return nil
}

func (s *survey) take(e *pb.Entry) error {
	if e.GetType() != pb.EntryNormal {
		c, err := readConfChange(e)
		if err == nil {
			s.conf, err = c.apply(s.rn, s.conf, &s.members)
		}
		return err
	}
	if len(e.GetData()) == 0 {
		return nil
	}
	if isGateEntry(e) {
		return s.members.gate.decode(e.GetData()[entryHeaderSize:])
	}
	err := s.open.open(e.GetData())
	if err == nil && s.open.decided == e.GetTerm() {
		s.stamp = s.open.stampAfter(s.stamp)
	}
	return err
}

func (s *survey) quorums() (q Quorums) {
	q.Gate, q.Releases = s.members.gate.Sets, s.members.gate.Releases
	for _, half := range [...][]uint64{s.conf.GetVoters(), s.conf.GetVotersOutgoing()} {
		var seats []uint64
		for _, id := range half {
			seat, _ := s.members.seatOf(id) // 0 for a replica that another one replaces in this change
			seats = append(seats, seat)
		}
		if slices.Sort(seats); len(seats) > 0 {
			q.Voters = append(q.Voters, seats)
		}
	}
	return q
}
