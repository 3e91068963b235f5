package store

import (
	"bytes"
	"reflect"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

func recovering(t testing.TB, c *statepb.Recovery, keys ...string) []byte {
	b := newBatch(t, 1, keys...)
	return AppendTransact(nil, 0, 0, 1, &statepb.Transact{Posts: []*statepb.Post{{Store: 1, Bytes: uint32(len(b)), Recovery: c}}}, b)
}

// Release 0.3.0 overlooks a recovery, so level 1 does too.
func TestRecoveryNeedsItsLevel(t *testing.T) {
	l := newLinked(t, &statepb.Rules{MessageLimit: 9}, &statepb.Link{To: "hq"})
	crossed := recovering(t, &statepb.Recovery{Ids: []uint64{7}}, "a")
	l.want(OK, crossed)
	l.want(OK, crossed)
	l.want(OK, AppendRaise(nil, LevelRecover))
	l.want(OK, crossed)
	l.backlog("hq", "2 pending: 1-2")
	l.restart()
	file, _ := l.save()
	l.restore(file)
	l.want(Conflict, crossed)
	for _, c := range []*statepb.Recovery{{}, {Ids: []uint64{0}}, {Ids: []uint64{8, 9}}, {Ids: []uint64{1<<64 - 1}}, {Ids: []uint64{8}, Series: 5}} {
		l.want(Invalid, recovering(t, c, "a"))
	}
}

// After a fork, a link has brought the numbers 5 and 6 of a series. A later link must not take the earlier ones for repeats.
func TestRecoveredMessagesKeepTheirOriginsInOrder(t *testing.T) {
	l := newLinked(t, nil, &statepb.Link{To: "hq", Relay: true})
	l.want(OK, AppendRaise(nil, LevelRecover))
	l.want(OK, ForkInPlace(Place{}, 8, nil, 0)[1])
	l.want(OK, brought(t, 1, Origin{5, []Range{{5, 6}}}))
	l.restart()
	series := Origin{Series: 5}.via("rio").Series
	recover := func(code Code, number uint64) Origin {
		r := l.want(code, recovering(t, &statepb.Recovery{Ids: []uint64{number}, Durables: []string{l.outlet("hq").Name()}, Series: series, Numbers: []uint64{number}}, "a"))
		return l.outlet("hq").OriginOf([]Range{{r.First, r.First}})
	}
	recover(Conflict, 5)
	if o := recover(OK, 4); o.Series == series {
		t.Errorf("an overtaken message has the origin %v", o)
	}
	if o := recover(OK, 8); !reflect.DeepEqual(o, Origin{series, []Range{{8, 8}}}) {
		t.Errorf("a message in order has the origin %v", o)
	}
	if r := l.want(OK, brought(t, 2, Origin{5, []Range{{7, 8}}})); !r.Duplicate {
		t.Error("the link stores a recovered message again")
	}
	l.want(OK, brought(t, 3, Origin{5, []Range{{9, 9}}}))
	recover(OK, 7) // the link has skipped it
}

func TestRemainsKnowWhatHasCrossed(t *testing.T) {
	l := newLinked(t, &statepb.Rules{MessageLimit: 9}, &statepb.Link{To: "hq"})
	l.post("a", "b")
	l.want(OK, brought(t, 1, Origin{5, []Range{{1, 1}}}))
	have := Positions{l.outlet("hq").PositionOf(1)}
	file, _ := l.save()
	all, err := ReadRemains(bytes.NewReader(file), map[string]func(message.ID) bool{"flights": func(message.ID) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	r := all["flights"]
	if !r.Crossed(1, have) || r.Crossed(2, have) || r.Crossed(1, nil) || !r.HidesOrigins() {
		t.Error("the positions of the destination, or the level of the file, are misjudged")
	}
	if m, _ := r.Message(message.Batch{}, 0, 3); m.Series != 0 {
		t.Errorf("level 1 records no origin of a message that is not relayed, and it has %+v", m)
	}
}

func TestResentMessagesPassTheLimits(t *testing.T) {
	for level, want := range map[Level]string{LevelLinks: "2 pending: 7-8", LevelResend: "6 pending: 1-4 7-8"} {
		l := newLinked(t, &statepb.Rules{MessageLimit: 99}, &statepb.Link{To: "hq", Limits: &statepb.Rules{MessageLimit: 2}})
		l.want(OK, AppendRaise(nil, level))
		for last := message.ID(2); last <= 4; last += 2 {
			l.post("a", "b")
			l.want(OK, l.settleLink("hq", l.outlet("hq").PositionOf(last), false))
		}
		l.want(OK, l.settleLink("hq", Position{}, true))
		l.restart()
		l.post("c", "d", "e", "f")
		l.backlog("hq", want)
	}
}
