package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	ageBody       = 256 << 10
	agePublishers = 8
	agePrefetch   = 32
	// ageSettles lets the last acknowledgements arrive before the worker leaves.
	ageSettles = time.Second
)

// age passes Load.Age bytes through the first queue, and returns when a worker has handled them all.
func age(r *run, broker Broker) error {
	each := r.load.Age / ageBody / agePublishers
	if each == 0 {
		return nil
	}
	var handled atomic.Int64
	r.enter("age the queue", handled.Load)
	ctx, end := context.WithCancelCause(r.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer end(nil)
	work, err := broker.Worker(ctx, 0, agePrefetch, func([]byte) { handled.Add(1) })
	if err != nil {
		return err
	}
	running.Go(func() { end(work()) })
	for i := range agePublishers {
		publish, err := broker.Publisher(ctx, 0)
		if err != nil {
			return err
		}
		body := make([]byte, ageBody)
		fill(body, i)
		running.Go(func() {
			for range each {
				err := publish(body)
				if err != nil {
					end(err)
					return
				}
			}
		})
	}
	for handled.Load() < int64(each*agePublishers) && ctx.Err() == nil {
		_ = sleep(ctx, boundPoll) // the condition sees the end of ctx
	}
	return sleep(ctx, ageSettles)
}
