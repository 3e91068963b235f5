package store

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// linked returns a definition of store 1, which has no durable but those of its rules.
func linked(revision uint64, all *statepb.Rules, links ...*statepb.Link) []byte {
	deploy := &statepb.Deploy{Revision: revision, Stores: []*statepb.Store{{Id: 1, Name: "flights"}}}
	return AppendDefine(nil, deploy, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: 1, All: all, Links: links}}})
}

func newLinked(t *testing.T, all *statepb.Rules, links ...*statepb.Link) *loader {
	l := newLoader(t, 1)
	l.want(OK, AppendResume(nil))
	l.want(OK, AppendRaise(nil, LevelLinks))
	l.want(OK, linked(4, all, links...))
	return l
}

func (l *loader) outlet(to string) Outlet {
	l.t.Helper()
	o, ok := l.m.Outlet(1, to)
	if !ok {
		l.t.Fatalf("there is no outlet to %s", to)
	}
	return o
}

func (l *loader) backlog(to, want string) {
	l.t.Helper()
	if got := l.outlet(to).Pending().String(); got != want {
		l.t.Fatalf("the outlet to %s has %q, want %q", to, got, want)
	}
}

func (l *loader) post(keys ...string) {
	l.want(OK, AppendPublish(nil, 1, 0, 0, 0, newBatch(l.t, 1, keys...)))
}

func (l *loader) settleLink(to string, p Position, rewind bool) []byte {
	return AppendSettleLink(nil, &statepb.SettleLink{Durable: l.outlet(to).ID(), Branch: p.Branch, Id: uint64(p.ID), Rewind: rewind, Load: l.m.LastLoad()})
}

// restore loads a file into store 1.
func (l *loader) restore(file []byte) {
	manifest, list := parts(l.t, file, 2)
	c := begin(l.m.LastLoad()+1, manifest, 1)
	c.Replace = true
	l.want(OK, AppendSuspend(nil, 0))
	l.load(c, list)
	l.want(OK, AppendResume(nil))
}

func forwarded(t testing.TB, from string, after, last Position, keys ...string) []byte {
	f := Forward{Store: 1, From: from, After: after, Last: last}
	if len(keys) > 0 {
		f.Batch = newBatch(t, 1, keys...)
	}
	return AppendForward(nil, f)
}

// Release 0.2.0 overlooks the links of a definition, so level 0 does too.
func TestLinksNeedTheirLevel(t *testing.T) {
	l := newLoader(t, 1)
	l.want(OK, linked(4, nil, &statepb.Link{To: "hq"}))
	if _, ok := l.m.Outlet(1, "hq"); ok {
		t.Error("level 0 has an outlet")
	}
	l.want(Invalid, forwarded(t, "hq", Position{}, Position{}))

	file, _ := newLinked(t, nil, &statepb.Link{To: "hq"}).save()
	manifest, list := parts(t, file, 100)
	l.want(OK, AppendLoadBegin(nil, begin(1, manifest, 1)))
	l.want(OK, AppendLoadPart(nil, 1, 0, &list[0]))
	l.want(LoadRefused, AppendLoadPart(nil, 1, 1, &list[1]))
}

func TestForwardStoresOnlyAtThePosition(t *testing.T) {
	l := newLinked(t, nil)
	ask := forwarded(t, "rio", Position{}, Position{})
	if r := l.want(OK, ask); len(r.Positions()) != 0 || !l.flights().Untouched() {
		t.Fatalf("the question has changed the store, or found %v", r.Positions())
	}
	first := forwarded(t, "rio", Position{}, Position{7, 2}, "a", "b")
	second := forwarded(t, "rio", Position{7, 2}, Position{8, 1}, "c")
	l.want(Stale, second)
	l.want(OK, first)
	l.want(Stale, first)
	l.want(OK, AppendAccess(nil, &statepb.Access{Revision: 1, ReadOnly: []*statepb.ReadOnlyStore{{Store: 1}}}))
	l.want(ReadOnly, second)
	l.want(OK, AppendAccess(nil, &statepb.Access{Revision: 2}))
	l.want(OK, AppendSuspend(nil, 0))
	l.want(Suspended, ask)
	l.want(OK, AppendResume(nil))
	l.want(Corrupt, second[:len(second)-1])
	l.want(OK, second)
	l.want(Invalid, forwarded(t, "rio", Position{8, 1}, Position{7, 2}, "b"))
	l.want(OK, forwarded(t, "oslo", Position{}, Position{7, 1}, "d"))

	file, _ := l.save()
	l = newLinked(t, nil)
	l.restore(file)
	if got := l.want(OK, ask).Positions(); !slices.Equal(got, Positions{{7, 2}, {8, 1}}) || l.flights().LastID() != 4 {
		t.Errorf("after a restore, the positions are %v, and the last id is %v", got, l.flights().LastID())
	}
	l.want(OK, AppendSeal(nil, 1, 9))
	l.want(Sealed, ask)
}

func TestOnlyRelaysTakeWhatLinksBring(t *testing.T) {
	l := newLinked(t, nil, &statepb.Link{To: "plain"}, &statepb.Link{To: "relay", Relay: true}, &statepb.Link{To: "rio", Relay: true},
		&statepb.Link{To: "picky", Matcher: `{"k":"b"}`}, &statepb.Link{To: "picky relay", Matcher: `{"k":"b"}`, Relay: true})
	l.want(OK, forwarded(t, "rio", Position{}, Position{7, 2}, "a", "b"))
	l.post("b")
	for to, want := range map[string]string{"plain": "1 pending: 3", "relay": "3 pending: 1-3", "rio": "1 pending: 3", "picky": "1 pending: 3", "picky relay": "2 pending: 2-3"} {
		l.backlog(to, want)
	}
	if s, total := l.m.Stats()[0], l.m.Totals()[0]; len(s.Durables) > 0 || s.Retained > 0 || total.Durables > 0 || total.Retained > 0 {
		t.Errorf("outlets count as durables or as retention: %+v, %+v", s, total)
	}
	if _, ok := l.m.DurableByName(1, statefile.OutletPrefix+"rio"); ok {
		t.Error("a client can name an outlet")
	}
}

func TestLinkChangesAndKeepsItsBacklog(t *testing.T) {
	l := newLinked(t, nil, &statepb.Link{Name: "up", To: "hq"})
	l.post("a", "b")
	l.want(Invalid, linked(5, nil, &statepb.Link{To: "hq"}, &statepb.Link{To: "hq"}))
	l.want(Invalid, linked(5, nil, &statepb.Link{To: "flights"}))
	l.want(OK, linked(5, nil, &statepb.Link{Name: "renamed", To: "hq", Matcher: `{"k":"b"}`, Limits: &statepb.Rules{MessageLimit: 3}}))
	l.twin.Events()
	l.post("a", "b", "b")
	l.backlog("hq", "3 pending: 2 4-5")
	l.want(OK, l.settleLink("hq", l.outlet("hq").PositionOf(4), false))
	if o := l.outlet("hq"); o.Dropped(Discarded) != 1 || o.Forwarded() != 2 || o.Oldest() == 0 || o.Link().Name != "renamed" || !slices.Equal(l.twin.Events().Touched, []uint64{o.ID()}) {
		t.Errorf("%d discarded, %d forwarded, oldest %d, link %v", o.Dropped(Discarded), o.Forwarded(), o.Oldest(), o.Link())
	}
	file, _ := l.save()
	l.want(OK, AppendSuspend(nil, 0))
	l.want(Suspended, l.settleLink("hq", l.outlet("hq").PositionOf(5), false))
	l.want(Suspended, linked(6, nil))
	l.want(OK, AppendResume(nil))
	l.want(OK, linked(6, nil))
	l.restore(file)
	if s := l.m.Stats()[0]; s.Messages > 0 || len(l.m.durables) > 0 {
		t.Errorf("the backlog of a deleted link is loaded: %+v", s)
	}
}

func TestSavedStateHasRoomForTheLongestDestination(t *testing.T) {
	link := &statepb.Link{To: strings.Repeat("x", message.MaxNameLen)}
	l := newLinked(t, nil, link)
	l.post("a")
	file, _ := l.save()
	l = newLinked(t, nil, link)
	l.restore(file)
	l.backlog(link.To, "1 pending: 1")
}

// A full store gives up what it only retains, but not the backlog of a link.
func TestFullSourceKeepsItsBacklog(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelLinks))
	r.define(&statepb.Store{MessageLimit: 3}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 100}, Links: []*statepb.Link{{To: "hq"}}})
	publish := AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 1, 3))
	r.want(OK, publish)
	r.want(StoreFull, publish)
	o, _ := r.m.Outlet(1, "hq")
	r.want(OK, AppendSettleLink(nil, &statepb.SettleLink{Durable: o.ID(), Branch: o.PositionOf(3).Branch, Id: 3}))
	r.want(OK, publish)
}

func TestEachLoadBeginsABranch(t *testing.T) {
	link := &statepb.Link{To: "hq"}
	l := newLinked(t, nil, link)
	l.post("a", "b")
	file, saved := l.save()
	l.post("lost", "lost")
	have := Positions{l.outlet("hq").PositionOf(4)}
	late := l.settleLink("hq", have[0], false)
	for i := range 2 {
		l = newLinked(t, nil, link)
		l.now += int64(i)
		l.restore(file)
		if _, again := l.save(); again.StateHash != saved.StateHash {
			t.Error("the load has changed the state hash")
		}
		l.want(Stale, late)
		l.post("new", "new")
		through, by := l.outlet("hq").Reached(have)
		if through != 2 || by != have[0] {
			t.Fatalf("with %v, the destination has reached %v by %v", have, through, by)
		}
		l.want(OK, l.settleLink("hq", by, false))
		l.backlog("hq", "2 pending: 3-4")
		have = have.With(l.outlet("hq").PositionOf(4))
	}
}

func TestLinksForgetTheOldest(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelLinks))
	r.define(&statepb.Store{}, &statepb.StoreRules{Links: []*statepb.Link{{To: "hq"}}})
	var have Positions
	s := r.m.store(1)
	for range maxBranches + 1 {
		r.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 1, 1)))
		s.ext.branches.open = 0
		have = have.With(Position{s.ext.branches.of(s.last()), s.last()})
	}
	o, _ := r.m.Outlet(1, "hq")
	if through, _ := o.Reached(have); through != s.last() || len(have) != maxBranches || o.PositionOf(1).Branch != have[0].Branch {
		t.Errorf("%d positions reach %v", len(have), through)
	}
	var x inlets
	for i := range MaxInlets + 1 {
		x.advance(strconv.Itoa(MaxInlets-i), Position{1, 1}, int64(i))
	}
	if len(x.list) != MaxInlets || x.of(strconv.Itoa(MaxInlets)) != nil || x.of("0") == nil {
		t.Errorf("%d inlets, without the newest or with the oldest", len(x.list))
	}
}

func TestRewindSendsAgainOnlyWhatHasCrossed(t *testing.T) {
	l := newLinked(t, &statepb.Rules{MessageLimit: 5}, &statepb.Link{To: "hq"})
	l.post("a", "b", "c")
	l.want(OK, forwarded(t, "rio", Position{}, Position{7, 2}, "foreign", "foreign"))
	l.post("d", "e")
	at := l.outlet("hq").PositionOf
	first, sixth, last := at(1), at(6), at(7)
	l.want(OK, l.settleLink("hq", last, false))
	file, _ := l.save()
	l.restore(file)
	if r := l.want(OK, l.settleLink("hq", sixth, true)); r.Last != 1 || r.First != 0 {
		t.Errorf("the first rewind: %+v", r)
	}
	if r := l.want(OK, l.settleLink("hq", first, true)); r.Last != 2 || r.First != 2 || l.outlet("hq").Confirmed() != 1 {
		t.Errorf("the second rewind: %+v", r)
	}
	l.backlog("hq", "3 pending: 3 6-7")
}

func TestCrossedKeepsItsPages(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var c crossed
	var buf []byte
	saved := map[uint64][]byte{}
	for range 200 {
		first := message.ID(1 + rnd.IntN(5<<crossedBits))
		if last := first + message.ID(rnd.IntN(1<<rnd.IntN(crossedBits+3))); rnd.IntN(2) == 0 {
			c.add(first, last)
		} else {
			c.remove(first, last)
		}
		buf = c.track.Changed(pageCrossed, 1, &c, buf, func(key, value []byte) {
			_, _, page, _ := durable.ParseKey(key)
			if saved[page] = value; value == nil {
				delete(saved, page)
			}
		})
		var loaded crossed
		for page, value := range saved {
			if err := loaded.LoadPage(page, value); err != nil {
				t.Fatal(err)
			}
		}
		if loaded.ids.String() != c.ids.String() || !slices.Equal(pagesOf(&loaded), pagesOf(&c)) {
			t.Fatalf("%v is loaded as %v", &c.ids, &loaded.ids)
		}
	}
}
