package bench

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"github.com/perdure/perdure/client"
)

const (
	// mapEndpoint has a store with a map.
	mapEndpoint = "map"
	mapDurable  = "table"
	// mapCallers is how many goroutines use the map at once, unless Load.Workers says so.
	mapCallers = 64
)

// mapCalls reads and writes a map with Load.Keys keys. Each caller waits for its call: it gets one key
// or, with Together, puts so many values at once.
func mapCalls(r *run) (*Figures, error) {
	var maps []*client.Map
	for i := range r.load.Publishers {
		c, err := r.connect(fmt.Sprintf("caller %d", i+1))
		if err != nil {
			return nil, err
		}
		m, err := c.Map(r.ctx, r.load.Endpoint, mapDurable)
		if err != nil {
			return nil, err
		}
		maps = append(maps, m)
	}
	value := make([]byte, r.load.Size)
	r.enter("fill", uncounted)
	each := min(1000, max(1, 1_024_000/max(1, len(value)))) // that fit into a batch
	for first := 0; first < r.load.Keys; first += each {
		if err := maps[0].PutMany(r.ctx, someValues(value, min(each, r.load.Keys-first), func(i int) int { return first + i })); err != nil {
			return nil, err
		}
	}
	var done atomic.Int64
	for i := range max(1, r.load.Workers) {
		m := maps[i%len(maps)]
		r.publishing.Go(func() {
			for !r.over.Load() && r.ctx.Err() == nil {
				n, err := int64(r.load.Together), error(nil)
				if n > 0 {
					err = m.PutMany(r.ctx, someValues(value, r.load.Together, func(int) int { return rand.IntN(r.load.Keys) }))
				} else {
					n = 1
					_, err = m.Get(r.ctx, mapKey(rand.IntN(r.load.Keys)))
				}
				if err != nil {
					r.fail(err)
					return
				}
				done.Add(n)
			}
		})
	}
	f, err := r.window(done.Load)
	if err != nil {
		return nil, err
	}
	f.Interested = true // the map is a durable
	return r.finish(f)
}

func mapKey(i int) string { return fmt.Sprintf("key-%06d", i) }

func someValues(value []byte, n int, number func(int) int) map[string][]byte {
	values := make(map[string][]byte, n)
	for i := 0; len(values) < n; i++ {
		values[mapKey(number(i))] = value
	}
	return values
}
