package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// limited is what the model knows of a durable with limits.
type limited struct {
	rules   *statepb.Rules
	pending []message.ID
	dropped uint64
}

// apply removes what is beyond the limits. each is the accounted size of every message.
func (l *limited) apply(each map[message.ID]uint64) {
	over := func() bool {
		bytes := uint64(0)
		for _, id := range l.pending {
			bytes += each[id]
		}
		r := l.rules
		return r.MessageLimit > 0 && uint64(len(l.pending)) > r.MessageLimit || r.ByteLimit > 0 && bytes > r.ByteLimit
	}
	for ; over(); l.dropped++ {
		if l.rules.DiscardNewest {
			l.pending = l.pending[:len(l.pending)-1]
		} else {
			l.pending = l.pending[1:]
		}
	}
}

func TestLimitsAgreeWithModel(t *testing.T) {
	for seed := range uint64(20) {
		rng, saved, r := rand.New(rand.NewPCG(seed, 2)), disk{}, newRig(t)
		rules := []*statepb.Rules{
			{Durable: 10, MessageLimit: 20},
			{Durable: 11, MessageLimit: 20, DiscardNewest: true},
			{Durable: 12, ByteLimit: 3000},
			{Durable: 13, ByteLimit: 3000, DiscardNewest: true},
			{Durable: 14, MessageLimit: 30, ByteLimit: 2000},
		}
		x := r.define(&statepb.Store{}, &statepb.StoreRules{Durables: rules},
			standard(10, "a"), standard(11, "b"), standard(12, "c"), standard(13, "d"), standard(14, "e"))
		each, list := map[message.ID]uint64{}, map[uint64]*limited{}
		for _, rule := range rules {
			list[rule.Durable] = &limited{rules: rule}
		}
		for step := range uint64(150) {
			batch := newBatch(t, int(step), slices.Repeat([]string{fmt.Sprint(rng.Uint64N(1 << (1 + rng.Uint64N(60))))}, 1+rng.IntN(25))...)
			p := r.want(OK, AppendPublish(nil, 1, x, 1, step+1, batch))
			for id := p.First; id < p.First+message.ID(p.Count); id++ {
				each[id] = share(uint64(len(batch)), uint64(p.Count))
				for _, l := range list {
					l.pending = append(l.pending, id)
				}
			}
			for _, l := range list {
				l.apply(each)
			}
			if rng.IntN(3) == 0 {
				first := p.First - min(p.First-1, message.ID(rng.IntN(40)))
				last := first + message.ID(rng.IntN(20))
				for id, l := range list {
					r.want(OK, AppendSettle(nil, id, []Range{{first, last}}))
					l.pending = slices.DeleteFunc(l.pending, func(id message.ID) bool { return id >= first && id <= last })
				}
			}
			if rng.IntN(10) == 0 {
				saved.save(t, r.m)
				r.m = saved.load(t, r.index)
			}
			for id, l := range list {
				d, i := r.durable(id), 0
				d.Pending().Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
					for k := range message.ID(n) {
						if i >= len(l.pending) || l.pending[i] != first+k {
							t.Fatalf("seed %d, step %d, durable %d has %v, want %v", seed, step, id, d.Pending(), l.pending)
						}
						i++
					}
					return true
				})
				if i != len(l.pending) || d.Dropped(Discarded) != l.dropped {
					t.Fatalf("seed %d, step %d, durable %d has %v, want %v; %d discarded, want %d", seed, step, id, d.Pending(), l.pending, d.Dropped(Discarded), l.dropped)
				}
			}
		}
	}
}

// A full store gives up messages that it only retains before it refuses a batch, and keeps those
// that a durable still wants.
func TestFullStoreGivesUpRetainedMessages(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{MessageLimit: 100}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 1000}}, standard(10, "a"))
	sequence := uint64(0)
	publish := func(want Code) message.ID {
		t.Helper()
		sequence++
		return r.want(want, AppendPublish(nil, 1, x, 1, sequence, plainBatch(t, int(sequence), 10))).First
	}
	for range 5 {
		publish(OK)
	}
	for range 20 { // these are settled, and only retained
		first := publish(OK)
		r.want(OK, AppendSettle(nil, 10, []Range{{first, first + 9}}))
	}
	s := r.m.Stats()[0]
	if s.Messages > 100 || s.Durables[0].Pending != 50 || s.FirstID != 1 || s.Retained < 90 {
		t.Fatalf("%+v", s)
	}
	for range 5 { // these are wanted
		publish(OK)
	}
	publish(StoreFull)
	if s := r.m.Stats()[0]; s.Messages != 100 || s.Durables[0].Pending != 100 {
		t.Fatalf("%+v", s)
	}
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 10}}))
	x = r.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	sequence = 0
	publish(OK)
	publish(StoreFull)
}

// For a batch that not even an empty store has room for, nothing is given up.
func TestFullStoreKeepsItsMessagesForTooLargeBatch(t *testing.T) {
	for _, limits := range []*statepb.Store{{MessageLimit: 10}, {ByteLimit: 1000}} {
		r := newRig(t)
		x := r.define(limits, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 1000}}, standard(10, "a"))
		first := r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 5))).First
		r.want(OK, AppendSettle(nil, 10, []Range{{first, first + 4}}))
		r.want(StoreFull, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 2, 100)))
		if s := r.m.Stats()[0]; s.Retained != 5 {
			t.Errorf("%v: %d messages are left, want 5", limits, s.Retained)
		}
	}
}

// After a refused batch, a full store gives up what it has retained since.
func TestFullStoreLooksAgain(t *testing.T) {
	r := newRig(t)
	some := standard(10, "some")
	some.Matcher = `{"k":"a"}`
	x := r.define(&statepb.Store{MessageLimit: 10}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 1000}}, some)
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, newBatch(t, 1, slices.Repeat([]string{"a"}, 8)...)))
	r.want(StoreFull, AppendPublish(nil, 1, x, 1, 2, newBatch(t, 2, "a", "a", "a")))
	r.want(OK, AppendPublish(nil, 1, x, 2, 2, newBatch(t, 3, "b", "b")))
	r.want(OK, AppendPublish(nil, 1, x, 2, 3, newBatch(t, 4, "a", "a")))
	if s := r.m.Stats()[0]; s.Messages != 10 || s.Durables[0].Pending != 10 {
		t.Errorf("%+v", s)
	}
}

// A full store that keeps dead letters, without retention, does not give them up.
func TestFullStoreKeepsDeadLetters(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{MessageLimit: 10}, &statepb.StoreRules{All: &statepb.Rules{}})
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 10)))
	letter := plainBatch(t, 2, 1)
	r.want(StoreFull, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Posts: []*statepb.Post{post(1, letter)}}, letter))
	if s := r.m.Stats()[0]; s.Retained != 10 {
		t.Fatalf("%+v", s)
	}
}

// While the cluster is suspended, no limit removes anything.
func TestLimitsWaitForResume(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{}, standard(10, "a"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 10)))
	r.want(OK, AppendSuspend(nil, 0))
	deploy := &statepb.Deploy{Revision: 9, Stores: []*statepb.Store{{Id: 1, Name: "flights", Durables: []*statepb.Durable{standard(10, "a")}}}}
	r.want(OK, AppendDefine(nil, deploy, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: 1, Durables: []*statepb.Rules{{Durable: 10, MessageLimit: 4}}}}}))
	if n := r.durable(10).Pending().Len(); n != 10 {
		t.Errorf("%d messages while suspended, want 10", n)
	}
	r.want(OK, AppendResume(nil))
	if d := r.durable(10); d.Pending().Len() != 4 || d.Pending().Floor() != 7 {
		t.Errorf("%v after it", d.Pending())
	}
}

// A batch fits into the room of a durable exactly if the durable then discards nothing.
func TestRoomForetellsDiscards(t *testing.T) {
	rng, r := rand.New(rand.NewPCG(1, 2)), newRig(t)
	rules := []*statepb.Rules{{Durable: 10, MessageLimit: 20}, {Durable: 11, ByteLimit: 500, DiscardNewest: true}, {Durable: 12, MessageLimit: 30, ByteLimit: 600}}
	x := r.define(&statepb.Store{}, &statepb.StoreRules{Durables: rules}, standard(10, "a"), standard(11, "b"), standard(12, "c"), standard(13, "d"))
	for step := range uint64(400) {
		d, _ := r.m.Durable(10 + step%4)
		n := 1 + rng.IntN(25)
		batch := plainBatch(t, int(step), n)
		fits, before := d.Room().Holds(uint64(n), uint64(len(batch))), d.Dropped(Discarded)
		first := r.want(OK, AppendPublish(nil, 1, x, 1, step+1, batch)).First
		if discarded := d.Dropped(Discarded) - before; fits != (discarded == 0) {
			t.Fatalf("step %d: the batch fits: %v; durable %s has discarded %d messages", step, fits, d.Name(), discarded)
		}
		r.want(OK, AppendSettle(nil, 10+rng.Uint64N(4), []Range{{1, first}}))
	}
}
