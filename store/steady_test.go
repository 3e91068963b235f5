package store

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

const aYear = 365 * 24 * time.Hour

// steadyRig has the store 1 with the durable 10, at LevelSteady.
func steadyRig(t *testing.T) *rig {
	r := newRig(t)
	r.now = int64(50 * aYear)
	r.want(OK, AppendCloseSession(nil, r.deploy(&statepb.Store{}, standard(10, "a"))))
	r.want(OK, AppendRaise(nil, LevelSteady))
	return r
}

// correct applies a correction of the time.
func (r *rig) correct(by time.Duration) {
	r.now += int64(by)
	r.entry()
}

func timedBatch(t *testing.T, ms ...*message.Message) []byte {
	var b message.Builder
	for _, m := range ms {
		if err := b.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	return b.AppendTo(nil, message.Options{})
}

// wantWaiting compares the pending messages of durable 10, and how many of them wait.
func (r *rig) wantWaiting(pending, waiting uint64) {
	r.t.Helper()
	for _, m := range []*Machine{r.m, r.restarted()} {
		d, _ := m.Durable(10)
		if got := d.Backlog().Delayed; d.Pending().Len() != pending || got != waiting {
			r.t.Fatalf("%d of %d messages wait, want %d of %d", got, d.Pending().Len(), waiting, pending)
		}
	}
}

func TestLevelSteadyIsThatOfTheLog(t *testing.T) {
	if uint32(LevelSteady) != cluster.LevelSteady {
		t.Errorf("%d and %d", LevelSteady, cluster.LevelSteady)
	}
}

// A correction moves delivery times, and neither delays nor times to live.
func TestCorrectionMovesNoDuration(t *testing.T) {
	for _, by := range []time.Duration{aYear, -aYear} {
		r := steadyRig(t)
		at := time.Unix(0, r.now).Add(10 * time.Second)
		fixed, delayed := timedBatch(t, &message.Message{DeliverAt: at}), timedBatch(t, &message.Message{TTL: 20 * time.Second}, &message.Message{DeliverAt: at})
		posts := &statepb.Transact{Posts: []*statepb.Post{{Store: 1, Bytes: uint32(len(fixed))}, {Store: 1, Bytes: uint32(len(delayed))}}}
		r.want(OK, AppendTransact(AppendDelays(nil, Delays{From: r.now, Marks: []byte{0b100}}), 0, 1, 1, posts, fixed, delayed))
		r.pass(5 * time.Second)
		r.correct(by)
		waiting := map[time.Duration]uint64{aYear: 0, -aYear: 1}[by] // for its delivery time
		r.pass(4 * time.Second)
		r.wantWaiting(3, waiting+1)
		if _, _, ok := r.durable(10).NextDue(3, 3); ok {
			t.Errorf("after a step of %v, the delay has ended early", by)
		}
		r.pass(2 * time.Second)
		r.wantWaiting(3, waiting)
		r.pass(8 * time.Second)
		r.wantWaiting(3, waiting)
		r.pass(2 * time.Second)
		r.wantWaiting(2, waiting)
	}
}

// A store gets a message_ttl after the clocks were wrong. Its messages are as old as they really are, also those of a lower level.
func TestAgeOutlastsCorrections(t *testing.T) {
	r := newRig(t)
	r.deploy(&statepb.Store{}, standard(10, "a"))
	r.publishAt(0)
	r.want(OK, AppendRaise(nil, LevelSteady))
	r.correct(aYear)
	r.pass(30 * time.Second)
	r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, MessageTtl: int64(time.Minute)}}}, standard(10, "a"))
	r.pass(29 * time.Second)
	r.wantWaiting(1, 0)
	r.pass(2 * time.Second)
	r.wantWaiting(0, 0)
}

// Stamps fall and rise. A search by time finds the first message that is not older, also after a restart and after a load.
func TestSearchAmongCorrectedStamps(t *testing.T) {
	r, rng := steadyRig(t), rand.New(rand.NewPCG(1, 2))
	batch, bodies := plainBatch(t, 1, 1), map[uint64][]byte{}
	var stamps []int64
	for range 3 * pageBatches {
		if rng.IntN(40) == 0 {
			r.correct(time.Duration(rng.Int64N(int64(400*time.Millisecond))) - 250*time.Millisecond)
		}
		command := AppendPublish(nil, 1, 0, 1, 1, batch)
		r.want(OK, command)
		stamps, bodies[r.index] = append(stamps, r.now), append(make([]byte, 100), command...)
	}
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{Cluster: "main"}, func(entry uint64) ([]byte, error) { return bodies[entry], nil })
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := statefile.Verify(bytes.NewReader(file.Bytes()), nil); err != nil {
		t.Fatal(err)
	}
	other := steadyRig(t)
	other.correct(-aYear)
	other.load(file.Bytes(), about)
	other.want(OK, AppendResume(nil))
	other.publishAt(0)
	for _, m := range []*Machine{r.m, r.restarted(), other.m, other.restarted()} {
		for _, from := range stamps {
			want := 0
			for stamps[want] < from {
				want++
			}
			if got := m.store(1).at(from); got != message.ID(want+1) {
				t.Fatalf("the first message from %d is %v, want %d", from, got, want+1)
			}
		}
	}
}

// Clocks that never come to rest must not let the state grow, or make messages older.
func TestStoreRemembersFewCorrections(t *testing.T) {
	r := steadyRig(t)
	command := AppendPublish(nil, 1, 0, 1, 1, plainBatch(t, 1, 1))
	var stored []int64
	for i := range maxLost + 300 {
		r.now += int64(i%7-3) * 1e9
		r.index++
		if _, err := r.m.Apply(r.index, r.term, r.now, nil, nil, nil); err != nil {
			t.Fatal(err)
		}
		r.unchecked(command)
		stored = append(stored, r.m.now(r.m.store(1)))
	}
	s := r.m.store(1)
	if n := len(s.ext.clock.lost); n != maxLost {
		t.Errorf("the clock has %d records", n)
	}
	s.index.each(func(b *batch) {
		if born := s.born(b); born < stored[b.first-1] {
			t.Errorf("message %v counts as %d ns older", b.first, stored[b.first-1]-born)
		}
	})
}

func TestMalformedDelays(t *testing.T) {
	r := steadyRig(t)
	publish := append(AppendPublishMoreHeader(nil, 1, 0, 1, 1), plainBatch(t, 1, 1)...)
	whole := append(AppendDelays(nil, Delays{From: 1, Marks: []byte{0xff}}), publish...)
	for _, c := range [][]byte{
		whole[:delaysHeader+1], append(AppendDelays(nil, Delays{}), publish...),
		append(AppendDelays(nil, Delays{From: 1}), whole...), AppendResume(AppendDelays(nil, Delays{From: 1})),
	} {
		r.want(Invalid, c)
	}
	r.want(OK, whole) // a mark without a delivery time is no delay
	r.wantWaiting(1, 0)
	if n := MessagesIn(whole); n != 1 {
		t.Errorf("the command has %d messages", n)
	}
}
