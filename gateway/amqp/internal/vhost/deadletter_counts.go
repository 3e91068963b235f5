package vhost

import (
	"context"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// LetterCounts has the waiting dead letters that concern one queue.
type LetterCounts struct {
	From     uint64   // they died in this queue. A letter counts once for each queue that it waits for
	Unrouted uint64   // of From: they have no route
	For      uint64   // they wait for room in this queue
	Doomed   uint64   // of For: the deletion of this queue deletes them, unless they find another route at once
	Buffers  []string // the durables that have From and For
}

// Waiting has the waiting dead letters by the ids of queues.
type Waiting map[string]LetterCounts

// Add counts the pending messages of a durable, if that is a buffer.
func (w Waiting) Add(t *topology.Topology, durable string, pending uint64) {
	x, ok := deadletter.Parse(durable)
	if !ok || pending == 0 {
		return
	}
	from, to := successor(t, x.FromID, x.From), successor(t, x.ToID, x.To)
	if from != nil {
		c := w[from.ID]
		c.From += pending
		if to == nil {
			c.Unrouted += pending
		}
		c.Buffers = append(c.Buffers, durable)
		w[from.ID] = c
	}
	if to != nil {
		c := w[to.ID]
		c.For += pending
		if !x.Kept {
			c.Doomed += pending
		}
		if to != from {
			c.Buffers = append(c.Buffers, durable)
		}
		w[to.ID] = c
	}
}

// successor returns the queue with an id, or after its deletion the one that has its name now, or nil. name counts if the id has no entry.
func successor(t *topology.Topology, id, name string) *topology.Queue {
	if id == "" {
		return nil
	}
	if q := t.QueueByID(id); q != nil {
		name = q.Name
	}
	return t.Queue(name)
}

// WaitingLetters asks the leader for the letters in all buffers.
func (h *Host) WaitingLetters(ctx context.Context) (Waiting, error) {
	durables, err := h.listBuffers(ctx)
	if err != nil {
		return nil, err
	}
	w := Waiting{}
	h.View(func(t *topology.Topology) {
		for _, d := range durables {
			w.Add(t, d.Name, d.Pending)
		}
	})
	return w, nil
}

// listBuffers returns the durables of all buffers.
func (h *Host) listBuffers(ctx context.Context) (list []*client.DurableInfo, _ error) {
	for d, err := range h.c.Admin().Durables(ctx, h.Messages, deadletter.Prefix) {
		if err != nil {
			return nil, err
		}
		if x, ok := deadletter.Parse(d.Name); ok && d.Matcher == x.Matcher() {
			list = append(list, &d)
		}
	}
	return list, nil
}
