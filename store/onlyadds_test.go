package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/alias"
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
	owed, paid := alias.OfDebt(lost.Durables[0], lost.ID)
	lacks := func(want bool) {
		t.Helper()
		l.restart()
		if _, got := l.flights().Lacks(lost); got != want {
			t.Errorf("the outlet lacks the message: %v", got)
		}
	}
	l.want(OK, AppendRaise(nil, LevelRecover))
	l.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{6}}, "a"))
	l.want(Conflict, recovering(t, &statepb.Recovery{Ids: []uint64{6}, Paid: []uint64{uint64(paid)}}, "a"))
	l.want(OK, AppendRaise(nil, LevelDebts))
	l.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{7}, Owed: []uint64{uint64(owed)}}, "a"))
	lacks(true)
	payment := recovering(t, &statepb.Recovery{Ids: []uint64{7}, Durables: lost.Durables, Paid: []uint64{uint64(paid)}}, "a")
	l.want(OK, payment)
	lacks(false)
	l.want(Conflict, payment)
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
