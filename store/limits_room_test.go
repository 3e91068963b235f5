package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// roomRig returns a machine at a level with two stores of ten messages each. Store 1 has retention
// and the durable 10. Store 2 has retention, and takes the dead letters of that durable.
func roomRig(t testing.TB, level Level) *rig {
	r := newRig(t)
	if level > 0 {
		r.want(OK, AppendRaise(nil, level))
	}
	r.want(OK, roomDefinition(1, 10))
	return r
}

func roomDefinition(revision, limit uint64) []byte {
	month := &statepb.Rules{MessageTtl: 720 * 3600e9}
	return AppendDefine(nil, &statepb.Deploy{Revision: revision, Stores: []*statepb.Store{
		{Id: 1, Name: "jobs", MessageLimit: limit, Durables: []*statepb.Durable{standard(10, "work")}},
		{Id: 2, Name: "failed", MessageLimit: limit},
		{Id: 3, Name: "plain", MessageLimit: limit, Durables: []*statepb.Durable{standard(30, "work")}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{
		{Store: 1, All: month, Durables: []*statepb.Rules{{Durable: 10, DeadLetter: 2}}}, {Store: 2, All: month},
	}})
}

func (r *rig) batchOf(store uint64, n int) []byte {
	return AppendPublish(nil, store, 0, 0, 0, plainBatch(r.t, 1, n))
}

// replacing returns a transaction that replaces a message of a durable by a new one.
func (r *rig) replacing(store, durable, id uint64) []byte {
	b := plainBatch(r.t, 1, 1)
	return AppendTransact(nil, 0, 0, 0, &statepb.Transact{
		Posts: []*statepb.Post{post(store, b)}, Settles: []*statepb.SettleIn{{Durable: durable, Ranges: []uint64{id, id}, Strict: true}},
	}, b)
}

// Each case has its old effect at level 0, and the right one at LevelRoom.
func TestRoomByLevel(t *testing.T) {
	type effect struct {
		code     Code
		messages uint64
	}
	for _, c := range []struct {
		name     string
		store    uint64
		command  func(r *rig) []byte
		old, now effect
	}{
		{"a refused batch", 1, func(r *rig) []byte {
			r.entry(r.batchOf(1, 2), r.batchOf(1, 8), AppendSettle(nil, 10, []Range{{1, 2}}))
			return r.batchOf(1, 3)
		}, effect{StoreFull, 8}, effect{StoreFull, 10}},
		{"a transaction that another store refuses", 1, func(r *rig) []byte {
			r.entry(r.batchOf(1, 10), r.batchOf(3, 10), AppendSettle(nil, 10, []Range{{1, 10}}))
			b := plainBatch(t, 1, 1)
			return AppendTransact(nil, 0, 0, 0, &statepb.Transact{Posts: []*statepb.Post{post(1, b), post(3, b)}}, b, b)
		}, effect{StoreFull, 0}, effect{StoreFull, 10}},
		{"a dead letter", 2, func(r *rig) []byte {
			r.entry(r.batchOf(1, 1), r.batchOf(2, 10))
			return r.replacing(2, 10, 1)
		}, effect{OK, 1}, effect{StoreFull, 10}},
		{"the next step", 3, func(r *rig) []byte {
			r.entry(r.batchOf(3, 10))
			return r.replacing(3, 30, 1)
		}, effect{StoreFull, 10}, effect{OK, 10}},
		{"the next step with retention", 1, func(r *rig) []byte {
			r.entry(r.batchOf(1, 1), r.batchOf(1, 9))
			return r.replacing(1, 10, 1)
		}, effect{StoreFull, 10}, effect{OK, 10}},
		{"the next step after the limit fell", 3, func(r *rig) []byte {
			r.entry(r.batchOf(3, 10), roomDefinition(2, 5))
			return r.replacing(3, 30, 1)
		}, effect{StoreFull, 10}, effect{OK, 10}},
	} {
		for level, want := range []effect{c.old, c.now} {
			r := roomRig(t, Level(level))
			if got := (effect{r.one(c.command(r)).Code, r.m.store(c.store).messages}); got != want {
				t.Errorf("%s at level %d: %+v, want %+v", c.name, level, got, want)
			}
		}
	}
}

// wantedVolume returns what store 1 holds if it retains nothing up to an id.
func wantedVolume(m *Machine, last message.ID) (v volume) {
	s := m.store(1)
	s.index.each(func(b *batch) {
		var retained uint64
		if all := m.retained(s); all != nil && b.first <= last {
			retained = all.pending.Count(b.first, b.last())
		}
		v = v.plus(b.without(retained))
	})
	return v
}

// randomRoomCommand returns a batch, a transaction or an acknowledgement for store 1.
func randomRoomCommand(t testing.TB, rng *rand.Rand, m *Machine) []byte {
	key := func() string { return fmt.Sprint(rng.IntN(6) * 1111) }
	batch := func() []byte {
		keys := make([]string, 1+rng.IntN(3))
		for i := range keys {
			keys[i] = key()
		}
		return newBatch(t, 1, keys...)
	}
	settle := func() (uint64, Range) {
		d := m.durables[rng.IntN(len(m.durables))]
		if d.pending.Len() == 0 {
			return d.id, Range{1 << 40, 1 << 40}
		}
		first := d.pending.At(rng.Uint64N(d.pending.Len()))
		return d.id, Range{first, min(m.store(1).last(), first+message.ID(rng.IntN(4)))}
	}
	switch rng.IntN(4) {
	case 0:
		return AppendPublish(nil, 1, 0, 0, 0, batch())
	case 1:
		d, r := settle()
		return AppendSettle(nil, d, []Range{r})
	}
	tx, batches := new(statepb.Transact), [][]byte{}
	for range 1 + rng.IntN(2) {
		b := batch()
		tx.Posts, batches = append(tx.Posts, post(1, b)), append(batches, b)
	}
	for range rng.IntN(4) {
		d, r := settle()
		tx.Settles = append(tx.Settles, &statepb.SettleIn{Durable: d, Ranges: []uint64{uint64(r.First), uint64(r.Last)}})
	}
	if rng.IntN(2) == 0 {
		tx.Removes = []*statepb.RemoveKeys{{Durable: 12, Keys: []string{key(), key()}}}
	}
	return AppendTransact(nil, 0, 0, 0, tx, batches...)
}

// A copy of the machine without limits shows what each command would do. Another copy, which
// remembers no search, must decide as the machine does.
func TestRoomAgreesWithUnlimitedCopy(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(12) {
		rng, saved, r := rand.New(rand.NewPCG(seed, 9)), disk{}, newRig(t)
		r.want(OK, AppendRaise(nil, LevelRoom))
		rules := &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 12, Key: "k"}, {Durable: 13, Key: "k"}}}
		if seed%3 > 0 {
			rules.All = &statepb.Rules{MessageTtl: 3600e9}
		}
		some := standard(11, "some")
		some.Matcher = `{"k":"0"}`
		durables := []*statepb.Durable{standard(10, "all"), some, {Id: 12, Name: "map", Kind: uint32(durable.KindMap)}, {Id: 13, Name: "last", Kind: uint32(durable.KindLastValue)}}
		r.define([]*statepb.Store{{MessageLimit: 20}, {ByteLimit: 900}}[seed%2], rules, durables[seed/6:]...)
		for step := range 300 {
			c, s := randomRoomCommand(t, rng, r.m), r.m.store(1)
			saved.save(t, r.m)
			free, fresh := *r, *r
			free.m, fresh.m = saved.load(t, r.index), saved.load(t, r.index)
			free.m.store(1).spec.messageLimit, free.m.store(1).spec.byteLimit = 0, 0
			free.want(OK, c)
			last, before, unlimited := s.last(), s.held(), free.m.store(1).held()
			got, fits := r.one(c), wantedVolume(free.m, last).within(s.limits())
			switch {
			case fresh.one(c) != got || fresh.m.Hash() != r.m.Hash():
				t.Fatalf("seed %d, step %d: a machine that was loaded decides %s otherwise", seed, step, Command(c))
			case fits != (got.Code == OK):
				t.Fatalf("seed %d, step %d: %s fits is %v, and the result is %+v", seed, step, Command(c), fits, got)
			case !fits && s.held() != before, !s.held().within(s.limits()), unlimited.within(s.limits()) && s.held() != unlimited:
				t.Fatalf("seed %d, step %d: %s turns %v into %v; without limits, into %v", seed, step, Command(c), before, s.held(), unlimited)
			}
			seen[fmt.Sprint(fits, unlimited.within(s.limits()))]++
		}
	}
	if len(seen) != 3 {
		t.Errorf("commands must fit, fit when retention is given up, and be refused: %v", seen)
	}
}

// A search skips the batches that did not help before, until a message leaves them.
func TestSearchForRoomSkipsWantedBatches(t *testing.T) {
	r := roomRig(t, LevelRoom)
	r.entry(roomDefinition(2, 1000))
	r.entry(slices.Repeat([][]byte{r.batchOf(1, 1)}, 1000)...)
	r.want(StoreFull, r.batchOf(1, 1))
	r.want(OK, AppendSettle(nil, 10, []Range{{7, 7}}))
	s := r.m.store(1)
	var visited []message.ID
	s.spare.search(&s.index, func(id message.ID) message.ID { return id }, func(b batch) (bool, bool) {
		visited = append(visited, b.first)
		return true, false
	})
	if !slices.Equal(visited, []message.ID{7}) {
		t.Errorf("the search visits %v", visited)
	}
	r.want(OK, r.batchOf(1, 1))
}
