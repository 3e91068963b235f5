package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/cluster/journal"
)

// journalRig is an engine with two groups. The group quiet keeps a few entries for
// long. The group stream appends many entries that are soon dead.
type journalRig struct {
	t      *testing.T
	opts   Options
	engine *Engine
	quiet  *Log
	stream *Log
	at     uint64
}

func newJournalRig(t *testing.T, mode Mode) *journalRig {
	r := &journalRig{t: t, opts: testOptions(t, mode, vfs.NewMem())}
	r.opts.SegmentBytes = 16 << 10
	r.open()
	for group := uint64(7); group <= 8; group++ {
		if _, err := r.engine.Create(group, Copy{ReplicaID: 1, Voters: clustertest.Voters}); err != nil {
			t.Fatal(err)
		}
	}
	r.reopen()
	t.Cleanup(func() {
		if err := r.engine.Close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

func (r *journalRig) open() {
	r.t.Helper()
	e, err := Open(r.opts)
	if err != nil {
		r.t.Fatal(err)
	}
	r.engine = e
}

func (r *journalRig) reopen() {
	r.t.Helper()
	if err := r.engine.Close(); err != nil {
		r.t.Fatal(err)
	}
	r.open()
	for group, l := range map[uint64]**Log{7: &r.quiet, 8: &r.stream} {
		log, err := r.engine.Open(group)
		if err != nil || log.MayHaveForgotten() != nil {
			r.t.Fatal(group, err, log.MayHaveForgotten())
		}
		*l = log
	}
}

// flow appends entries that are soon dead, and releases segments from time to time.
func (r *journalRig) flow(entries int) {
	r.t.Helper()
	body := strings.Repeat("s", 1000)
	for range entries {
		r.at++
		r.stream.Append(cluster.Write{Entries: []*pb.Entry{data(r.at, 1, body)}}, func(bool) {})
		if r.at%10 != 0 {
			continue
		}
		r.stream.drain()
		c := cluster.Checkpoint{Applied: r.at, First: r.at + 1, Dead: []cluster.Range{{Lo: r.at - 9, Hi: r.at + 1}}}
		if err := r.stream.Checkpoint(c); err != nil {
			r.t.Fatal(err)
		}
		r.stream.drain()
		if err := r.engine.note(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// A quiet group keeps little data. That data does not keep the segments in which it was
// written. This holds for entries below and above the first index, and for the group's
// vote.
func TestLittleThatIsKept(t *testing.T) {
	for _, mode := range []Mode{Sync, Async} {
		t.Run(mode.String(), func(t *testing.T) {
			r := newJournalRig(t, mode)
			hard := &pb.HardState{Term: new(uint64(3)), Vote: new(uint64(2)), Commit: new(uint64(0))}
			for i := uint64(1); i <= 40; i++ {
				w := cluster.Write{Entries: []*pb.Entry{data(i, 3, fmt.Sprint("kept ", i))}}
				if i == 1 {
					w.HardState = hard
				}
				r.quiet.Append(w, func(bool) {})
				r.flow(7) // so that they lie far apart
			}
			r.quiet.drain()
			if err := r.quiet.Checkpoint(cluster.Checkpoint{Applied: 30, First: 21, Dead: []cluster.Range{{Lo: 5, Hi: 9}}}); err != nil {
				t.Fatal(err)
			}
			r.flow(600)
			j := journalOf(r.engine)
			if st := j.journal.Stats(); st.Segments > 16 {
				t.Errorf("%d segments are held", st.Segments)
			}
			full := j.journal.Full()
			if from, _ := slices.BinarySearch(full, j.floor); j.floor == 0 || len(full)-from > usual.behind+2 {
				t.Errorf("an opening begins with segment %d of %v", j.floor, full)
			}
			for range 2 {
				for i := uint64(1); i <= 40; i++ {
					got, err := r.quiet.Command(i)
					if dead := i >= 5 && i < 9; dead != (err == cluster.ErrCollected) || !dead && string(got) != fmt.Sprint("kept ", i) {
						t.Errorf("entry %d: %q, %v", i, got, err)
					}
				}
				h, _, err := r.quiet.InitialState()
				if err != nil || h.GetTerm() != 3 || h.GetVote() != 2 {
					t.Errorf("%v %v", h, err)
				}
				r.reopen()
			}
		})
	}
}

// A vote is moved when its segment is released. It stays valid, although an older vote
// lies in a segment that is still needed.
func TestNewerVoteIsKept(t *testing.T) {
	r := newJournalRig(t, Sync)
	vote := func(term, vote uint64, entries ...*pb.Entry) {
		h := &pb.HardState{Term: new(term), Vote: new(vote), Commit: new(uint64(0))}
		r.quiet.Append(cluster.Write{HardState: h, Entries: entries}, func(bool) {})
		r.quiet.drain()
	}
	vote(3, 1, data(1, 3, "this segment stays"))
	r.flow(50)
	vote(4, 2)
	r.flow(50)
	for n := range 4 {
		r.reopen()
		r.flow(10) // which tidies
		if h, _, err := r.quiet.InitialState(); err != nil || h.GetTerm() != 4 || h.GetVote() != 2 {
			t.Fatalf("opening %d: %v %v", n, h, err)
		}
	}
}

// An entry replaces others, and is then moved, and its first record is released. The
// replaced entries must not reappear.
func TestMovedEntryOverwrites(t *testing.T) {
	r := newJournalRig(t, Sync)
	journalOf(r.engine).thrift.share = 1
	put := func(term uint64, from, to uint64) {
		var entries []*pb.Entry
		for i := from; i <= to; i++ {
			entries = append(entries, data(i, term, fmt.Sprint(i, " of term ", term)))
		}
		h := &pb.HardState{Term: new(term), Vote: new(uint64(0)), Commit: new(uint64(0))}
		r.quiet.Append(cluster.Write{HardState: h, Entries: entries}, func(bool) {})
		r.quiet.drain()
	}
	put(1, 1, 9)
	r.flow(40)
	put(2, 4, 5)
	second := journalOf(r.engine).journal.Current()
	r.flow(40)
	put(2, 6, 6)
	if err := journalOf(r.engine).relocate(second, false); err != nil {
		t.Fatal(err)
	}
	r.flow(40)
	if full := journalOf(r.engine).journal.Full(); slices.Contains(full, second) {
		t.Fatalf("segment %d was not released: %v", second, full)
	}
	for range 2 {
		r.reopen()
		last, err := r.quiet.LastIndex()
		if err != nil || last != 6 {
			t.Fatalf("the log ends with %d (%v)", last, err)
		}
		for i := uint64(1); i <= 6; i++ {
			term := uint64(1)
			if i >= 4 {
				term = 2
			}
			if got, err := r.quiet.Command(i); err != nil || string(got) != fmt.Sprint(i, " of term ", term) {
				t.Errorf("entry %d is %q (%v)", i, got, err)
			}
		}
	}
}

// A segment is not released while it may have a write that is not counted yet.
func TestReleaseWaitsForWrites(t *testing.T) {
	r := newJournalRig(t, Sync)
	j := journalOf(r.engine)
	r.flow(5)
	w := &journalWrite{}
	j.mu.Lock()
	j.mu.flying[w] = j.journal.Current()
	j.mu.Unlock()
	r.flow(100)
	held := j.journal.Stats().Segments
	j.mu.Lock()
	delete(j.mu.flying, w)
	j.mu.Unlock()
	r.flow(10)
	if now := j.journal.Stats().Segments; held < 5 || now > 3 {
		t.Errorf("%d segments while a write was under way, %d behind it", held, now)
	}
}

// A capture can still read its entries at their old positions after they are dead or
// were moved. It pins no newer segment, and no segment in which nothing was needed when
// the capture was taken. So a client that captures all the time does not keep every
// segment.
func TestCapturesHoldWhatTheySee(t *testing.T) {
	r := newJournalRig(t, Sync)
	j := journalOf(r.engine)
	applied := uint64(0)
	capture := func() (cluster.Capture, cluster.Range) {
		live := cluster.Range{Lo: applied + 1, Hi: applied + 41}
		for ; applied+1 < live.Hi; applied++ {
			r.quiet.Append(cluster.Write{Entries: []*pb.Entry{data(applied+1, 3, fmt.Sprint("kept ", applied+1))}}, func(bool) {})
			r.flow(7) // so that they lie far apart
		}
		r.quiet.drain()
		p := cluster.Checkpoint{Applied: applied, First: applied - 9} // some are hot
		if live.Lo > 1 {
			p.Dead = []cluster.Range{{Lo: 1, Hi: live.Lo}}
		}
		if err := r.quiet.Checkpoint(p); err != nil {
			t.Fatal(err)
		}
		r.quiet.drain()
		c, err := r.quiet.Capture()
		if err != nil {
			t.Fatal(err)
		}
		return c, live
	}
	check := func(c cluster.Capture, live cluster.Range) {
		t.Helper()
		at := live.Lo
		err := c.Entries([]cluster.Range{live}, func(index uint64, data []byte) error {
			if index != at || string(data) != fmt.Sprint("kept ", at) {
				return fmt.Errorf("entry %d is %q, want %d", index, data, at)
			}
			at++
			return nil
		})
		if err != nil || at != live.Hi {
			t.Fatalf("read up to %d of %v: %v", at, live, err)
		}
	}
	c, live := capture()
	for n := range 8 {
		r.flow(600) // 37 segments, and what the capture sees is moved
		next, alive := capture()
		r.flow(600)
		check(c, live)
		check(next, alive)
		if st := j.journal.Stats(); st.Segments > 60 {
			t.Fatalf("round %d: %d segments are held", n, st.Segments)
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		c, live = next, alive
	}
	if err := errors.Join(c.Close(), c.Close()); err != nil {
		t.Fatal(err)
	}
	r.flow(600)
	if st := j.journal.Stats(); st.Segments > 16 || len(j.mu.pins) != 0 {
		t.Errorf("%d segments are held, %d for captures, and nobody captures", st.Segments, len(j.mu.pins))
	}
}

// Pebble loses the record of a copy, and its counter. The entries stay in the journal until the copy is replaced.
func TestEntriesOfALostCopyStay(t *testing.T) {
	r := newJournalRig(t, Sync)
	for i := uint64(1); i <= 40; i++ {
		r.stream.Append(cluster.Write{Entries: []*pb.Entry{data(i, 1, strings.Repeat("lost", 300))}}, func(bool) {})
	}
	r.stream.drain()
	generation, db, counter := r.stream.generation(), journalOf(r.engine).db, appendKey(nil, 0, kindCounter)
	if err := errors.Join(db.Delete(copyKey(8), nil), db.Set(counter, sealed(counter, binary.BigEndian.AppendUint32(nil, generation)), nil)); err != nil {
		t.Fatal(err)
	}
	left := func() int {
		s, err := journal.Salvage(r.opts.FS, "log/data/journal", journalEntry)
		if err != nil || s.Close() != nil {
			t.Fatal(err)
		}
		return len(slices.DeleteFunc(s.Records, func(found journal.Record) bool { return found.Generation != generation }))
	}
	for range 3 {
		if err := r.engine.Close(); err != nil {
			t.Fatal(err)
		}
		r.open()
		gone, errGone := r.engine.Open(8)
		other, err := r.engine.Open(7)
		if err := errors.Join(errGone, err); err != nil || gone.MayHaveForgotten() == nil {
			t.Fatal(err)
		}
		r.stream = other
		if r.flow(200); left() != 40 {
			t.Fatalf("the journal has %d entries of the lost copy", left())
		}
		orphans, err := gone.Orphans()
		if err != nil || len(orphans) != 40 {
			t.Fatalf("%d orphans: %v", len(orphans), err)
		}
		if got, err := orphans[39].Read(); err != nil || orphans[39].Index != 40 || len(got) != 1200 {
			t.Fatalf("the last orphan has %d bytes: %v", len(got), err)
		}
	}
	fresh, err := r.engine.Create(8, Copy{ReplicaID: 2, Voters: clustertest.Voters})
	if err != nil || fresh.generation() == generation {
		t.Fatalf("the new copy has the generation of the lost one, or: %v", err)
	}
	if r.flow(200); left() != 0 {
		t.Errorf("the journal keeps %d entries of a copy that is replaced", left())
	}
}
