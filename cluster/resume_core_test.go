package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// pile is a capture of a log in which some entries are alive. It is also a receiver.
type pile struct {
	Capture // nil: a snapshot calls no other method

	index   uint64
	entries map[uint64]string
	pages   map[string]string
	read    int // entries
}

func (p *pile) Applied() uint64              { return p.index }
func (p *pile) Close() error                 { return nil }
func (p *pile) Abort() error                 { return nil }
func (p *pile) Meta() *pb.SnapshotMetadata   { return &pb.SnapshotMetadata{Index: &p.index} }
func (p *pile) Page(key, value []byte) error { p.pages[string(key)] = string(value); return nil }

func (p *pile) Pages(yield func(key, value []byte) error) error {
	for _, key := range slices.Sorted(maps.Keys(p.pages)) {
		if err := yield([]byte(key), []byte(p.pages[key])); err != nil {
			return err
		}
	}
	return nil
}

func (p *pile) Entries(live []Range, yield func(uint64, []byte) error) error {
	for _, r := range live {
		for ; r.Lo < r.Hi; r.Lo++ {
			data, ok := p.entries[r.Lo]
			if !ok {
				return fmt.Errorf("entry %d is not there", r.Lo)
			}
			p.read++
			if err := yield(r.Lo, []byte(data)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *pile) Entry(index uint64, data []byte) error {
	if _, twice := p.entries[index]; twice {
		return fmt.Errorf("entry %d came twice", index)
	}
	p.entries[index] = string(data)
	return nil
}

func (p *pile) Resume(meta *pb.SnapshotMetadata, drop []Range) error {
	p.index = meta.GetIndex()
	clear(p.pages)
	for _, r := range drop {
		maps.DeleteFunc(p.entries, func(i uint64, _ string) bool { return i >= r.Lo && i < r.Hi })
	}
	return nil
}

func (p *pile) live() (live []Range) {
	for _, i := range slices.Sorted(maps.Keys(p.entries)) {
		live = extend(live, i)
	}
	return live
}

// line is a connection that breaks after some bytes, and brings an offer.
type line struct {
	bytes.Buffer
	left  int
	offer []byte
}

var errBroken = errors.New("the connection broke")

func (l *line) Offered() ([]byte, error) { return l.offer, nil }
func (l *line) Write(b []byte) (int, error) {
	n, _ := l.Buffer.Write(b[:min(len(b), l.left)])
	if l.left -= n; n < len(b) {
		return n, errBroken
	}
	return n, nil
}

// TestResumedSnapshotsArriveWhole interrupts snapshots of a changing log again and again.
// Whatever arrived before, the last one leaves exactly the state of its sender.
func TestResumedSnapshotsArriveWhole(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		from, last := &pile{entries: map[uint64]string{}, pages: map[string]string{}}, uint64(0)
		var in *incoming
		for round := 0; ; round++ {
			if in == nil || len(in.held.ranges) == 0 { // nothing can be resumed
				in = &incoming{to: &pile{entries: map[uint64]string{}, pages: map[string]string{}}}
			}
			for range rng.IntN(600) {
				if last++; rng.IntN(4) > 0 {
					from.entries[last] = string(SealEntry(1, int64(last), []byte(fmt.Sprint(last))))
				}
			}
			dies := rng.IntN(20)
			maps.DeleteFunc(from.entries, func(uint64, string) bool { return rng.IntN(100) < dies })
			from.index, from.pages = last, map[string]string{fmt.Sprint(round): "page", "last": fmt.Sprint(last)}
			if rng.IntN(3) == 0 { // the next leader has applied less
				from.index -= min(last, uint64(rng.IntN(50)))
			}
			sent := &pile{index: from.index, entries: maps.Clone(from.entries), pages: from.pages}
			maps.DeleteFunc(sent.entries, func(i uint64, _ string) bool { return i > sent.index })

			l := &line{left: rng.IntN(40_000)}
			if in.meta = sent.Meta(); len(in.held.ranges) > 0 {
				l.offer, in.offered = in.held.encode(), true
			}
			o := &outgoing{capture: sent, live: sent.live()}
			if err := o.stream(l); err != nil && !errors.Is(err, errBroken) {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
			err := in.read(&l.Buffer)
			if errors.Is(err, errCutOff) {
				continue
			}
			if err != nil {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
			if got := in.to.(*pile); !maps.Equal(got.entries, sent.entries) || !maps.Equal(got.pages, sent.pages) {
				t.Fatalf("seed %d: after %d interruptions there are %d entries and pages %v; the sender has %d and %v",
					seed, round, len(got.entries), got.pages, len(sent.entries), sent.pages)
			}
			break
		}
	}
}

// TestResumedSnapshotSendsTheRest: what arrived before is not sent again, but for less than a
// hundredth.
func TestResumedSnapshotSendsTheRest(t *testing.T) {
	const all, arrived = 100_000, 90_000
	from := &pile{index: all, entries: map[uint64]string{}, pages: map[string]string{}}
	held := heldEntries{}
	for i := uint64(1); i <= all; i++ {
		from.entries[i] = string(SealEntry(1, int64(i)))
		if i <= arrived {
			held.add(i, []byte(from.entries[i]))
		}
	}
	l := &line{left: 1 << 30, offer: held.encode()}
	if err := (&outgoing{capture: from, live: from.live()}).stream(l); err != nil {
		t.Fatal(err)
	}
	if most := all - arrived + arrived/100; from.read > most || from.read < all-arrived {
		t.Errorf("%d entries were read, %d to %d should be", from.read, all-arrived, most)
	}
}

// TestForeignEntriesAreNotKept: if the receiver has another entry than the sender under one
// index, everything is sent.
func TestForeignEntriesAreNotKept(t *testing.T) {
	from := &pile{index: 3, entries: map[uint64]string{}}
	held := heldEntries{}
	for i := uint64(1); i <= 3; i++ {
		from.entries[i] = string(SealEntry(2, int64(i)))
		held.add(i, SealEntry(1, int64(i)))
	}
	if kept, err := held.needed(from, from.live()); err != nil || len(kept) > 0 {
		t.Errorf("%v are kept, %v", kept, err)
	}
}

// TestReceiverRefusesEntriesThatItLacks: a sender must not count on entries that never came.
func TestReceiverRefusesEntriesThatItLacks(t *testing.T) {
	h := heldEntries{ranges: []Range{{5, 8}}, last: 9}
	if _, err := h.keep([]Range{{4, 6}}); !errors.Is(err, errSnapshot) {
		t.Errorf("it keeps an entry that never came: %v", err)
	}
	drop, err := h.keep([]Range{{6, 7}})
	if want := []Range{{5, 6}, {7, 8}, {8, 10}}; err != nil || !slices.Equal(drop, want) {
		t.Errorf("it removes %v, %v; want %v", drop, err, want)
	}
}

func TestOffersAreBounded(t *testing.T) {
	h := heldEntries{}
	for i := range uint64(3 * maxHeld) {
		h.add(2*i, make([]byte, 24))
	}
	b := h.encode()
	if len(h.ranges) != maxHeld || len(b) > MaxOffer {
		t.Errorf("%d ranges in %d bytes", len(h.ranges), len(b))
	}
	if got, err := parseHeld(b); err != nil || !slices.Equal(got.ranges, h.ranges) || !slices.Equal(got.witnesses, h.witnesses) {
		t.Errorf("the offer reads differently: %v", err)
	}
	if drop, err := h.keep(nil); err != nil || drop[len(drop)-1].Hi <= h.last {
		t.Errorf("entries that were not remembered stay: %v", err)
	}
}

func FuzzOffer(f *testing.F) {
	h := heldEntries{}
	h.add(3, SealEntry(1, 1))
	h.add(5, SealEntry(1, 2))
	f.Add(h.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if h, err := parseHeld(data); err == nil {
			_ = common(h.ranges, []Range{{2, 9}}, 7) // must not panic
		}
	})
}

func TestPace(t *testing.T) {
	p := pace{}
	p.note(paceEvery, 0)
	if got := p.rest(time.Millisecond, time.Minute); got != restFactor*time.Millisecond {
		t.Errorf("it rests for %v after a delay of 1 ms", got)
	}
	if got := p.rest(time.Second, 3*time.Millisecond); got != 3*time.Millisecond {
		t.Errorf("it rests for %v after it has worked for 3 ms", got)
	}
	if got := p.rest(time.Second, time.Second); got != paceMost {
		t.Errorf("it rests for %v after a delay of 1 s", got)
	}
	if p.holds(0) {
		t.Error("it holds proposals back although the log does not grow")
	}
	p.note(3*paceEvery, 3*paceEvery)
	if got := p.rest(time.Second, time.Second); got != 0 {
		t.Errorf("it rests for %v although the log grows nearly as fast", got)
	}
	if p.holds(1 << 30) {
		t.Error("it holds proposals back although the log reaches back to the snapshot")
	}
	// Proposals are let in so often that the log grows more slowly than the snapshot.
	grown := 0
	for range 1000 {
		n := 0
		if !p.holds(0) {
			n = 3 * paceEvery
		}
		grown += n
		p.note(paceEvery, uint64(n))
	}
	if want := 1000 * paceEvery * leadPer / holdLead; grown < want*9/10 || grown > want*11/10 {
		t.Errorf("the log grew by %d while 1000 x %d were sent", grown, paceEvery)
	}
}
