package cluster

import (
	"encoding/binary"

	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// sealBytes is how much is sealed before it is given to Raft.
const sealBytes = maxMessage

// seal puts queued proposals, and the commands of the machine, into entries of up to
// mergeTarget bytes. It gives Raft many entries in one call, because Raft makes
// messages for every call, whatever the number of entries.
func (r *Replica) seal(now Now) {
	if !r.led || r.gate.held || r.gathering(now) != 0 {
		return
	}
	for {
		if len(r.held.entries) == 0 {
			for r.held.bytes < sealBytes && r.sealNext(now) {
			}
		}
		if len(r.held.entries) == 0 || !r.give() {
			return
		}
	}
}

// Gather is the Options.Gather of clusters.
const Gather = time.Millisecond

// gatherBytes is the size of an entry whose bytes cost more than its messages and writes.
const gatherBytes = 32 << 10

// gathering returns until when the next entry waits for more proposals, or 0. An entry costs each
// replica a write and a round trip, whatever it holds. So small proposals wait for the entry before
// them. An idle group has none, and seals at once.
func (r *Replica) gathering(now Now) (until int64) {
	until = r.sealMono + int64(r.opts.Gather)
	if r.inEntries == 0 || r.unsealed >= gatherBytes || now.Mono >= until || r.opts.Gather == 0 {
		return 0
	}
	return until
}

// held has the entries that are sealed but not yet given to Raft.
type held struct {
	entries []sealed
	data    [][]byte // of entries, in buf or in the memory of a proposal
	bytes   int
	buf     []byte
	message pb.Message // scratch, as is offered
	offered []*pb.Entry
}

// give offers Raft the held entries, and reports whether Raft took them all. Raft
// refuses while leadership is being transferred, and at its own limit of uncommitted
// bytes. Then the entries stay held, since the machine does not give the commands in
// them a second time.
//
// For the entries of one call, Raft sends one message to each follower at once, and
// the rest only after the answer. So no call has more entries than fit into one
// message.
func (r *Replica) give() bool {
	h := &r.held
	for len(h.entries) > 0 {
		n, size := 0, 0
		for n < len(h.data) && (n == 0 || size+entryOverhead+len(h.data[n]) <= maxMessage) {
			size += entryOverhead + len(h.data[n])
			if n == len(h.offered) {
				h.offered = append(h.offered, &pb.Entry{})
			}
			h.offered[n].Data = h.data[n]
			n++
		}
		h.message.Type, h.message.From, h.message.Entries = &msgProp, &r.opts.ID, h.offered[:n]
		err := r.rn.Step(&h.message)
		// Raft has copied the data (v3.7). Drop it here, so that a large entry can be freed.
		for _, e := range h.offered[:n] {
			e.Data = nil
		}
		if err != nil {
			return false
		}
		for _, s := range h.entries[:n] {
			if s.release != nil {
				s.release()
				s.release = nil
			}
			if s.proposals+s.internal > 0 { // nobody waits for a correction of the time
				r.sealed.Push(s)
				r.uncommitted += s.bytes
			}
			h.bytes -= s.bytes
		}
		h.entries, h.data = slices.Delete(h.entries, 0, n), slices.Delete(h.data, 0, n)
	}
	h.buf = h.buf[:0]
	if cap(h.buf) > 2*sealBytes {
		h.buf = nil
	}
	return true
}

// msgProp is the type of held.message. Nobody changes it.
var msgProp = pb.MsgProp

// entryOverhead is at least what Raft counts for an entry besides its data.
const entryOverhead = 32

// sealNext makes the next entry, and reports whether there was anything to put into it.
func (r *Replica) sealNext(now Now) bool {
	n, size := r.take()
	proposals := r.queue.All()[r.inEntries : r.inEntries+n]
	r.commands = r.leading.Commands(r.commands[:0], n > 0, now)
	if n == 0 && len(r.commands) == 0 {
		return false
	}
	r.inEntries += n
	r.unsealed -= size - entryHeaderSize
	stamp := r.stampEntry(now)
	for _, c := range r.commands {
		size += commandHeader + len(c)
	}
	if n == 1 && len(proposals[0].Memory) >= size {
		r.sealInPlace(&proposals[0], size, stamp, now)
		return true
	}
	h := &r.held
	if cap(h.buf)-len(h.buf) < size { // entries in the old buffer stay there
		h.buf = make([]byte, 0, max(size, min(2*cap(h.buf), sealBytes+2*mergeTarget)))
	}
	start := len(h.buf)
	data := beginEntry(h.buf, r.term, stamp)
	for _, c := range r.commands {
		data = appendCommand(data, c, nil)
	}
	for i := range proposals {
		data = appendCommand(data, proposals[i].Command, proposals[i].Body)
		proposals[i].giveBack()
	}
	h.buf, data = data, data[start:len(data):len(data)]
	sealEntry(data) // while the bytes are in the processor's cache
	h.hold(data, sealed{proposals: n, internal: len(r.commands), bytes: len(data), mono: now.Mono})
	return true
}

// EntryFront is how many bytes an entry of one command has before that command.
const EntryFront = entryHeaderSize + commandHeader

// sealInPlace makes an entry of size bytes in the memory that ends with the body of
// p. The commands of the machine come first. Only Raft sees that memory. Once Raft has copied it, it is released.
func (r *Replica) sealInPlace(p *Proposal, size int, stamp int64, now Now) {
	data := p.Memory[len(p.Memory)-size:]
	head := beginEntry(data[:0], r.term, stamp)
	for _, c := range r.commands {
		head = appendCommand(head, c, nil)
	}
	head = binary.LittleEndian.AppendUint32(head, uint32(p.size()))
	copy(data[len(head):], p.Command)
	sealEntry(data)
	r.held.hold(data, sealed{proposals: 1, internal: len(r.commands), bytes: size, mono: now.Mono, release: p.Release})
	p.Release = nil
	p.giveBack()
}

func (h *held) hold(data []byte, s sealed) {
	h.entries, h.data = append(h.entries, s), append(h.data, data)
	h.bytes += len(data)
}

// take returns how many proposals go into the next entry, and its size so far.
func (r *Replica) take() (n, size int) {
	size = entryHeaderSize
	if r.uncommitted+r.held.bytes >= publishUncommitted {
		return 0, size
	}
	for _, p := range r.queue.All()[r.inEntries:] {
		add := commandHeader + p.size()
		if n > 0 && size+add > mergeTarget {
			break
		}
		n, size = n+1, size+add
	}
	return n, size
}

// nextStamp returns the cluster time T of the next entry below [LevelSteady]. T never falls. When a
// leader takes over, T may jump to the wall clock. Afterwards it advances at most
// twice as fast as the leader's monotonic clock, so a wall clock that jumps expires
// nothing. It advances at least half as fast, so what waits for its time does not wait
// for a wall clock that was set back.
func (r *Replica) nextStamp(now Now) int64 {
	next, stamp := now.Wall, r.stamp
	if m, ok := r.machine.(Dated); ok {
		stamp = max(stamp, m.StateTime())
	}
	if r.sealMono != 0 {
		passed := now.Mono - r.sealMono
		next = min(max(next, stamp+passed/2), stamp+2*passed)
	}
	return max(stamp, next)
}
