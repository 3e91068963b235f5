package store

import (
	"strings"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// withQueue defines a store that has the template of queues, and the durable 10 with these rules.
func withQueue(t *testing.T, level Level, name string, rules *statepb.Rules) *rig {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, level))
	rules.Durable = 10
	deploy := &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{Id: 1, Name: name, Durables: []*statepb.Durable{standard(10, "work")}}}}
	r.want(OK, AppendDefine(nil, deploy, &statepb.RuleSet{Stores: []*statepb.StoreRules{
		{Store: 1, Durables: []*statepb.Rules{rules}, Templates: []*statepb.Rules{{Template: "queue", SpareHeld: true}}},
	}}))
	return r
}

func (r *rig) bodyOf(size int) []byte {
	var b message.Builder
	m := &message.Message{Body: make([]byte, size)}
	if err := b.Add(m.SetString("properties", strings.Repeat("p", 100))); err != nil {
		r.t.Fatal(err)
	}
	return AppendPublish(nil, 1, 0, 0, 0, b.AppendTo(nil, message.Options{}))
}

func TestQueuesCountBodies(t *testing.T) {
	for _, c := range []struct {
		what, store string
		level       Level
		kept        uint64
	}{
		{"a virtual host", "amqp.shop", LevelBodies, 10},
		{"below the level", "amqp.shop", LevelBodies - 1, 3},
		{"another store", "orders", LevelBodies, 3},
	} {
		t.Run(c.what, func(t *testing.T) {
			r := withQueue(t, c.level, c.store, &statepb.Rules{ByteLimit: 800})
			for i := range 12 {
				r.want(OK, r.bodyOf(80))
				if i == 6 { // a replica restarts
					pages := disk{}
					pages.save(t, r.m)
					r.m = pages.load(t, r.index)
				}
			}
			if p := r.durable(10).Pending(); p.Len() != c.kept || p.Last() != 12 {
				t.Errorf("the queue has %v, want the last %d", p, c.kept)
			}
		})
	}
}

func TestEmptyBodiesWeighNothing(t *testing.T) {
	r := withQueue(t, LevelBodies, "amqp", &statepb.Rules{ByteLimit: 10})
	for _, size := range []int{0, 0, 6, 0, 4, 0} {
		r.want(OK, r.bodyOf(size))
	}
	if p := r.durable(10).Pending(); p.Len() != 6 {
		t.Fatalf("the queue has %v, want all", p)
	}
	r.want(OK, r.bodyOf(1))
	if p := r.durable(10).Pending(); p.Len() != 4 || p.Floor() != 4 {
		t.Errorf("the queue has %v, want 4 to 7", p)
	}
}

func TestRefusingQueueCountsBodies(t *testing.T) {
	r := withQueue(t, LevelBodies, "amqp", &statepb.Rules{ByteLimit: 100, DiscardRefuse: true})
	r.want(OK, r.bodyOf(60))
	r.want(StoreFull, r.bodyOf(41))
	r.want(OK, r.bodyOf(40))
	if got := r.m.Size(r.durable(10)); got != 100 {
		t.Errorf("the queue has %d bytes, want 100", got)
	}
	if st, _ := r.m.Store(1); st.s.bytes < 300 {
		t.Errorf("the store counts %d bytes, and so not the properties", st.s.bytes)
	}
}
