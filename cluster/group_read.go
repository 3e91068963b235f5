package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Any replica can serve readers, also one that does not lead. A reader first asks for a
// confirmed read: the leader says up to which entry the group had committed, after a majority
// has confirmed that it still leads. When the replica has applied that entry, it has everything
// that was confirmed before the reader asked. Nothing here depends on clocks.

// reader waits until this replica has applied what the group had committed when it asked.
type reader struct {
	number    uint64
	confirmed bool
	index     uint64 // to apply; valid if confirmed
	done      func()
}

// Read calls done, in a turn of the group, when this replica has applied everything that the
// group had confirmed when Read was called. Numbers name readers, and ascend. A message may be
// lost, so the shell calls Read again for a reader that waits for long, until it calls Unread.
func (r *Replica) Read(number uint64, done func()) {
	at := slices.IndexFunc(r.readers, func(w reader) bool { return w.number == number })
	switch {
	case at < 0:
		r.readers = append(r.readers, reader{number: number, done: done})
	case r.readers[at].confirmed:
		return
	}
	if r.role == raft.StateLeader {
		r.wake() // its heartbeats repeat the question if it gets lost
	}
	if !r.startsToLead() {
		r.readIndex(number)
	}
}

// startsToLead reports whether this replica was elected, and may not know yet what earlier leaders
// had committed. Raft answers readers then if there is a single voter, so it must not be asked.
func (r *Replica) startsToLead() bool {
	return !r.led && r.rn.BasicStatus().RaftState == raft.StateLeader
}

// askForReaders asks for the readers that came while this replica started to lead.
func (r *Replica) askForReaders() {
	last := uint64(0)
	for _, w := range r.readers {
		last = max(last, w.number)
	}
	if last > 0 {
		r.readIndex(last)
	}
}

// readID names a reader in messages. An answer to an earlier run of this replica may arrive late,
// and must not confirm a reader of this one.
func (r *Replica) readID(number uint64) []byte {
	b := binary.LittleEndian.AppendUint64(nil, r.opts.Seed)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.born))
	return binary.LittleEndian.AppendUint64(b, number)
}

// Unread forgets a reader.
func (r *Replica) Unread(number uint64) {
	r.readers = slices.DeleteFunc(r.readers, func(w reader) bool { return w.number == number })
}

// confirmReads records the answers of the leader. An answer also confirms the earlier readers.
func (r *Replica) confirmReads(states []raft.ReadState) {
	for _, s := range states {
		own := r.readID(0)[:16]
		if len(s.RequestCtx) != 24 || !bytes.Equal(s.RequestCtx[:16], own) {
			continue
		}
		number := binary.LittleEndian.Uint64(s.RequestCtx[16:])
		for i := range r.readers {
			if w := &r.readers[i]; w.number <= number && !w.confirmed {
				w.confirmed, w.index = true, s.Index
			}
		}
	}
}

// answerReaders calls done for the readers whose entries are applied.
func (r *Replica) answerReaders() {
	if len(r.readers) == 0 {
		return
	}
	r.readers = slices.DeleteFunc(r.readers, func(w reader) bool {
		if !w.confirmed || w.index > r.applied || r.installs {
			return false
		}
		w.done()
		return true
	})
}

// nothingTold says that this replica does not know what its leader has committed.
const nothingTold = math.MaxUint64

// hearLeader notes a message of the leader. Only appends have its commit index: that in
// heartbeats is cut to what this replica has.
func (r *Replica) hearLeader(now Now, m *pb.Message) {
	r.contact = now.Mono
	if m.GetType() == pb.MsgApp {
		r.told = m.GetCommit()
	}
}

// Contact returns when, in Now.Mono, this replica last heard its leader. It returns 0 if it did
// not since it has started, or has not applied everything that the leader had committed then.
// It helps to judge a replica that has lost its leader.
func (r *Replica) Contact(now Now) int64 {
	switch {
	case r.installs || r.applied < r.told && r.role != raft.StateLeader:
		return 0
	case r.Quorum(now), r.quiescence.quiet && r.role == raft.StateFollower:
		return now.Mono // the host watches the servers of quiet replicas
	}
	return r.contact
}

// keepContact is called before a quiet follower may wake. Until then the host heard its
// leader's server, so the follower was in contact.
func (r *Replica) keepContact(now Now) {
	if r.quiescence.quiet && r.role == raft.StateFollower {
		r.contact = now.Mono
	}
}

// readAgain is how long a reader waits before it asks once more.
const readAgain = 200 * time.Millisecond

// Confirm waits until this replica has applied everything that the group had confirmed when
// Confirm was called. Without a leader it waits until ctx ends.
func (g *Group) Confirm(ctx context.Context) error {
	began := g.host.mono(time.Now())
	number := g.reads.Add(1)
	answered := make(chan struct{})
	ask := func(Now) { g.replica.Read(number, func() { close(answered) }) }
	g.Go(ask)
	again := time.NewTicker(readAgain)
	defer again.Stop()
	for {
		select {
		case <-answered:
			raise(&g.confirmed, began)
			return nil
		case <-again.C:
			g.Go(func(now Now) {
				select {
				case <-answered:
				default:
					ask(now)
				}
			})
		case <-ctx.Done():
			g.Go(func(Now) { g.replica.Unread(number) })
			return context.Cause(ctx)
		case <-g.done:
			return ErrStopped
		}
	}
}

// raise sets v to at least n.
func raise(v *atomic.Int64, n int64) {
	for {
		old := v.Load()
		if old >= n || v.CompareAndSwap(old, n) {
			return
		}
	}
}

// Confirmed reports whether this replica has everything that the group had confirmed a certain
// time ago, because a call of Confirm that began since then has succeeded.
func (g *Group) Confirmed(within time.Duration) bool {
	at := g.confirmed.Load()
	return at != 0 && g.host.mono(time.Now())-at <= int64(within)
}

// Contact returns how long ago this replica last heard its leader. ok is false if it did not
// since it has started, or has not applied everything that the leader had committed then.
func (g *Group) Contact(ctx context.Context) (ago time.Duration, ok bool) {
	err := g.Do(ctx, func(now Now) {
		if at := g.replica.Contact(now); at != 0 {
			ago, ok = time.Duration(now.Mono-at), true
		}
	})
	return ago, ok && err == nil
}
