package store

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

func newOwnRig(t *testing.T, template *statepb.Rules, letters uint64, listed ...*statepb.Durable) *queueRig {
	r := &queueRig{newRig(t), map[uint64][]byte{}}
	r.want(OK, AppendRaise(nil, LevelQueues))
	r.offer(OK, template, letters, listed...)
	return r
}

// offer defines store 1 with the template t, unless that is nil. The store "letters" has the given id.
func (r *queueRig) offer(code Code, template *statepb.Rules, letters uint64, listed ...*statepb.Durable) {
	r.t.Helper()
	rules := &statepb.StoreRules{Store: 1}
	if template != nil {
		template.Template, rules.Templates = "t", []*statepb.Rules{template}
	}
	stores := []*statepb.Store{{Id: 1, Name: "flights", Durables: listed}, {Id: letters, Name: "letters"}}
	r.want(code, AppendDefine(nil, &statepb.Deploy{Revision: r.m.revision + 1, Stores: stores}, &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}}))
}

// loadBoth loads a file with both stores.
func (r *queueRig) loadBoth(file []byte, about *statefile.Manifest, letters uint64) {
	r.t.Helper()
	_, list := parts(r.t, file, 1<<20)
	r.want(OK, AppendSuspend(nil, 0))
	r.want(OK, AppendLoadBegin(nil, begin(9, about, 1, letters)))
	for i := range list {
		r.want(OK, AppendLoadPart(nil, 9, uint64(i), &list[i]))
		r.restarted()
	}
	r.want(OK, AppendLoadCommit(nil, 9, uint64(len(list))))
}

func createOwn(name string, own *statepb.OwnRules) []byte {
	return AppendCreateOwnDurable(nil, &statepb.CreateDurable{Store: 1, Name: name, Kind: uint32(durable.KindShared), Template: "t"}, nil, EncodeOwn(own))
}

func changeOwn(id uint64, own *statepb.Rules) []byte {
	if own == nil {
		return AppendChangeDurable(nil, &statepb.ChangeDurable{Durable: id, Own: []byte{}})
	}
	return AppendChangeDurable(nil, &statepb.ChangeDurable{Durable: id, Own: EncodeOwn(&statepb.OwnRules{Rules: own})})
}

func changeMatcher(id uint64, matcher string) []byte {
	return AppendChangeDurable(nil, &statepb.ChangeDurable{Durable: id, Matcher: &matcher})
}

// wantRules checks the rules in force for the durable jobs, also after a restart.
func (r *queueRig) wantRules(want *statepb.Rules) {
	r.t.Helper()
	for _, m := range []*Machine{r.m, r.restarted()} {
		if d, _ := m.DurableByName(1, "jobs"); !proto.Equal(d.Rules(), want) {
			r.t.Fatalf("the rules are %v, want %v", d.Rules(), want)
		}
	}
}

func TestOwnRulesFollowTheTemplate(t *testing.T) {
	r := newOwnRig(t, &statepb.Rules{DeadLetterStores: []uint64{2}, Backoff: []int64{1e9}, Priority: "k", Priorities: 8}, 2)
	r.want(OK, createOwn("jobs", &statepb.OwnRules{Rules: &statepb.Rules{MaxDeliveries: 5, Priorities: 4}, DeadLetter: "letters"}))
	r.want(OK, createOwn("jobs", &statepb.OwnRules{Rules: &statepb.Rules{MaxDeliveries: 9}})) // it exists
	r.wantRules(&statepb.Rules{MaxDeliveries: 5, DeadLetter: 2, Backoff: []int64{1e9}, Priority: "k", Priorities: 4})
	r.put("3")
	r.offer(OK, &statepb.Rules{MaxDeliveries: 3, DeadLetter: 2, KeyOrder: true}, 2)
	r.wantRules(&statepb.Rules{MaxDeliveries: 3, DeadLetter: 2, KeyOrder: true})
	r.offer(OK, &statepb.Rules{MaxDeliveries: 7}, 2) // the store exists, but the template does not offer it
	r.wantRules(&statepb.Rules{MaxDeliveries: 5, DeadLetter: NoLetterStore, Priority: "priority", Priorities: 4})
	r.offer(OK, nil, 2)
	r.wantRules(&statepb.Rules{MaxDeliveries: 5, DeadLetter: NoLetterStore, Priority: "priority", Priorities: 4})
	r.offer(OK, &statepb.Rules{DeadLetterStores: []uint64{3}}, 3)
	r.wantRules(&statepb.Rules{MaxDeliveries: 5, DeadLetter: 3, Priority: "priority", Priorities: 4})
	r.offer(NameTaken, &statepb.Rules{DeadLetterStores: []uint64{3}}, 3, &statepb.Durable{Id: 10, Name: "jobs", Kind: uint32(durable.KindShared)})
	if r.wantRules(nil); r.durable(10).Own() != nil || r.durable(10).Pending().Len() != 1 || r.durable(10).Ranks() != 0 {
		t.Errorf("the adopted durable has the own rules %v, and %v", r.durable(10).Own(), r.durable(10).Pending())
	}
}

func TestOwnRulesThatLoseTheStoreOfTheTemplate(t *testing.T) {
	for _, test := range []struct {
		own           *statepb.OwnRules
		with, without uint64
	}{
		{&statepb.OwnRules{Rules: &statepb.Rules{MaxDeliveries: 2}}, 2, NoLetterStore},
		{&statepb.OwnRules{Rules: &statepb.Rules{DeadLetterExpired: true}, MayDiscard: true}, 2, NoLetterStore},
		{&statepb.OwnRules{Rules: &statepb.Rules{MaxDeliveries: 2}, MayDiscard: true}, 2, 0},
		{&statepb.OwnRules{Rules: &statepb.Rules{MaxDeliveries: 2}, DiscardFailed: true}, 0, 0},
		{&statepb.OwnRules{Rules: &statepb.Rules{SpareHeld: true}}, 2, 0},
	} {
		r := newOwnRig(t, &statepb.Rules{DeadLetter: 2}, 2)
		id := r.want(OK, createOwn("jobs", test.own)).Durable
		with := r.durable(id).Rules().DeadLetter
		r.offer(OK, &statepb.Rules{}, 2)
		if without := r.durable(id).Rules().DeadLetter; with != test.with || without != test.without {
			t.Errorf("%v: the store is %d and then %d, want %d and %d", test.own, with, without, test.with, test.without)
		}
	}
}

func TestSavedStateHasOwnRules(t *testing.T) {
	r := newOwnRig(t, &statepb.Rules{DeadLetterStores: []uint64{2}}, 2)
	id := r.want(OK, createOwn("jobs", &statepb.OwnRules{Rules: &statepb.Rules{Priority: "k", DurableTtl: 1e12}, DeadLetter: "letters"})).Durable
	r.put("1", "31")
	r.want(OK, changeMatcher(id, `{"k":"1"}`))
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(entry uint64) ([]byte, error) { return r.bodies[entry], nil })
	if err != nil {
		t.Fatal(err)
	}
	to := newOwnRig(t, &statepb.Rules{DeadLetterStores: []uint64{7}}, 7)
	to.loadBoth(file.Bytes(), about, 7)
	to.wantRules(&statepb.Rules{Priority: "k", Priorities: 32, DurableTtl: 1e12, DeadLetter: 7})
	if d, _ := to.m.DurableByName(1, "jobs"); d.Matcher() != `{"k":"1"}` || d.Priorities()[31] != 1 {
		t.Errorf("the loaded durable has the matcher %s, and the levels %v", d.Matcher(), d.Priorities())
	}
	listed := newOwnRig(t, nil, 7, &statepb.Durable{Id: 10, Name: "jobs", Kind: uint32(durable.KindShared), Matcher: `{"k":"1"}`})
	listed.loadBoth(file.Bytes(), about, 7)
	if listed.wantRules(nil); listed.durable(10).Own() != nil {
		t.Error("a listed durable has own rules")
	}
}

func TestChangeDurable(t *testing.T) {
	r := newOwnRig(t, nil, 2, standard(10, "listed"))
	id := r.want(OK, createOwn("jobs", &statepb.OwnRules{})).Durable
	wantPending := func(want ...message.ID) {
		t.Helper()
		var got []message.ID
		for i := message.ID(1); i < 20; i++ {
			if r.durable(id).Pending().Contains(i) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%v are pending, want %v", got, want)
		}
	}
	r.put("a", "b")
	r.want(OK, changeMatcher(id, `{"k": "a"}`))
	r.put("a", "b")
	r.want(InvalidMatcher, AppendChangeDurable(nil, &statepb.ChangeDurable{Durable: id, Matcher: new("{"), Own: EncodeOwn(&statepb.OwnRules{DiscardFailed: true})}))
	r.want(Invalid, AppendChangeDurable(nil, &statepb.ChangeDurable{Durable: id, Matcher: new(""), Own: []byte{0}}))
	r.want(Invalid, changeOwn(id, &statepb.Rules{DeadLetter: 2}))
	r.want(StaticDurable, changeMatcher(10, ""))
	r.want(NoSuchDurable, changeMatcher(11, ""))
	values := r.want(OK, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "m", Kind: uint32(durable.KindMap)}, nil)).Durable
	r.want(KindMismatch, changeMatcher(values, ""))
	r.want(OK, AppendDeleteDurable(nil, values)) // it has used the id 5
	r.want(OK, AppendSuspend(nil, 0))
	r.want(Suspended, changeMatcher(id, ""))
	r.want(OK, AppendResume(nil))
	if d, _ := r.restarted().Durable(id); d.Matcher() != `{"k":"a"}` || d.Own() != nil {
		t.Fatalf("the durable has the matcher %s and the rules %v", d.Matcher(), d.Own())
	}
	r.want(OK, changeMatcher(id, ""))
	r.put("b")
	wantPending(1, 2, 3, 6)

	r.m.Events()
	r.want(OK, changeOwn(id, &statepb.Rules{MessageLimit: 3, Priorities: 2}))
	if wantPending(2, 3, 6); !slices.Equal(r.m.Events().Changed, []uint64{id}) || !slices.Equal(r.durable(id).Priorities(), []uint64{3, 0}) {
		t.Errorf("the dispatch is not told, or the levels are %v", r.durable(id).Priorities())
	}
	r.want(OK, changeOwn(id, nil))
	r.wantRules(nil)

	r.pass(time.Minute)
	r.want(OK, changeOwn(id, &statepb.Rules{DurableTtl: int64(10 * time.Second)})) // it begins now
	r.pass(8 * time.Second)
	wantPending(2, 3, 6)
	r.pass(3 * time.Second)
	if _, ok := r.m.Durable(id); ok {
		t.Error("the durable has not expired")
	}
}

func TestChangedMatcherCountsAsUnindexed(t *testing.T) {
	r := newOwnRig(t, nil, 2)
	var last uint64
	for i := range message.MaxUnindexed {
		last = r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: fmt.Sprint(i), Kind: 1, Matcher: `{"k":{"not":"x"}}`})).Durable
	}
	id := r.want(OK, createOwn("jobs", &statepb.OwnRules{})).Durable
	r.want(DurableLimit, changeMatcher(id, `{"k":{"not":"y"}}`))
	r.want(OK, changeMatcher(last, `{"k":{"not":"y"}}`))
	r.want(OK, changeMatcher(last, `{"k":"y"}`))
	r.want(OK, changeMatcher(id, `{"k":{"not":"y"}}`))
}

func TestOwnRulesNeedTheirLevel(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, 1))
	r.deploy(&statepb.Store{})
	id := r.want(OK, createOwn("jobs", &statepb.OwnRules{DiscardFailed: true})).Durable // as release 0.3.0 applies it
	if r.want(Invalid, changeMatcher(id, "")); r.durable(id).Own() != nil {
		t.Error("the durable has own rules")
	}
}

func TestDeleteIdle(t *testing.T) {
	r := newOwnRig(t, nil, 2, standard(10, "listed"))
	id := r.want(OK, createOwn("jobs", &statepb.OwnRules{})).Durable
	r.put("a")
	r.want(Conflict, AppendDeleteIdle(nil, id, 0))
	r.want(StaticDurable, AppendDeleteIdle(nil, 10, 0))
	if d, ok := r.restarted().Durable(id); !ok || d.Pending().Len() != 1 {
		t.Fatal("a deletion that has failed has changed the durable")
	}
	r.want(OK, AppendDeleteIdle(nil, id, 1))
	r.want(NoSuchDurable, AppendDeleteIdle(nil, id, 1))
}
