package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

const (
	queueOfMaps  = 10
	latestOfMaps = 11
	firstMap     = 100
)

// defineMaps gives the store a queue, a last-value durable and some maps.
func (r *rig) defineMaps(n int, independent bool) (session uint64) {
	durables := []*statepb.Durable{standard(queueOfMaps, "queue"), keyedDurable(latestOfMaps, "latest", durable.KindLastValue)}
	for i := range n {
		durables = append(durables, keyedDurable(firstMap+uint64(i), fmt.Sprint("map", i), durable.KindMap))
	}
	return r.define(&statepb.Store{}, &statepb.StoreRules{IndependentMaps: independent}, durables...)
}

func putInto(id uint64, batch []byte) []byte {
	p := post(1, batch)
	p.Map = id
	return AppendTransact(nil, 0, 0, 0, &statepb.Transact{Posts: []*statepb.Post{p}}, batch)
}

// The model has a plain map for each keyed durable. The key of the store changes now and then.
func TestIndependentMapsAgreeWithAModel(t *testing.T) {
	const maps = 4
	keys := []string{"a", "b", "c"}
	for seed := range uint64(20) {
		r, rng := newRig(t), rand.New(rand.NewPCG(seed, 1))
		r.want(OK, AppendRaise(nil, LevelIndependentMaps))
		values := map[uint64]map[string]message.ID{latestOfMaps: {}}
		for i := range uint64(maps) {
			values[firstMap+i] = map[string]message.ID{}
		}
		independent, queued := false, uint64(0)
		for step := range 300 {
			if step%50 == 0 {
				independent = rng.IntN(3) > 0
				r.defineMaps(maps, independent)
			}
			key, target := keys[rng.IntN(len(keys))], []uint64{0, latestOfMaps, firstMap, firstMap + 1, firstMap + 2}[rng.IntN(5)]
			alone := independent && target >= firstMap
			value := message.ID(0)
			switch {
			case target != 0 && rng.IntN(4) == 0:
				r.want(OK, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Removes: []*statepb.RemoveKeys{{Durable: target, Keys: []string{key}}}}))
			case alone:
				value = r.want(OK, putInto(target, keyBatch(t, step, key))).First
			case target == latestOfMaps: // the leader names only maps
				value = r.want(OK, putInto(0, keyBatch(t, step, key))).First
				queued++
			default:
				value = r.want(OK, putInto(target, keyBatch(t, step, key))).First
				queued++
			}
			for id, of := range values {
				if alone && id == target || !alone && (!independent || id == latestOfMaps) {
					of[key] = value
				}
				for _, k := range keys {
					got, there := r.durable(id).Value([]byte(k))
					if there != (of[k] != 0) || there && got.ID != of[k] {
						t.Fatalf("seed %d, step %d: key %s of durable %d has %v, want %v", seed, step, k, id, got.ID, of[k])
					}
				}
			}
			if got := r.durable(queueOfMaps).Pending().Len(); got != queued {
				t.Fatalf("seed %d, step %d: the queue has %d messages, want %d", seed, step, got, queued)
			}
			if got := r.durable(firstMap).Independent(); got != independent {
				t.Fatalf("seed %d, step %d: independent is %v, want %v", seed, step, got, independent)
			}
		}
	}
}

// A put into a map that was deleted must not become a publish.
func TestPutIntoMissingIndependentMap(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelIndependentMaps))
	r.defineMaps(1, true)
	r.want(NoSuchDurable, putInto(firstMap+1, keyBatch(t, 1, "a")))
}

// A conflict says whether the delivery is gone, also if a key has changed too, and in the answer to a repeat.
func TestConflictTellsThatTheDeliveryIsGone(t *testing.T) {
	r := newRig(t)
	x := r.defineMaps(1, false)
	job := uint64(r.want(OK, putInto(0, keyBatch(t, 1, "a"))).First)
	commit := func(sequence, revision uint64) []byte {
		return AppendTransact(nil, x, 1, sequence, &statepb.Transact{
			Conditions: []*statepb.Condition{{Durable: firstMap, Key: "a", Revision: revision}},
			Settles:    []*statepb.SettleIn{{Durable: queueOfMaps, Ranges: []uint64{job, job}, Strict: true}},
		})
	}
	if r.want(Conflict, commit(1, 0)).Gone {
		t.Error("only the key has changed, but the delivery counts as gone")
	}
	r.want(OK, commit(2, job))
	for i, c := range [][]byte{commit(3, job), commit(3, job), commit(4, 0)} {
		if !r.want(Conflict, c).Gone {
			t.Errorf("command %d: the delivery does not count as gone", i)
		}
	}
}

func BenchmarkIndependentPut(b *testing.B) {
	for _, maps := range []int{1, 1000} {
		b.Run(fmt.Sprint(maps, " maps"), func(b *testing.B) {
			r := newRig(b)
			r.want(OK, AppendRaise(nil, LevelIndependentMaps))
			r.defineMaps(maps, true)
			commands := make([][]byte, 1000)
			for i := range commands {
				commands[i] = putInto(firstMap+uint64(i%maps), keyBatch(b, i, fmt.Sprint("key", i)))
			}
			for i := 0; b.Loop(); i++ {
				r.index++
				out, err := r.m.Apply(r.index, r.term, r.now, commands[i%len(commands):][:1], []uint32{100}, nil)
				if err != nil || out[0].Code != OK {
					b.Fatal(out, err)
				}
				r.m.Dead(func(uint64) {})
			}
		})
	}
}

// A recovery must not take a publish for acknowledged because a map lacks it, and must keep puts from retention.
func TestRemainsOfIndependentMaps(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelIndependentMaps))
	r.define(&statepb.Store{}, &statepb.StoreRules{IndependentMaps: true, All: &statepb.Rules{}}, keyedDurable(firstMap, "stock", durable.KindMap))
	batch, bodies := keyBatch(t, 1, "tin"), map[uint64][]byte{}
	var ids []message.ID
	for _, into := range []uint64{0, firstMap} {
		c := putInto(into, batch)
		ids = append(ids, r.want(OK, c).First)
		bodies[r.index] = append(make([]byte, 100), c...)
	}
	var file bytes.Buffer
	_, _, err := r.m.Save(&file, statefile.Manifest{}, func(entry uint64) ([]byte, error) { return bodies[entry], nil })
	if err != nil {
		t.Fatal(err)
	}
	all, err := ReadRemains(&file, map[string]func(message.ID) bool{"flights": func(message.ID) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	b, _ := message.ParseBatch(batch)
	published, acknowledged := all["flights"].Message(b, 0, ids[0])
	put, _ := all["flights"].Message(b, 0, ids[1])
	if acknowledged || published.Unretained || !put.Unretained {
		t.Errorf("the publish is %+v, and acknowledged: %v; the put is %+v", published, acknowledged, put)
	}
}
