package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/message"
)

func TestOnlyAddsNeedsItsLevel(t *testing.T) {
	l := newLinked(t, &statepb.Rules{MessageLimit: 1}, &statepb.Link{To: "hq", Limits: &statepb.Rules{MessageLimit: 3}})
	adding := func(posts int) []byte {
		head, batches := &statepb.Transact{OnlyAdds: true}, [][]byte(nil)
		for range posts {
			b := newBatch(t, 1, "a")
			head.Posts, batches = append(head.Posts, &statepb.Post{Store: 1, Bytes: uint32(len(b))}), append(batches, b)
		}
		return AppendTransact(nil, 0, 0, 1, head, batches...)
	}
	l.want(OK, AppendRaise(nil, LevelRecover))
	l.want(OK, adding(4))
	l.backlog("hq", "3 pending: 2-4")
	l.want(OK, AppendRaise(nil, LevelOnlyAdds))
	l.want(StoreFull, adding(1))
	l.want(OK, linked(5, &statepb.Rules{MessageLimit: 1}, &statepb.Link{To: "hq", Limits: &statepb.Rules{MessageLimit: 5}}))
	l.want(StoreFull, adding(3))
	l.want(OK, adding(2)) // although retention is full
	l.backlog("hq", "5 pending: 2-6")
}

func TestDebtIsPaidOnce(t *testing.T) {
	l := newLinked(t, &statepb.Rules{MessageLimit: 9}, &statepb.Link{To: "hq"})
	lost := LostMessage{ID: 7, Durables: []string{l.outlet("hq").Name()}}
	retained, paid := []uint64{uint64(alias.OfServed(AllName, 7))}, []uint64{uint64(alias.OfServed(lost.Durables[0], 7))}
	lacks := func(want bool) {
		t.Helper()
		l.restart()
		if _, got := l.flights().Lacks(lost); got != want {
			t.Errorf("the outlet lacks the message: %v", got)
		}
	}
	l.want(OK, AppendRaise(nil, LevelRecover))
	l.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{6}}, "a"))
	l.want(Conflict, recovering(t, &statepb.Recovery{Ids: []uint64{6}, Served: paid, Pays: true}, "a"))
	l.want(OK, AppendRaise(nil, LevelDebts))
	l.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{7}, Served: retained}, "a"))
	lacks(true)
	payment := recovering(t, &statepb.Recovery{Ids: []uint64{7}, Durables: lost.Durables, Served: paid, Pays: true, Unretained: true}, "a")
	l.want(OK, payment)
	lacks(false)
	l.want(Conflict, payment)
	l.want(Conflict, recovering(t, &statepb.Recovery{Ids: []uint64{20}, Former: []uint64{6}}, "a"))
	l.want(Invalid, recovering(t, &statepb.Recovery{Ids: []uint64{20}, Former: []uint64{8, 9}}, "a"))
	if retention, _ := l.m.Durable(RetainedBy(1)); retention.Pending().Len() != 2 || l.outlet("hq").Pending().Len() != 1 {
		t.Errorf("retention has %v, and the outlet %v", retention.Pending(), l.outlet("hq").Pending())
	}
}

func TestForkTimeNeedsItsLevel(t *testing.T) {
	const hour = 3600e9
	for _, level := range []Level{LevelRecover, LevelForkTime} {
		l := newLinked(t, nil)
		l.want(OK, AppendRaise(nil, level))
		l.want(OK, ForkInPlace(Place{}, 8, nil, 0)[1])
		l.restart()
		at, want := l.m.TimeOf(l.flights()), map[Level]int64{LevelRecover: hour, LevelForkTime: 65e9}[level]
		at.Now += 60e9
		if age := at.Now - at.Born(1, at.time-hour, 5e9); age != want {
			t.Errorf("at level %d, the age is %d, want %d", level, age, want)
		}
	}
}

func TestPauseDoesNotAgeALostMessage(t *testing.T) {
	// The message came at 90. The store ran until 100, stood still until 1100, and has run for 20 since.
	at := StoreTime{Now: 120, time: 1120, lost: []lost{{from: 0, time: 0}, {from: 9, time: 1000}}}
	if age := at.Now - at.Born(5, 90, 5); age != 30 {
		t.Errorf("the age is %d, want 30", age)
	}
}

// addingKey returns a transaction that only adds, and recovers a message for the durable of a layout.
func addingKey(t *testing.T, id uint64, key string) []byte {
	var b message.Builder
	if err := b.Add(&message.Message{Key: key}); err != nil {
		t.Fatal(err)
	}
	batch := b.AppendTo(nil, message.Options{})
	post := &statepb.Post{Store: 1, Bytes: uint32(len(batch)), Recovery: &statepb.Recovery{Ids: []uint64{id}, Durables: []string{"d"}, Had: true}}
	return AppendTransact(nil, 0, 0, 1, &statepb.Transact{OnlyAdds: true, Posts: []*statepb.Post{post}}, batch)
}

func TestOnlyAddsDuringChores(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*layout)
		after  Code
	}{
		"weighing":   {func(l *layout) { l.rules = &statepb.Rules{ByteLimit: 1 << 40} }, OK},
		"discarding": {func(l *layout) { l.rules = &statepb.Rules{MessageLimit: 10} }, StoreFull},
		"retention":  {func(l *layout) { l.all = &statepb.Rules{MessageLimit: 10} }, StoreFull},
		"releasing":  {func(l *layout) { l.durable, l.all, l.limit = 11, nil, 10 }, OK},
		"overdrawn":  {func(l *layout) { l.durable, l.limit = 11, 2000 }, StoreFull},
	} {
		t.Run(name, func(t *testing.T) {
			l := layout{store: 1, durable: 10, kind: durable.KindShared, all: &statepb.Rules{MessageTtl: int64(month)}}
			r := backlogCase{layout: l, fill: ownKey}.filled(t, LevelOnlyAdds, 256, 2000)
			tc.change(&l)
			r.want(OK, l.define(r.m))
			if got := r.twice(addingKey(t, 9999, "")); got.Code != StoreFull || r.m.Chores() == 0 {
				t.Errorf("beside %d chores: %+v", r.m.Chores(), got)
			}
			for r.m.Chores() > 0 {
				r.one(AppendAdvance(nil, nil))
			}
			r.want(tc.after, addingKey(t, 9999, ""))
		})
	}
}

func TestOnlyAddsReplacesAValueOfAFullMap(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelOnlyAdds))
	r.want(OK, layout{store: 1, durable: 10, kind: durable.KindMap, rules: &statepb.Rules{MessageLimit: 1}}.define(r.m))
	r.want(OK, addingKey(t, 7, "a"))
	r.want(StoreFull, addingKey(t, 8, "b"))
	r.want(OK, addingKey(t, 9, "a"))
}
