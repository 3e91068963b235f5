package store

import (
	"bytes"
	"reflect"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/alias"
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

// Release 0.3.0 takes no id for the deletion of a missing key, forks no store at a lift, and overlooks aliases.
func TestWayBackChangesNothingAtLevel1(t *testing.T) {
	l := newLoader(t, 1)
	l.want(OK, AppendResume(nil))
	s := &statepb.Store{Id: 1, Name: "seats", Durables: []*statepb.Durable{keyedDurable(10, "m", durable.KindMap)}}
	l.want(OK, AppendDefine(nil, &statepb.Deploy{Revision: 4, Stores: []*statepb.Store{s}}, &statepb.RuleSet{}))
	for _, c := range ForkInPlace(Place{}, 8, nil, 0) {
		l.want(OK, c)
	}
	resent := alias.OfSequence(0, 1, 1)
	check := func(last message.ID, lacks bool) {
		t.Helper()
		l.want(OK, AppendSeal(nil, 1, 4))
		l.want(OK, AppendLift(nil, 1, 4, 128, 77))
		for range 2 {
			l.want(OK, AppendTransact(nil, 0, 0, 1, &statepb.Transact{
				Removes: []*statepb.RemoveKeys{{Durable: 10, Keys: []string{"a", ""}}},
				Resent:  &statepb.Resent{Store: 1, Aliases: []uint64{uint64(resent), 1<<64 - 1}},
			}))
			l.restart()
		}
		st, _ := l.m.Store(1)
		if _, ok := st.Lacks(LostMessage{ID: 1, Alias: resent + 1}); st.LastID() != last || ok != lacks {
			t.Errorf("at level %d, the last id is %v, and the store lacks the message: %v", l.m.Level(), st.LastID(), ok)
		}
	}
	check(message.MakeID(8, 0), true)
	l.want(OK, AppendRaise(nil, LevelRecover))
	check(message.MakeID(128, 1), false)
}

// A destination has the numbers up to 6 of a series. A publisher gives some back without knowing that series.
func TestVagueSeriesCrossInAnyOrder(t *testing.T) {
	l := newLinked(t, nil, &statepb.Link{To: "hq", Relay: true})
	l.want(OK, AppendRaise(nil, LevelRecover))
	const family = 77
	l.want(OK, brought(t, 1, Origin{1<<40 | family, []Range{{5, 6}}}))
	for i, step := range []struct {
		series uint64
		first  message.ID
		known  bool
	}{
		{vagueSeries | family, 1, true}, {lateSeries | family, 1, false}, {vagueSeries | (family + 1), 5, false},
		{vagueSeries | family, 11, false}, {vagueSeries | family, 8, false}, {lateSeries | family, 11, true},
	} {
		l.restart()
		if r := l.want(OK, brought(t, message.ID(i+2), Origin{step.series, []Range{{step.first, step.first + 1}}})); r.Duplicate != step.known {
			t.Errorf("step %d: %+v", i, r)
		}
	}
	series := Origin{Series: 1<<40 | family}.via("rio").Series
	l.want(Conflict, recovering(t, &statepb.Recovery{Ids: []uint64{1}, Series: series, Numbers: []uint64{9}}, "a"))
	l.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{1}, Series: series, Numbers: []uint64{10}}, "a"))
}

// A destination has got the ids up to 9 of a source that is then restored with the ids up to 2. A promotion cuts off id 5.
// The destination has that message only if it has come in the branch that began after the last restore.
func TestPositionFromBeforeARestoreCoversNoLostMessage(t *testing.T) {
	link := &statepb.Link{To: "hq"}
	restored := func(from *loader) *loader {
		l := newLinked(t, nil, link)
		l.want(OK, AppendRaise(nil, LevelRecover))
		file, _ := from.save()
		l.restore(file)
		return l
	}
	at := func(l *loader, id message.ID) Positions { return Positions{{l.outlet("hq").PositionOf(id).Branch, 9}} }
	check := func(l *loader, have Positions, crosses bool) {
		t.Helper()
		crossed := map[string]Positions{l.outlet("hq").Name(): have}
		got, series := l.flights().Receivers(5, crossed), l.flights().VagueSeries(5, crossed)
		if (len(got) == 1) != crosses || crosses && series&^familyBits != lateSeries {
			t.Errorf("with the positions %v, the message goes to %v in series %x", have, got, series)
		}
	}
	promote := func(l *loader) {
		l.want(OK, ForkInPlace(Place{}, 8, nil, 0)[1])
		if l.restart(); l.flights().FirstReused() != 0 {
			t.Error("the new epoch counts as reused")
		}
	}
	old := newLinked(t, nil, link)
	old.want(OK, AppendRaise(nil, LevelRecover))
	old.post("a", "b")
	idle, busy := restored(old), restored(old)
	busy.post("c")
	twice := restored(busy)
	for _, l := range []*loader{idle, busy, twice} {
		promote(l)
	}
	check(idle, at(old, 1), true)
	check(idle, Positions{{77, 9}}, true)
	check(busy, at(old, 1), true)
	check(busy, at(busy, 3), false)
	check(twice, at(busy, 3), true)
}
