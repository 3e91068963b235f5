package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// The store "plain" is full with ten messages, and so has a reserve of two.
func TestReserve(t *testing.T) {
	for _, c := range []struct {
		name       string
		level      Level
		asks       bool
		durable    uint64 // of the acknowledged message
		results    int
		want       Code
		standstill bool
	}{
		{"all of it", LevelReserve, true, 30, 3, OK, false},
		{"beyond it", LevelReserve, true, 30, 4, StoreFull, true},
		{"not asked for", LevelReserve, false, 30, 2, StoreFull, false},
		{"the job is settled later", LevelReserve, true, 10, 2, OK, false},
		{"below the level", LevelReserve - 1, true, 30, 2, StoreFull, true},
		{"below the level, without growth", LevelReserve - 1, true, 30, 1, OK, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := roomRig(t, c.level)
			r.entry(r.batchOf(1, 1), r.batchOf(3, 10))
			b := plainBatch(t, 1, c.results)
			got := r.want(c.want, AppendTransact(nil, 0, 0, 0, &statepb.Transact{
				UseReserve: c.asks, Posts: []*statepb.Post{post(3, b)}, Settles: []*statepb.SettleIn{{Durable: c.durable, Ranges: []uint64{1, 1}, Strict: true}},
			}, b))
			if (got.Limit == OfReserve) != c.standstill {
				t.Errorf("the refusal is %q", got.Detail)
			}
			r.want(StoreFull, r.batchOf(3, 1))
			r.want(OK, r.replacing(3, 30, 2))
		})
	}
}
