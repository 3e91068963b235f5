package bench

import (
	"cmp"
	"context"
	"time"
)

// holdPoll is how often a publisher checks whether the backlog has shrunk.
const holdPoll = 200 * time.Microsecond

// stream publishes and consumes at the same time, in a closed loop: publishers wait
// while too many messages are not consumed.
func stream(r *run) (*Figures, error) {
	if err := r.consumeAll(); err != nil {
		return nil, err
	}
	if err := r.feedAll(); err != nil {
		return nil, err
	}
	bound := int64(cmp.Or(r.load.Backlog, defaultBound))
	for _, f := range r.feeds {
		f.stamped, f.hold = true, r.holdAbove(bound)
	}
	r.start(true, false)
	r.publishUntilOver()
	f, err := r.window(r.consumed)
	if err != nil {
		return nil, err
	}
	f.Backlog, f.Durables = int(bound), r.load.Durables
	return r.finish(f)
}

// holdAbove returns a function that makes a publisher wait while more than bound
// confirmed messages are not consumed.
func (r *run) holdAbove(bound int64) func(context.Context) error {
	return func(ctx context.Context) error {
		for r.confirmed()-r.consumed() > bound && !r.over.Load() {
			if err := r.sleep(holdPoll); err != nil {
				return err
			}
		}
		return nil
	}
}

// fanout publishes to a store with several durables. Each of them consumes and
// acknowledges all messages, in a closed loop.
func fanout(r *run) (*Figures, error) {
	f, err := stream(r)
	if err != nil {
		return nil, err
	}
	f.More = map[string]float64{
		"deliveries_per_s": f.MsgsPerSec * float64(r.load.Durables),
	}
	return f, nil
}
