package store

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// liveHeap collects the garbage, and returns the bytes that are left.
func liveHeap() int64 {
	var s runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// BenchmarkMemory measures the table in docs/operate/sizing.md: the heap for each further pending message with an entry of its own.
func BenchmarkMemory(b *testing.B) {
	const few, many, month = 200_000, 1_000_000, 30 * 24 * time.Hour
	for _, kind := range []string{"plain", "ttl", "priorities", "delayed", "ttls", "rare", "map"} {
		b.Run(kind, func(b *testing.B) {
			r, rng := newRig(b), rand.New(rand.NewPCG(1, 1))
			d, rules := &statepb.Durable{Id: 10, Name: "d", Kind: uint32(durable.KindShared)}, &statepb.Rules{Durable: 10}
			switch kind {
			case "map":
				d.Kind = uint32(durable.KindMap)
			case "priorities":
				rules.Priority, rules.Priorities = "priority", 10
			}
			r.want(OK, AppendRaise(nil, NewestLevel))
			r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{rules}}, d)
			var builder message.Builder
			var before int64
			for i := 1; i <= many; i++ {
				r.index++
				r.now += 1e6 + rng.Int64N(2e6)
				m, wait := message.Message{Body: make([]byte, 128)}, month+time.Duration(rng.Int64N(int64(month)))
				switch kind {
				case "ttl":
					m.TTL = month
				case "priorities":
					m.SetInt("priority", rng.Int64N(10))
				case "delayed":
					m.DeliverAt = time.Unix(0, r.now).Add(wait)
				case "ttls":
					m.TTL = wait
				case "rare":
					r.index += chunkEntries - 1
				case "map":
					m.Key = fmt.Sprintf("key-%016x%016x", rng.Uint64(), rng.Uint64())
				}
				builder.Reset()
				if err := builder.Add(&m); err != nil {
					b.Fatal(err)
				}
				c := builder.AppendTo(AppendPublishMoreHeader(nil, 1, 0, 1, 1), message.Options{})
				if out, err := r.m.Apply(r.index, r.term, r.now, [][]byte{c}, []uint32{40}, nil); err != nil || out[0].Code != OK {
					b.Fatal(out, err)
				}
				r.m.Events()
				if i%20_000 == 0 {
					r.m.Changed(func(_, _ []byte) {})
				}
				if i == few {
					before = liveHeap()
				}
			}
			b.ReportMetric(float64(liveHeap()-before)/(many-few), "B/message")
			runtime.KeepAlive(r)
		})
	}
}
