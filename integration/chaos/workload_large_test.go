package chaos

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/perdure/perdure/client"
)

// large keeps values in a map that a server loads only with a reservation. Gets, ranges and a watcher get each one whole, and the watcher ends
// with the content of the map.
var large = workload{
	name:   "large",
	stores: []store{{name: "large", keys: "durables: [{name: map, type: map}]"}},
	start: func(r *run) checks {
		r.sources("large-caller", 1, putAndReadLarge)
		watcher := newMirror("the watcher of the large values")
		r.sinks("large-watcher", 1, func(l *life) error {
			m, err := l.c.Map(l.ctx, "large", "map")
			if err != nil {
				return err
			}
			return watcher.follow(l, func(yield func(client.Delivery, error) bool) {
				for d, err := range m.Watch(l.ctx) {
					if err == nil && !d.EndOfSnapshot() && !d.Deleted() {
						checkLarge(l, d.Key(), d.Body())
					}
					if !yield(d, err) {
						return
					}
				}
			}, nil)
		})
		return checks{drained: func(ctx context.Context, c *client.Client) error {
			want, err := newestByKey(ctx, c, "large", client.OfDurable("map"))
			return cmp.Or(err, watcher.equals(want))
		}}
	},
}

// largeValue returns the value of a key. Each second one is small, so that frames have both.
func largeValue(key string) []byte {
	if key[len(key)-1]%2 == 0 {
		return []byte(key)
	}
	return bytes.Repeat([]byte(key), 150_000)
}

func checkLarge(l *life, key string, value []byte) {
	if !bytes.Equal(value, largeValue(key)) {
		l.violate(noLoss, "%s gets %d wrong bytes for key %s", l.name, len(value), key)
	}
}

func putAndReadLarge(l *life) error {
	m, err := l.c.Map(l.ctx, "large", "map")
	for err == nil && l.every(time.Second) {
		key := fmt.Sprint("k", l.rng.IntN(4))
		_, err = m.Put(l.ctx, key, largeValue(key))
		if err == nil {
			err = readLarge(l, m, key)
		}
		err = l.endure(except(err, client.ErrCompacted)) // a range cannot continue at every server
		l.step()
	}
	return err
}

func readLarge(l *life, m *client.Map, key string) error {
	found, err := m.GetMany(l.ctx, []string{key})
	if err != nil {
		return err
	}
	if found[0].Revision != 0 { // a disaster may have lost it
		checkLarge(l, key, found[0].Value)
	}
	for e, err := range m.Range(l.ctx, "") {
		if err != nil {
			return err
		}
		checkLarge(l, e.Key, e.Value)
	}
	return nil
}
