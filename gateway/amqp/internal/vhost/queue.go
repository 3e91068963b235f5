package vhost

import (
	"context"
	"errors"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
)

// errNoDurable says that a queue is new, and that its durable must come first.
var errNoDurable = errors.New("the queue needs a durable")

// DeclareQueue is DeclareQueueWith for a queue without defaults.
func (h *Host) DeclareQueue(d topology.Declaration) (q *topology.Queue, created bool, err error) {
	return h.DeclareQueueWith(d, realm.QuorumNone)
}

// DeclareQueueWith creates a queue, or checks the one with its name. created says which. It sets the gateway of d.By itself.
// The durable comes before the entry, so every message that is routed to a queue finds its durable. The gateway's own entry comes before both:
// the sweeper deletes a durable without an entry only if the gateway in its name has none.
func (h *Host) DeclareQueueWith(d topology.Declaration, defaults realm.QuorumDefaults) (q *topology.Queue, created bool, err error) {
	var made *topology.Queue
	var gateway string // an id of this gateway that had its entry
	var unknown uint64 // the count of unknown outcomes when made was new
	defer func() {
		if made != nil && !created {
			h.discard(*made)
		}
	}()
	judge := func(t *topology.Topology) (*topology.Queue, error) { return h.judge(t, d, defaults) }
	declare := func(e *topology.Editor) (err error) {
		d.By.Gateway, gateway = e.Self, e.Self
		q, err = judge(e.Topology)
		switch created = false; {
		case err != nil:
		case q.ID != "":
			created = made != nil && q.ID == made.ID // by an earlier try whose outcome was unknown
			e.Use(q.ID)
		case e.Gateway(e.Self) == nil:
			e.AddGateway(h.Server)
			return errNoDurable
		case made == nil || queuename.GatewayOf(made.ID) != e.Self || e.QueueByID(made.ID) != nil:
			return errNoDurable
		case made.Args != q.Args || made.Policy != q.Policy: // an outdated view has given the durable other rules
			return errNoDurable
		case h.changes.unknown.Load() != unknown: // the queue may have come and gone meanwhile, and its durable with it
			return errNoDurable
		default:
			q.ID, created = made.ID, true
			e.PutQueue(*q)
		}
		return err
	}
	h.View(func(t *topology.Topology) { // for a new queue, this guess saves a round trip
		if q, err = judge(t); err == nil && q.ID == "" && t.Gateway(h.Self()) != nil {
			gateway, err = h.Self(), errNoDurable
		}
	})
	if !errors.Is(err, errNoDurable) {
		err = h.Change(declare)
	}
	for errors.Is(err, errNoDurable) {
		if made != nil {
			h.discard(*made)
		}
		made = new(*q)
		made.ID, unknown = h.idOf(gateway), h.changes.unknown.Load()
		err = h.ensureDurable(made)
		if errors.Is(err, client.ErrReadOnly) {
			made = nil // it has no durable to discard
		}
		if err == nil {
			err = h.Change(declare)
		}
	}
	created = created && err == nil
	return q, created, err
}

// discard lets the sweeper delete the durable of a queue that has got no entry.
func (h *Host) discard(q topology.Queue) {
	q.Gone, q.Args, q.Policy = true, "", ""
	h.repeat("discard a durable", func() error {
		return h.Change(func(e *topology.Editor) error {
			if e.QueueByID(q.ID) == nil {
				e.PutQueue(q)
			}
			return nil
		})
	})
}

func (h *Host) ensureDurable(q *topology.Queue) error {
	match := client.Match(queuename.Matcher(q.ID))
	_, err := h.c.Admin().EnsureDurable(h.ctx, h.Messages, q.DurableName(), client.Shared(), match, client.WithRules(h.rules(q)))
	return err
}

// Ready returns how many messages of a durable wait for a consumer.
func Ready(d *client.DurableInfo) uint64 {
	leaving := d.Leaving + d.Failed
	if d.FailedWhy != "" { // Failed then includes Leaving
		leaving = d.Failed
	}
	return d.Pending - min(d.Pending, d.Unacked+leaving)
}

// Count returns how many messages of a queue wait for a consumer.
func (h *Host) Count(q *topology.Queue) (uint64, error) {
	state, err := h.queueState(q)
	return state.Ready, err
}

// durable describes the durable of a queue. If that has just been deleted, or after an error, the description is empty.
func (h *Host) durable(q *topology.Queue) (*client.DurableInfo, error) {
	d, err := h.c.Admin().Durable(h.ctx, h.Messages, q.DurableName())
	if err != nil {
		return new(client.DurableInfo), h.unlessDeleted(err)
	}
	return d, nil
}

// Purge deletes the messages of a queue that no consumer holds, and returns their number.
// It gives up when wanted ends.
func (h *Host) Purge(wanted context.Context, q *topology.Queue) (uint64, error) {
	if wanted.Err() != nil {
		return 0, context.Cause(wanted)
	}
	ctx, cancel := context.WithCancel(wanted)
	defer cancel()
	defer context.AfterFunc(h.ctx, cancel)()
	n, err := admin.New(h.c).PurgeDurable(ctx, h.Messages, q.DurableName(), 0)
	return n, h.unlessDeleted(err)
}

func (h *Host) unlessDeleted(err error) error {
	if errors.Is(err, client.ErrNoSuchDurable) {
		h.RecheckDurables()
		return nil
	}
	return err
}

// RecheckDurables makes the host check that each queue has its durable. An operator may have deleted one.
func (h *Host) RecheckDurables() {
	h.recheck.Store(true)
	h.wakeSweeper()
}

// Commit commits a transaction with copies. A copy that no durable wants makes the host check the durables.
func (h *Host) Commit(ctx context.Context, tx *client.Tx) ([]client.Receipt, error) {
	receipts, err := tx.Commit(ctx)
	if slices.ContainsFunc(receipts, func(r client.Receipt) bool { return r.Unwanted && r.Store == h.Messages }) {
		h.RecheckDurables()
	}
	return receipts, err
}

// AwaitLog returns when the cluster has stored all commands that its leader has issued before. It changes nothing.
func (h *Host) AwaitLog(ctx context.Context) error {
	_, err := h.c.Tx().NoWait().ExpectLast(h.Messages, 0).Commit(ctx)
	if errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrTimeout) || errors.Is(err, client.ErrUnavailable) {
		return err
	}
	return ctx.Err() // a refusal is an answer too
}
