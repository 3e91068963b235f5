package store

import (
	"reflect"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// brought returns a Forward from store rio, which follows the one with the position at-1.
func brought(t testing.TB, at message.ID, o Origin) []byte {
	f := Forward{Store: 1, From: "rio", Last: Position{7, at}, Origin: o, Batch: plainBatch(t, 1, int(o.count()))}
	if at > 1 {
		f.After = Position{7, at - 1}
	}
	return AppendForward(nil, f)
}

func TestDestinationKnowsMessagesByTheirOrigin(t *testing.T) {
	l := newLinked(t, nil, &statepb.Link{To: "hq", Relay: true})
	first := Origin{5, []Range{{1, 2}, {6, 6}}}
	l.want(OK, brought(t, 1, first))
	l.post("own")
	file, _ := l.save()
	l.restore(file)
	if r := l.want(OK, brought(t, 2, first)); !r.Duplicate {
		t.Error("the batch is stored again")
	}
	l.want(SequenceReused, brought(t, 3, Origin{5, []Range{{6, 7}}}))
	l.want(OK, brought(t, 3, Origin{5, []Range{{7, 7}}}))
	l.want(OK, brought(t, 4, Origin{6, []Range{{1, 1}}}))
	if n := l.outlet("hq").Pending().Len(); n != 6 {
		t.Errorf("the store has %d messages, want 6", n)
	}
	if got, want := l.outlet("hq").OriginOf([]Range{{2, 3}}), (Origin{5, []Range{{2, 2}, {6, 6}}}).via("rio"); !reflect.DeepEqual(got, want) {
		t.Errorf("the relayed messages have the origin %v, want %v", got, want)
	}
	for _, o := range []Origin{{5, []Range{{8, 9}}}, {5, nil}, {0, []Range{{8, 8}}}, {5, []Range{{0, 0}}}} {
		l.want(Invalid, AppendForward(nil, Forward{Store: 1, From: "rio", After: Position{7, 4}, Last: Position{7, 5}, Origin: o, Batch: plainBatch(t, 1, 1)}))
	}
}

// A machine with doubts refuses a batch that the old leader has accepted, because the acknowledgement before it names
// an old id. The batch after it must keep its origin all the same.
func TestDoubtedMessagesKeepTheirOrigins(t *testing.T) {
	log := [][]byte{
		AppendRaise(nil, LevelLinks),
		AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{Id: 1, Name: "flights", MessageLimit: 4, Durables: []*statepb.Durable{standard(10, "audit")}}}},
			&statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: 1, Links: []*statepb.Link{{To: "hq", Matcher: `{"k":"x"}`}}}}}),
		AppendPublish(nil, 1, 0, 0, 0, newBatch(t, 1, "a", "b")),
		AppendSettle(nil, 10, []Range{{1, 2}}),
		AppendPublish(nil, 1, 0, 0, 0, newBatch(t, 1, "c", "d", "e")),
		AppendPublish(nil, 1, 0, 0, 0, newBatch(t, 1, "x")),
	}
	lastOrigin := func(m *Machine, doubts bool, want message.ID) Origin {
		for i, c := range log {
			if doubts && i == 2 { // it starts from a checkpoint, as the replica that is left does
				pages := disk{}
				pages.save(t, m)
				m.ExpectDoubt()
				m.Reset()
				for key, value := range pages {
					if err := m.LoadPage([]byte(key), value); err != nil {
						t.Fatal(err)
					}
				}
				if err := m.Loaded(2); err != nil {
					t.Fatal(err)
				}
				m.Doubt(Place{}, func(uint64) int { return 0 })
			}
			if _, err := m.Apply(uint64(i+1), 1, 1, [][]byte{c}, []uint32{0}, nil); err != nil {
				t.Fatal(err)
			}
		}
		o, _ := m.Outlet(1, "hq")
		if o.Pending().Last() != want {
			t.Fatalf("the outlet has %v, want %v", o.Pending(), want)
		}
		return o.OriginOf([]Range{{want, want}})
	}
	if got, want := lastOrigin(New(), true, message.MakeID(EpochGap, 3)), lastOrigin(New(), false, 6); !reflect.DeepEqual(got, want) || want.Series == 0 {
		t.Errorf("the origin is %v, want %v", got, want)
	}
}

// Origins take room only for the messages that an outlet may still send.
func TestOriginsAreBounded(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelLinks))
	r.define(&statepb.Store{}, &statepb.StoreRules{Links: []*statepb.Link{
		{To: "hq", Relay: true}, {To: "stalled", Relay: true, Limits: &statepb.Rules{MessageLimit: 1, DiscardNewest: true}},
	}})
	const pages = 40
	hq, _ := r.m.Outlet(1, "hq")
	x, next := &r.m.store(1).ext, message.ID(1)
	for at := range message.ID(pages) {
		o := Origin{Series: 5}
		for range pageStretches {
			o.Numbers, next = append(o.Numbers, Range{next, next}), next+2
		}
		r.want(OK, brought(t, at+1, o))
		first := at*pageStretches + 1
		if got := hq.OriginOf([]Range{{first, first + pageStretches - 1}}); !reflect.DeepEqual(got, o.via("rio")) {
			t.Fatalf("batch %d has the origin %v", at, got)
		}
		r.want(OK, AppendSettleLink(nil, &statepb.SettleLink{Durable: hq.ID(), Branch: hq.PositionOf(first).Branch, Id: uint64(first)}))
	}
	if n := len((*x).origins.pages); n > pages/4 || hq.OriginOf([]Range{{1, 1}}).Numbers[0].First != 1 {
		t.Errorf("%d of %d pages are left, and the stalled link has the origin %v", n, pages, hq.OriginOf([]Range{{1, 1}}))
	}
	var a arrivals
	for series := range uint64(maxSeries + 1) {
		a.add(Origin{1 + series, []Range{{1, 1}}})
	}
	if len(a.list) != maxSeries || a.index(1) >= 0 {
		t.Errorf("%d series, the oldest at %d", len(a.list), a.index(1))
	}
}

// A map would get puts, but no deletions. So the link waits until the map is deleted.
func TestLinkWaitsForTheEndOfAMap(t *testing.T) {
	l := newLinked(t, nil)
	id := l.want(OK, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "prices", Kind: uint32(durable.KindMap)}, nil)).Durable
	put := forwarded(t, "rio", Position{}, Position{7, 1}, "a")
	l.want(KindMismatch, put)
	l.want(OK, AppendDeleteDurable(nil, id))
	l.want(OK, put)
}
