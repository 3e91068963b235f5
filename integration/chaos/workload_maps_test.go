package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// independentMaps writes one key in 100 maps of a store, and publishes jobs with that key. Each value names its map, so a read
// shows a value that has strayed. The workers use Consume with its own prefetch, and must get nothing but jobs.
var independentMaps = workload{
	name:   "maps",
	stores: []store{{name: "maps", keys: "maps: independent, durables: [{name: jobs, type: shared}" + listedMaps() + "]"}},
	drains: []string{"maps/jobs"},
	start: func(r *run) checks {
		r.sources("maps-writer", 2, func(l *life) (err error) {
			for err == nil && l.every(100*time.Millisecond) {
				err = writeTwoMaps(r, l)
			}
			return err
		})
		r.sinks("maps-worker", 2, func(l *life) error {
			s, err := l.c.Subscribe(l.ctx, "maps", client.Durable("jobs"))
			if err != nil {
				return err
			}
			err = s.Consume(l.ctx, func(_ context.Context, d client.Delivery) error {
				if string(d.Body()) != "job" {
					r.violate(linearizable, "%s gets the value %.20q as a job", l.name, d.Body())
				}
				l.step()
				return nil
			}, client.CancelOnLoss())
			return errors.Join(err, s.Close(l.ctx))
		})
		return checks{audit: func(a *audit) {
			for i := range mapCount {
				_, _ = readOwnValue(a.ctx, r, a.c, i) // the audits of other workloads find a cluster that does not answer
			}
		}}
	},
}

const mapCount = 100

func listedMaps() string {
	var list strings.Builder
	for i := range mapCount {
		fmt.Fprintf(&list, ", {name: map%d, type: map}", i)
	}
	return list.String()
}

// ownValue is large, so that replaced values leave the log something to compact.
func ownValue(i int) []byte { return fmt.Appendf(nil, "%-2000d", i) }

func readOwnValue(ctx context.Context, r *run, c *client.Client, i int) (*client.Map, error) {
	m, err := c.Map(ctx, "maps", fmt.Sprint("map", i))
	if err != nil {
		return nil, err
	}
	e, err := m.Get(ctx, "tin")
	if e.Exists() && string(e.Value) != string(ownValue(i)) {
		r.violate(linearizable, "map %d has the value %.20q", i, e.Value)
	}
	return m, err
}

func writeTwoMaps(r *run, l *life) error {
	two := l.rng.Perm(mapCount)[:2]
	first, failed := readOwnValue(l.ctx, r, l.c, two[0])
	other, err := readOwnValue(l.ctx, r, l.c, two[1])
	if failed != nil || err != nil {
		return cmp.Or(failed, err)
	}
	job := &message.Message{Key: "tin", Body: []byte("job")}
	_, err = l.c.Tx().Put(first, "tin", ownValue(two[0])).Put(other, "tin", ownValue(two[1])).Publish("maps", job).Commit(l.ctx)
	if err == nil {
		l.step()
	}
	return err
}
