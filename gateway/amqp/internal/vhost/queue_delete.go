package vhost

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// lastLetters is how long a deletion with if-empty waits for the queue to hand over its dead letters. Then the queue counts as not empty.
const lastLetters = 10 * time.Second

// DeleteQueue deletes a queue by its name, and returns how many messages have waited in it. A missing queue is no error.
//
// Only the store can know that no message has come since a count. So with ifEmpty, the entry first records the count, and the store then
// deletes the durable on that condition. Any gateway can finish this work, and all reach the same result.
// It begins no deletion after wanted has ended.
func (h *Host) DeleteQueue(wanted context.Context, name string, connection int64, ifUnused, ifEmpty bool) (messages uint64, err error) {
	var q *topology.Queue
	err = h.Read(func(t *topology.Topology) (err error) {
		if q = nil; t.Queue(name) != nil {
			q, err = t.FindQueue(name, topology.Owner{Gateway: h.Self(), Connection: connection})
		}
		return err
	})
	if err != nil || q == nil {
		return 0, err
	}
	var waiting Waiting
	if ifEmpty && q.Refuses { // first, because letters move from there into the queue
		if waiting, err = h.WaitingLetters(h.ctx); err != nil {
			return 0, err
		}
	}
	d, err := h.durable(q)
	for began := time.Now(); err == nil && ifEmpty && Ready(d) == 0 && hasLetters(q, d) && time.Since(began) < lastLetters; {
		if err = h.sleep(sweepEvery); err == nil {
			d, err = h.durable(q)
		}
	}
	if err != nil {
		return 0, err
	}
	var marked *topology.Queue
	var notEmpty error
	err = h.Change(func(e *topology.Editor) error {
		switch marked, notEmpty = nil, e.NotEmpty(q); {
		case !e.Alive(q.ID):
			return e.DeleteQueue(q.ID) // its further steps
		case wanted.Err() != nil:
			return context.Cause(wanted)
		case e.QueueByID(q.ID).Unless > 0:
			return e.QueueByID(q.ID).Decided()
		case ifUnused && e.Consumers(q.ID) > 0:
			return e.InUse(q)
		case !ifEmpty:
			return e.DeleteQueue(q.ID)
		case Ready(d) > 0 || hasLetters(q, d) || waiting[q.ID].For > 0:
			return notEmpty
		}
		e.DeleteUnless(q.ID, int64(d.Matched)+1)
		marked = e.QueueByID(q.ID)
		return nil
	})
	if err != nil || marked == nil {
		return Ready(d), err
	}
	if stays, err := h.decide(marked); err != nil || !stays {
		return 0, err
	}
	return 0, notEmpty
}

// hasLetters reports whether a queue's durable has dead letters that it has not handed over yet. It must stay until then.
func hasLetters(q *topology.Queue, d *client.DurableInfo) bool {
	return q.DeadLetters && d.Failed+d.Leaving > 0
}

// decide ends the deletion of an undecided queue, and reports whether the queue stays. If it does, no late request can delete its durable.
func (h *Host) decide(q *topology.Queue) (stays bool, err error) {
	for {
		err = h.c.Admin().DeleteIdleDurable(h.ctx, h.Messages, q.DurableName(), uint64(q.Unless-1))
		if !errors.Is(err, client.ErrSuspended) || h.sleep(pause) != nil {
			break
		}
	}
	if stays = errors.Is(err, client.ErrConflict); err != nil && !stays && !errors.Is(err, client.ErrNoSuchDurable) {
		return false, err
	}
	return stays, h.change(func(e *topology.Editor) error {
		switch alive := e.Alive(q.ID); {
		case alive && e.QueueByID(q.ID).Unless != q.Unless:
		case alive && stays:
			e.DeleteUnless(q.ID, 0)
		default:
			return e.DeleteQueue(q.ID)
		}
		return nil
	})
}

// deciding runs work until it meets no undecided queue.
func (h *Host) deciding(work func() error) error {
	for {
		err := work()
		u, undecided := errors.AsType[topology.Undecided](err)
		if !undecided {
			return err
		}
		if _, err := h.decide(u.Queue); err != nil {
			return err
		}
	}
}
