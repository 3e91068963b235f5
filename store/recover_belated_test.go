package store

import (
	"slices"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

func TestBelatedNeedsItsLevel(t *testing.T) {
	l := newLinked(t, nil, &statepb.Link{To: "hq", Relay: true, Limits: &statepb.Rules{MessageLimit: 5}})
	recovers := func(id uint64, had bool) {
		l.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{id}, Durables: []string{l.outlet("hq").Name()}, Had: had}, "a"))
	}
	f := Forward{Store: 1, From: "rio", Last: Position{1, 1}, Batch: newBatch(t, 1, "a"), Belated: true, Trail: []string{"rio"}}
	l.want(OK, AppendRaise(nil, LevelRecover))
	l.want(Invalid, AppendForward(nil, f))
	recovers(7, true)
	l.want(OK, AppendRaise(nil, LevelBelated))
	recovers(8, true)
	recovers(9, false) // the line of an import
	l.want(OK, AppendForward(nil, f))
	l.post("a")
	f.After, f.Last = f.Last, Position{1, 2}
	l.restart()
	file, _ := l.save()
	l.restore(file)
	for i, want := range []bool{false, true, false, true, false} {
		if got := l.outlet("hq").Belated(message.ID(i + 1)); got != want {
			t.Errorf("message %d is belated: %v", i+1, got)
		}
	}
	f.Resent = true
	l.want(OK, AppendForward(nil, f))
	l.restart()
	if o, last := l.outlet("hq"), message.MakeID(1, 1); !o.Belated(last) || !o.Resends(last) || o.Resends(4) || o.Resends(5) {
		t.Errorf("the next link must send only the last message as resent; the marks are %v", o.d.store.ext.belated.pages[0].stretches)
	}
}

func TestBelatedValuesKeepTheOrderOfTheirFirstStore(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelBelated))
	r.want(OK, layout{store: 1, durable: 10, kind: durable.KindLastValue}.define(r.m))
	var b message.Builder
	if err := b.Add(&message.Message{Key: "tin"}); err != nil {
		t.Fatal(err)
	}
	f := Forward{Store: 1, From: "hub", Batch: b.AppendTo(nil, message.Options{})}
	for _, c := range []struct {
		first          string
		number         message.ID
		belated, taken bool
	}{
		{"rio", 9, false, true},
		{"rio", message.MakeID(1, 5), true, true},
		{"rio", message.MakeID(1, 4), true, false},
		{"rio", message.MakeID(2, 1), false, true},
		{"rio", message.MakeID(1, 6), true, false},
		{"oslo", 1, false, true},
		{"rio", message.MakeID(1, 7), true, false},
		{"oslo", 2, true, true},
		{"rio", message.MakeID(1, 8), true, false},
	} {
		f.After, f.Last = f.Last, Position{1, f.Last.ID + 1}
		f.Origin = Origin{lateSeries | familyOf(c.first, c.number), []Range{{c.number, c.number}}}.via(c.first)
		f.Belated, f.Trail = c.belated, []string{c.first, "hub"}
		if got := r.one(AppendForward(nil, f)); got.Code != OK || got.Interested != c.taken || !f.Origin.PublishedTo(f.Trail) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
	f.After, f.Last = f.Last, Position{1, f.Last.ID + 1}
	f.Origin, f.Trail = Origin{lateSeries | familyOf("lima", 1), []Range{{1, 1}}}.via("lima"), nil
	if got := r.one(AppendForward(nil, f)); got.Code != OK || got.Duplicate || got.Interested {
		t.Errorf("without a trail: %+v", got)
	}
}

func TestBelatedLettersMoveApart(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelBelated))
	r.want(OK, layout{store: 1, durable: 10, kind: durable.KindShared}.define(r.m))
	b := newBatch(t, 1, "a")
	moving := func(first, last uint64, why uint32) []byte {
		return AppendTransact(nil, 0, 0, 1, &statepb.Transact{
			PassLimits: why == 0, Posts: []*statepb.Post{{Store: 1, Bytes: uint32(len(b))}},
			Settles: []*statepb.SettleIn{{Durable: 10, Ranges: []uint64{first, last}, Why: why}},
		}, b)
	}
	r.want(OK, AppendPublish(nil, 1, 0, 0, 0, b))
	r.want(OK, addingKey(t, 7, ""))
	r.want(StoreFull, moving(1, 2, 0))
	r.want(OK, moving(1, 1, 0))
	r.want(OK, moving(2, 2, 0))
	r.want(OK, moving(3, 4, 1+uint32(Expired))) // both have lived here
	if s := r.m.store(1); s.isBelated(3) || !s.isBelated(4) || s.isBelated(5) {
		t.Errorf("the marks are %v", s.ext.belated.pages[0].stretches)
	}
}

// bringBatches gives durable 10 one batch for each word, with one message for each letter: p is published, b belated, and r resent.
func bringBatches(t *testing.T, r *rig, words string) {
	for word := range strings.FieldsSeq(words) {
		batch := newBatch(t, 1, slices.Repeat([]string{strings.Repeat("x", 200)}, len(word))...)
		if word[0] == 'p' {
			r.want(OK, AppendPublish(nil, 1, 0, 0, 0, batch))
			continue
		}
		after := r.m.store(1).extensions().inlets.of("rio").Last()
		f := Forward{Store: 1, From: "rio", After: after, Last: Position{1, after.ID + 1}, Batch: batch, Belated: true, Resent: word[0] == 'r'}
		r.want(OK, AppendForward(nil, f))
	}
}

// The leader of a durable with spare_held looks only after the last batch, and must choose as many belated messages as the machine.
func TestBelatedMessagesYieldAtLimits(t *testing.T) {
	size := uint64(len(newBatch(t, 1, strings.Repeat("x", 200))))
	for words, want := range map[string]string{
		"p p p b":       "ppp",
		"p p bbb":       "ppb",
		"p p p b p":     "ppp",
		"p p b p":       "pbp",
		"p b b p bb":    "bbp",
		"p p p r":       "ppr",
		"p bb b b p bb": "bbp",
	} {
		for _, rules := range []*statepb.Rules{
			{MessageLimit: 3}, {ByteLimit: 3 * size}, {MessageLimit: 3, SpareHeld: true}, {ByteLimit: 3 * size, SpareHeld: true},
		} {
			r := newRig(t)
			r.want(OK, AppendRaise(nil, LevelBelated))
			r.want(OK, layout{store: 1, durable: 10, kind: durable.KindShared, rules: rules}.define(r.m))
			bringBatches(t, r, "p")
			if rules.SpareHeld {
				r.want(OK, AppendWatermark(nil, 10, 1))
			} else {
				r.want(OK, AppendTrim(nil, 10, []Range{{1, 1}}))
			}
			bringBatches(t, r, words)
			if rules.SpareHeld {
				r.want(OK, AppendTrim(nil, 10, r.m.Excess(r.durable(10), []Range{{1, 1}})))
			}
			got := ""
			for i, letter := range strings.ReplaceAll(words, " ", "") {
				if r.durable(10).Pending().Contains(message.ID(i + 2)) {
					got += string(letter)
				}
			}
			if got != want {
				t.Errorf("after %q with %v, the durable has %s (%v), want %s", words, rules, got, r.durable(10).Pending(), want)
			}
		}
	}
}

// The last holder ends, so the machine applies the limit while the leader's Trim is on its way.
func TestMachineAndLeaderChooseTheSameBelated(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelBelated))
	r.want(OK, layout{store: 1, durable: 10, kind: durable.KindShared, rules: &statepb.Rules{MessageLimit: caughtUp + 1, SpareHeld: true}}.define(r.m))
	bringBatches(t, r, "p "+strings.Repeat("p", caughtUp)) // so no publish raises the watermark
	r.want(OK, AppendWatermark(nil, 10, 1))
	bringBatches(t, r, "bb")
	trim := AppendTrim(nil, 10, r.m.Excess(r.durable(10), []Range{{1, 1}}))
	r.unchecked(AppendTrim(nil, 10, []Range{{1, 1}}))
	bringBatches(t, r, "p")
	r.want(OK, trim)
	if got := r.durable(10).Pending().String(); got != "1025 pending: 3-1025 1027-1028" {
		t.Error(got)
	}
}

func TestBelatedValueWithoutRoomLeavesTheOldOne(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelBelated))
	r.want(OK, layout{store: 1, durable: 10, kind: durable.KindLastValue, rules: &statepb.Rules{ByteLimit: 1000}}.define(r.m))
	f := Forward{Store: 1, From: "rio", Belated: true, Trail: []string{"rio"}}
	for _, c := range []struct {
		size int
		want string
	}{{600, "1 pending: 1"}, {1200, "1 pending: 1"}, {700, "1 pending: 3"}} {
		var b message.Builder
		if err := b.Add(&message.Message{Key: "tin", Body: make([]byte, c.size)}); err != nil {
			t.Fatal(err)
		}
		id := f.Last.ID + 1
		f.After, f.Last, f.Batch = f.Last, Position{1, id}, b.AppendTo(nil, message.Options{})
		f.Origin = Origin{lateSeries | familyOf("rio", id), []Range{{id, id}}}
		r.want(OK, AppendForward(nil, f))
		if got := r.durable(10).Pending().String(); got != c.want {
			t.Errorf("after a value of %d bytes: %s", c.size, got)
		}
	}
}
