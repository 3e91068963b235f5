package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
	"github.com/perdure/perdure/internal/testtier"
)

// pair is a log that gets damaged, and another member with the same entries.
type pair struct {
	*engineSubject
	other *engineSubject

	mu      sync.Mutex
	away    error
	forge   func(*Whole)
	fetches int
}

func (p *pair) Noticed() {}

func (p *pair) Fetch(_ uint64, w Wanted) (*Whole, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fetches++; p.away != nil {
		return nil, p.away
	}
	c, err := p.other.log.Lend(w, true)
	if c != nil && p.forge != nil {
		p.forge(c)
	}
	return c, err
}

const pairEntries = 40

func pairEntry(index, term uint64) *pb.Entry {
	return sealedEntry(index, term, fmt.Sprintf("content %03d %s", index, strings.Repeat("x", 300)))
}

func newPair(t *testing.T, mode, otherMode Mode) *pair {
	p := &pair{other: newSubject(t, testOptions(t, otherMode, vfs.NewMem()))}
	o := testOptions(t, mode, vfs.NewMem())
	o.Members, o.Logger = p, nil
	p.engineSubject = newSubject(t, o)
	for i := uint64(1); i <= pairEntries; i++ {
		p.both(1, i-1, pairEntry(i, 1))
	}
	p.both(1, pairEntries)
	return p
}

// both appends to both logs, and syncs.
func (p *pair) both(term, commit uint64, entries ...*pb.Entry) {
	for _, s := range []*engineSubject{p.engineSubject, p.other} {
		s.log.Append(cluster.Write{HardState: &pb.HardState{Term: &term, Commit: &commit}, Entries: entries, Summed: true}, func(bool) {})
		s.Settle()
		s.log.Sync()
	}
}

func (p *pair) checkpoint(applied, first uint64, dead ...cluster.Range) {
	if err := p.log.Checkpoint(cluster.Checkpoint{Applied: applied, First: first, Dead: dead}); err != nil {
		p.t.Fatal(err)
	}
	p.Settle()
	p.log.Trim(applied + 1)
}

func placeOf(s *engineSubject, index uint64) journal.Position {
	at, err := journalOf(s.engine).lookUp(s.log.generation(), index)
	if err != nil || at == nil {
		s.t.Fatal(index, at, err)
	}
	return at.at
}

// spoil inverts n bytes of an entry's record, from an offset in its header on.
func spoil(s *engineSubject, index uint64, from, n int) {
	at := placeOf(s, index)
	f, err := s.opts.FS.OpenReadWrite(fmt.Sprintf("log/%s/%s/%016x.seg", dataDir, journalDir, at.Segment), vfs.WriteCategoryUnspecified)
	if err != nil {
		s.t.Fatal(err)
	}
	b := make([]byte, n)
	_, err = f.ReadAt(b, int64(at.Offset)+int64(from))
	for i := range b {
		b[i] ^= 0xff
	}
	_, written := f.WriteAt(b, int64(at.Offset)+int64(from))
	if err := errors.Join(err, written, f.Sync(), f.Close()); err != nil {
		s.t.Fatal(err)
	}
}

func (p *pair) wantEntry(index uint64, got []byte, err error) {
	p.t.Helper()
	if err != nil || !bytes.Equal(got, pairEntry(index, 1).Data) {
		p.t.Fatalf("entry %d: %q, %v", index, got, err)
	}
}

// wantWholeAlone restarts the log, and reads it without the other member.
func (p *pair) wantWholeAlone() {
	p.t.Helper()
	p.away = errors.New("it is away")
	p.Reopen()
	for i := uint64(1); i <= pairEntries; i++ {
		got, err := p.log.Command(i)
		p.wantEntry(i, got, err)
	}
	if list := p.log.Damaged(); len(list) > 0 {
		p.t.Errorf("damaged: %v", list)
	}
}

var repairingReaders = map[string]func(*pair){
	"command": func(p *pair) {
		for i := uint64(1); i <= pairEntries; i++ {
			got, err := p.log.Command(i)
			p.wantEntry(i, got, err)
		}
	},
	"part": func(p *pair) {
		for i := uint64(1); i <= pairEntries; i++ {
			want := pairEntry(i, 1).Data
			r := p.log.EntryReader(i, p.log.SumsOf(want, 0))
			got, err := r.Read(0, len(want))
			p.wantEntry(i, got, err)
		}
		p.verify() // a part does not need the header
	},
	"capture": func(p *pair) {
		c, err := p.log.Capture()
		if err != nil {
			p.t.Fatal(err)
		}
		defer c.Close()
		for range 2 { // the second time, the capture still has the old positions
			next := uint64(1)
			err := c.Entries([]cluster.Range{{Lo: 1, Hi: 9}, {Lo: 9, Hi: pairEntries + 1}}, func(_ uint64, data []byte) error {
				p.wantEntry(next, data, nil)
				next++
				return nil
			})
			if err != nil || next != pairEntries+1 {
				p.t.Fatal(next, err)
			}
		}
	},
	"verify": (*pair).verify,
}

func (p *pair) verify() {
	entries := uint64(0)
	for r := (cluster.Range{Hi: pairEntries + 1}); r.Lo < r.Hi; {
		v, err := p.log.Verify(r, 7, 1<<20)
		if err != nil || v.Entries > 7 {
			p.t.Fatal(v, err)
		}
		r.Lo, entries = v.Next, entries+v.Entries
	}
	if entries != pairEntries {
		p.t.Errorf("%d entries are verified", entries)
	}
}

func TestEveryReaderRepairs(t *testing.T) {
	damages := map[string][2]int{"data": {100, 1}, "carried sum": {56, 1}, "header": {27, 1}, "length": {6, 1}, "three records": {0, 1100}}
	for reader, read := range repairingReaders {
		for damage, bytes := range damages {
			for _, first := range []uint64{1, pairEntries + 1} {
				for _, restart := range []bool{false, true} {
					t.Run(fmt.Sprint(reader, " ", damage, " first ", first, " restart ", restart), func(t *testing.T) {
						mode, other := Sync, Memory
						if restart == (first == 1) {
							mode, other = Async, Sync
						}
						p := newPair(t, mode, other)
						p.checkpoint(pairEntries, first)
						spoil(p.engineSubject, 2, bytes[0], bytes[1])
						spoil(p.engineSubject, 19, bytes[0], bytes[1])
						if restart {
							p.Reopen()
						}
						read(p)
						if n := p.log.Repaired(); n < 2 || int(n) != p.fetches {
							t.Errorf("%d repairs, %d fetches", n, p.fetches)
						}
						journalOf(p.engine).countCold()
						journalOf(p.engine).checkAccount(t)
						p.wantWholeAlone()
					})
				}
			}
		}
	}
}

// A repair is on disk when the read returns.
func TestRepairSurvivesAPowerCut(t *testing.T) {
	p := newPair(t, Sync, Sync)
	fs := vfs.NewCrashableMem()
	p.opts.FS = fs
	p.engineSubject = newSubject(t, p.opts)
	for i := uint64(1); i <= pairEntries; i++ {
		p.log.Append(cluster.Write{Entries: []*pb.Entry{pairEntry(i, 1)}, Summed: true}, func(bool) {})
		p.Settle()
	}
	p.checkpoint(pairEntries, 20)
	spoil(p.engineSubject, 3, 100, 1)
	spoil(p.engineSubject, 30, 100, 1)
	repairingReaders["command"](p)
	p.opts.FS = fs.CrashClone(vfs.CrashCloneCfg{})
	p.wantWholeAlone()
}

// A replica that has applied an entry without a whole copy need not apply it again after a power cut.
func TestCoveredDamageDoesNotFenceAfterAPowerCut(t *testing.T) {
	p := newPair(t, Sync, Sync)
	fs := vfs.NewCrashableMem()
	p.opts.FS, p.away = fs, errors.New("it is away")
	p.engineSubject = newSubject(t, p.opts)
	for i := uint64(1); i <= 5; i++ {
		p.log.Append(cluster.Write{Entries: []*pb.Entry{pairEntry(i, 1)}, Summed: true}, func(bool) {})
		p.Settle()
	}
	p.checkpoint(5, 1)
	spoil(p.engineSubject, 3, 100, 1)
	if err := p.log.Repair(3); err == nil {
		t.Fatal("it is repaired")
	}
	p.log.Cover()
	p.opts.FS = fs.CrashClone(vfs.CrashCloneCfg{})
	p.Reopen()
	if err := p.log.RepairUnapplied(false); err != nil {
		t.Error(err)
	}
}

func TestDamageWithoutAWholeCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, Sync, Sync)
		p.checkpoint(pairEntries, pairEntries+1)
		p.other.log.Trim(pairEntries + 1)
		spoil(p.engineSubject, 5, 100, 1)
		spoil(p.other, 5, 200, 1)
		want := func(is, not error, fetches int) {
			t.Helper()
			got, err := p.log.Command(5)
			d, ok := errors.AsType[*DamagedError](err)
			if got != nil || !ok || d.Index != 5 || !errors.Is(err, is) || errors.Is(err, not) || errors.Is(err, cluster.ErrMayHaveForgotten) || p.fetches != fetches {
				t.Fatalf("%q, %v; %d fetches", got, err, p.fetches)
			}
		}
		p.away = errors.New("it is away")
		want(ErrRepairWaits, ErrCorrupt, 1)
		p.away = nil
		want(ErrRepairWaits, ErrCorrupt, 1) // readers do not flood the members
		time.Sleep(repairPause)
		want(ErrCorrupt, ErrRepairWaits, 2)
		if err := p.log.Repair(5); !errors.Is(err, ErrCorrupt) || len(p.log.Damaged()) != 1 {
			t.Fatal(err, p.log.Damaged())
		}
		p.checkpoint(pairEntries, pairEntries+1, cluster.Range{Lo: 5, Hi: 6})
		if err := p.log.Repair(5); err != nil || len(p.log.Damaged()) != 0 {
			t.Fatal(err, p.log.Damaged())
		}
	})
}

func TestOtherBytesAreNeitherReturnedNorStored(t *testing.T) {
	resum := func(c *Whole, data []byte) { c.Data, c.Sum = data, crc32.Checksum(data, castagnoli) }
	spoiled := func(c *Whole) []byte { return append(bytes.Clone(c.Data[:len(c.Data)-1]), 'y') }
	for name, test := range map[string]struct {
		at    int // the damaged byte
		forge func(*Whole)
	}{
		"changed on the way":         {100, func(c *Whole) { c.Data = spoiled(c) }},
		"changed before its sum":     {27, func(c *Whole) { resum(c, spoiled(c)) }},
		"another entry":              {100, func(c *Whole) { resum(c, pairEntry(6, 1).Data) }},
		"another term":               {27, func(c *Whole) { c.Term = 2 }},
		"another length":             {27, func(c *Whole) { resum(c, sealedEntry(5, 1, "short").Data) }},
		"another history":            {27, func(c *Whole) { c.Kin = false }},
		"no term, and not committed": {27, func(c *Whole) { c.Term, c.Committed = 0, false }},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, Sync, Sync)
			p.checkpoint(pairEntries, pairEntries+1)
			spoil(p.engineSubject, 5, test.at, 1)
			p.forge = test.forge
			if got, err := p.log.Command(5); got != nil || !errors.Is(err, cluster.ErrDamaged) || p.log.Repaired() != 0 {
				t.Errorf("%q, %v", got, err)
			}
		})
	}
}

// Raft reads in a turn. It waits only for entries that it must apply.
func TestEntriesWaitOnlyAboveTheCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, Sync, Sync)
		p.checkpoint(20, 1)
		p.log.Trim(pairEntries + 1)
		for _, index := range []uint64{5, 7, 30} {
			spoil(p.engineSubject, index, 100, 1)
		}
		if got, err := p.log.Entries(1, 41, 1<<20); err != nil || len(got) != 4 {
			t.Fatal(len(got), err)
		}
		if _, err := p.log.Entries(5, 41, 1<<20); !errors.Is(err, cluster.ErrRepairing) || p.fetches != 0 {
			t.Fatal(err, p.fetches)
		}
		if err := p.log.Repair(5); err != nil {
			t.Fatal(err)
		}
		for _, index := range []uint64{5, 30} {
			got, err := p.log.Entries(index, 41, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			p.wantEntry(index, got[0].Data, nil)
		}
		_, early := p.log.Entries(7, 41, 1<<20)
		time.Sleep(repairPatience)
		if _, err := p.log.Entries(7, 41, 1<<20); !errors.Is(early, cluster.ErrRepairing) || errors.Is(err, cluster.ErrRepairing) || !errors.Is(err, cluster.ErrDamaged) {
			t.Fatal(early, err)
		}
	})
}

func TestUnappliedDamageIsRepairedOrCondemns(t *testing.T) {
	for _, returns := range []bool{true, false} {
		p := newPair(t, Sync, Sync)
		p.checkpoint(20, 1)
		spoil(p.engineSubject, 30, 100, 1)
		p.Reopen()
		p.away = errors.New("it is away")
		if err := p.log.RepairUnapplied(true); !errors.Is(err, ErrRepairWaits) {
			t.Fatal(err)
		}
		if returns {
			p.away = nil
			if err := p.log.RepairUnapplied(true); err != nil {
				t.Fatal(err)
			}
			p.wantWholeAlone()
			continue
		}
		given := p.log.RepairUnapplied(false)
		if err := openingOf(p.engine, 7); !errors.Is(given, cluster.ErrMayHaveForgotten) || !errors.Is(err, cluster.ErrMayHaveForgotten) {
			t.Fatal(given, err)
		}
		for _, want := range []uint64{29, pairEntries} { // the member returns after the first round
			l, err := p.engine.Open(7)
			if err != nil {
				t.Fatal(err)
			}
			if v := l.mu.view; v.last != want || v.hard.commit != want || l.MayHaveForgotten() == nil || l.LossAllowed() {
				t.Errorf("the fenced log is %+v, and should end with %d", v, want)
			}
			p.away = nil
			l.Lengthen()
		}
	}
}

// A replica that has run alone on a shortened log can do so again after a restart.
func TestShortenedLogTakesOtherEntries(t *testing.T) {
	p := newPair(t, Sync, Sync)
	p.checkpoint(20, 1)
	if err := journalOf(p.engine).keepHard(journalOf(p.engine).journal.Current()); err != nil {
		t.Fatal(err)
	}
	p.log.Trim(pairEntries + 1)
	spoil(p.engineSubject, 30, 100, 1) // no opening has seen this
	p.away = errors.New("it is away")
	if p.log.Repair(30) == nil || p.log.RepairUnapplied(false) == nil {
		t.Fatal("it is repaired")
	}
	l, err := p.engine.Open(7)
	if err != nil {
		t.Fatal(err)
	}
	l.Append(cluster.Write{HardState: &pb.HardState{Term: new(uint64(2))}, Entries: []*pb.Entry{pairEntry(30, 2)}}, nil)
	l.drain()
	if err := p.engine.Close(); err != nil {
		t.Fatal(err)
	}
	p.open()
	if l, err = p.engine.Open(7); err != nil {
		t.Fatal(err)
	}
	if v := l.mu.view; v.last != 30 || v.terms.last() != 2 || v.hard.commit > 30 || l.MayHaveForgotten() == nil {
		t.Errorf("%+v", v)
	}
}

// A lost header must never leave a log that differs from what the replica has promised.
func TestLostHeadersThatNothingExplainsFenceTheCopy(t *testing.T) {
	const last = pairEntries
	for name, cause := range map[string]func(*pair){
		"the last entry": func(p *pair) { spoil(p.engineSubject, last, 0, 1) },
		"an entry between two terms": func(p *pair) {
			p.both(2, last, pairEntry(last+1, 2))
			p.both(2, last, pairEntry(last+2, 2))
			spoil(p.engineSubject, last+1, 0, 1)
		},
		"an entry that has replaced another one": func(p *pair) {
			p.both(1, last, pairEntry(last+1, 1))
			p.both(2, last, pairEntry(last+1, 2))
			p.both(2, last, pairEntry(last+2, 2))
			spoil(p.engineSubject, last+1, 0, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, Sync, Sync)
			cause(p)
			neighbour, err := p.engine.Create(8, Copy{ReplicaID: 1})
			if err != nil {
				t.Fatal(err)
			}
			for i := range uint64(3) {
				neighbour.Append(cluster.Write{Entries: []*pb.Entry{pairEntry(i+1, i+1)}}, nil)
				neighbour.drain()
			}
			if err := p.engine.Close(); err != nil {
				t.Fatal(err)
			}
			p.open()
			if !errors.Is(openingOf(p.engine, 7), cluster.ErrMayHaveForgotten) || openingOf(p.engine, 8) != nil {
				t.Errorf("the damaged copy: %v; the other one: %v", openingOf(p.engine, 7), openingOf(p.engine, 8))
			}
			l, err := p.engine.Open(7)
			if err != nil {
				t.Fatal(err)
			}
			behind, read := l.Behind()
			if name == "the last entry" {
				return
			}
			if data, err := read(last + 2); l.mu.last != last || behind.Hi != last+3 || err != nil || !bytes.Equal(data, pairEntry(last+2, 2).Data) {
				t.Errorf("the log ends with %d, and has %v behind it: %q, %v", l.mu.last, behind, data, err)
			}
		})
	}
}

// One lost record cannot have replaced an entry of a copy whose next term begins after it.
func TestOneLostRecordFencesNoNeighbour(t *testing.T) {
	p := newPair(t, Sync, Sync)
	neighbour, err := p.engine.Create(8, Copy{ReplicaID: 1, Voters: []uint64{1, 2, 3}})
	if err != nil {
		t.Fatal(err)
	}
	for term := uint64(1); term <= 2; term++ {
		neighbour.Append(cluster.Write{HardState: &pb.HardState{Term: &term}, Entries: []*pb.Entry{pairEntry(term, term)}}, nil)
		neighbour.drain()
		p.both(1, pairEntries, pairEntry(pairEntries+term, 1))
	}
	spoil(p.engineSubject, pairEntries+1, 0, 1)
	p.Reopen()
	if err := openingOf(p.engine, 8); err != nil {
		t.Error(err)
	}
}

// A whole hard state follows the lost last entry, and has committed it. The cluster must be able to continue from the rest.
func TestLogWithoutItsLastEntryStaysUsable(t *testing.T) {
	for _, applied := range []uint64{20, pairEntries} {
		p := newPair(t, Sync, Sync)
		p.checkpoint(applied, 1)
		spoil(p.engineSubject, pairEntries, 0, 1)
		if err := p.engine.Close(); err != nil {
			t.Fatal(err)
		}
		p.open()
		l, err := p.engine.Open(7)
		if err != nil {
			t.Fatal(err)
		}
		if v := l.mu.view; l.MayHaveForgotten() == nil || v.last != max(applied, pairEntries-1) || v.hard.commit > v.last {
			t.Errorf("with %d applied, the log is %+v", applied, v)
		}
	}
}

// Nobody needs the end mark of a segment.
func TestDamagedEndMarkIsSkipped(t *testing.T) {
	p := newPair(t, Sync, Sync)
	index := uint64(1)
	for placeOf(p.engineSubject, index+1).Segment == placeOf(p.engineSubject, 1).Segment {
		index++
	}
	const header = 56
	spoil(p.engineSubject, index, (header+int(placeOf(p.engineSubject, index).Length)+7)&^7, 1)
	for range 2 {
		p.Reopen()
		if err := openingOf(p.engine, 7); err != nil || len(journalOf(p.engine).gaps) != 1 {
			t.Fatal(err, journalOf(p.engine).gaps)
		}
	}
	p.wantWholeAlone()
}

// The newest segment has confirmed entries, and loses its first sector. An opening must not take it for one that was never written.
func TestSegmentWithoutItsHeadStays(t *testing.T) {
	p := newPair(t, Sync, Sync)
	p.Reopen()
	for i := range uint64(3) {
		p.both(1, pairEntries, pairEntry(pairEntries+1+i, 1))
	}
	name := fmt.Sprintf("log/%s/%s/%016x.seg", dataDir, journalDir, placeOf(p.engineSubject, pairEntries+1).Segment)
	if err := p.engine.Close(); err != nil {
		t.Fatal(err)
	}
	rewrite(t, p.opts.FS, name, func(b []byte) []byte { clear(b[:512]); return b })
	head, away := strings.TrimSuffix(name, ".seg")+".head", "log/away"
	if err := p.opts.FS.Rename(head, away); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(p.opts); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the opening without the copy of the header: %v", err)
	}
	if err := p.opts.FS.Rename(away, head); err != nil {
		t.Fatal(err)
	}
	p.Reopen()
	for i := uint64(1); i <= pairEntries+3; i++ {
		got, err := p.log.Command(i)
		p.wantEntry(i, got, err)
	}
}

// The entries of an idle copy have moved, and its hard state is below the floor. A gap in another copy does not concern it.
func TestGapDoesNotFenceAnIdleCopy(t *testing.T) {
	p := newPair(t, Sync, Memory)
	idle, err := p.engine.Create(8, Copy{ReplicaID: 1})
	if err != nil {
		t.Fatal(err)
	}
	write := func(term uint64) {
		idle.Append(cluster.Write{HardState: &pb.HardState{Term: &term, Commit: &term}, Entries: []*pb.Entry{pairEntry(term, term)}}, nil)
		idle.drain()
	}
	write(1)
	last, born := uint64(pairEntries), journalOf(p.engine).journal.Current()
	grow := func() {
		last++
		p.both(1, last, pairEntry(last, 1))
	}
	for journalOf(p.engine).floor <= born {
		grow()
		p.checkpoint(last, last+1)
		if err := p.engine.note(); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		grow()
	}
	write(2)
	spoil(p.engineSubject, last-1, 0, 1)
	p.Reopen()
	if err := openingOf(p.engine, 8); err != nil || len(journalOf(p.engine).gaps) != 1 {
		t.Error(err, journalOf(p.engine).gaps)
	}
}

func openingOf(e *Engine, group uint64) error {
	l, err := e.Open(group)
	if err != nil {
		return err
	}
	return l.MayHaveForgotten()
}

// Any one byte of the journal changes. Then the engine does not open, the copy is fenced, or the copy has all entries. Most bytes
// have the last effect.
func TestAnyByteOfTheJournal(t *testing.T) {
	testtier.Long(t)
	p := newPair(t, Sync, Memory)
	p.checkpoint(30, 10)
	if err := p.engine.Close(); err != nil {
		t.Fatal(err)
	}
	whole, outcomes := p.opts.FS, map[string]int{}
	for _, name := range slices.Sorted(slices.Values(list(t, whole, "log/"+dataDir+"/"+journalDir))) {
		for at := 3; at < 4<<10; at += 53 {
			p.opts.FS = vfs.NewMem()
			if _, err := vfs.Clone(whole, p.opts.FS, "log", "log"); err != nil {
				t.Fatal(err)
			}
			rewrite(t, p.opts.FS, name, func(b []byte) []byte { b[at%len(b)] ^= 4; return b })
			e, err := Open(p.opts)
			if errors.Is(err, ErrCorrupt) {
				outcomes["refused"]++
				continue
			}
			if p.engine = e; err != nil {
				t.Fatal(name, at, err)
			}
			outcome := "fenced"
			if openingOf(e, 7) == nil {
				outcome, p.log.Log = "whole", e.mu.logs[7]
				repairingReaders["command"](p)
			}
			outcomes[outcome]++
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if t.Log(outcomes); outcomes["whole"] < 10*(outcomes["fenced"]+outcomes["refused"]) {
		t.Error("too few bytes are repaired")
	}
}

// The first entry of a term has lost its header, and so has the hard state. The log only guesses the term of that entry.
// A checkpoint must not make that guess a fact.
func TestVagueEntryIsRepairedAfterACheckpoint(t *testing.T) {
	const lost, last = pairEntries + 1, pairEntries + 3
	p := newPair(t, Sync, Sync)
	p.both(2, last, pairEntry(lost, 2), pairEntry(lost+1, 2), pairEntry(last, 2))
	p.checkpoint(last, 1)
	spoil(p.engineSubject, lost, -64, 64+9)
	if err := p.engine.Close(); err != nil {
		t.Fatal(err)
	}
	e, err := Open(p.opts)
	if err != nil {
		t.Fatal(err)
	}
	p.engine = e
	l, err := e.Open(7)
	if err != nil || l.MayHaveForgotten() == nil {
		t.Fatal("the copy is not fenced: ", err)
	}
	if hard, _, err := l.InitialState(); err != nil || hard.GetTerm() != 2 {
		t.Errorf("a replica would continue in term %d, behind an entry of term 2: %v", hard.GetTerm(), err)
	}
	if err := l.Checkpoint(cluster.Checkpoint{Applied: last, First: last + 1}); err != nil {
		t.Fatal(err)
	}
	e.beside.wait()
	l.Trim(last + 1)
	if got, err := l.Command(lost); err != nil || !bytes.Equal(got, pairEntry(lost, 2).Data) {
		t.Errorf("the entry is %q: %v", got, err)
	}
}
