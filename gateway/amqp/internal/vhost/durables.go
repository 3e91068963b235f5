package vhost

import (
	"context"
	"errors"
	"sync"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// Durables describes the durables whose names begin with prefix, in one of the stores of the virtual host.
func (h *Host) Durables(ctx context.Context, store, prefix string) (all []*client.DurableInfo, _ error) {
	for d, err := range h.c.Admin().Durables(ctx, store, prefix) {
		if err != nil {
			return nil, err
		}
		all = append(all, &d)
	}
	return all, nil
}

// Describe calls found with the durable of each queue that has one, possibly from several goroutines. found gets the index of the queue.
func (h *Host) Describe(ctx context.Context, queues []*topology.Queue, found func(int, *client.DurableInfo)) error {
	const share, atOnce = 20, 8 // a call for one durable costs about as much as 20 rows of a list
	var all int
	if h.View(func(t *topology.Topology) { all, _, _, _ = t.Counts() }); len(queues)*share > all {
		index := make(map[string]int, len(queues))
		for i, q := range queues {
			index[q.DurableName()] = i
		}
		for d, err := range h.c.Admin().Durables(ctx, h.Messages, "") {
			if err != nil {
				return err
			}
			if i, ok := index[d.Name]; ok {
				found(i, &d)
			}
		}
		return nil
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var asking sync.WaitGroup
	for first := range atOnce {
		asking.Go(func() {
			for i := first; i < len(queues) && ctx.Err() == nil; i += atOnce {
				if d, err := h.c.Admin().Durable(ctx, h.Messages, queues[i].DurableName()); err == nil {
					found(i, d)
				} else if !errors.Is(err, client.ErrNoSuchDurable) {
					stop(err)
				}
			}
		})
	}
	asking.Wait()
	return context.Cause(ctx)
}
