package vhost

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// Operation changes the topology. A host may call it several times, and only the last call counts. It must not block, and must not call the host.
type Operation = func(*topology.Editor) error

// changes has the operations that wait. Each has a caller that waits for it, which bounds them. One transaction carries many.
type changes struct {
	sync.Mutex
	waiting []*request
	busy    bool
	unknown atomic.Uint64                                // how many transactions had an unknown outcome
	stored  atomic.Uint64                                // how many have succeeded
	commit  func(topology.Changes, client.Version) error // Host.commit, except in tests
}

type request struct {
	do   Operation
	err  error
	done chan struct{}
}

// Change carries out an operation on the newest state, and returns its error. Afterwards the cache has the change.
func (h *Host) Change(do Operation) error {
	return h.retryWhileLocked(func() error { return h.change(do) })
}

// ChangeOrUnknown is Change for a command, which has its host alone. A read follows a transaction, and may fail although the change is stored.
// The error is then [client.ErrOutcomeUnknown].
func (h *Host) ChangeOrUnknown(do Operation) error {
	unrefused := func() uint64 { return h.changes.stored.Load() + h.changes.unknown.Load() }
	before := unrefused()
	err := h.Change(do)
	if err != nil && unrefused() != before {
		return errors.Join(client.ErrOutcomeUnknown, err)
	}
	return err
}

func (h *Host) change(do Operation) error {
	r, q := &request{do: do, done: make(chan struct{})}, &h.changes
	q.Lock()
	if err := h.ctx.Err(); err != nil {
		q.Unlock()
		return err
	}
	if q.waiting = append(q.waiting, r); !q.busy {
		q.busy = true
		h.running.Go(h.changeAll)
	}
	q.Unlock()
	<-r.done
	return r.err
}

// Draft returns an editor on a current topology of its own, for a plan.
func (h *Host) Draft() (e *topology.Editor, err error) {
	err = h.Read(func(t *topology.Topology) error {
		e = t.Clone().Edit(h.Self(), h.NewID)
		return nil
	})
	return e, err
}

// CleanUp is Change for an operation that only removes things. If the stores refuse it now, the host repeats it in the background.
func (h *Host) CleanUp(do Operation) {
	if h.Change(do) != nil {
		h.repeat("remove entries", func() error { return h.Change(do) })
	}
}

func (h *Host) changeAll() {
	var requests []*request
	for q := &h.changes; ; {
		q.Lock()
		requests, q.waiting = append(requests, q.waiting...), nil
		q.busy = len(requests) > 0
		q.Unlock()
		if len(requests) == 0 {
			return
		}
		n, err := h.step(requests)
		if n > 0 { // before the answers, because a command then closes its host
			h.leaveWaitlist()
		}
		var again []*request
		for _, r := range requests[:n] {
			if err != nil {
				r.err = err
			}
			if errors.Is(r.err, topology.ErrAgain) {
				again = append(again, r)
			} else {
				close(r.done)
			}
		}
		requests = append(requests[n:], again...)
	}
}

// step carries out the first n requests in one transaction. A transaction that succeeds proves that the cache was current.
// An answer without any change needs a read of the head. n is 0 after a wait for other gateways, so that newer requests can share the next try.
func (h *Host) step(requests []*request) (int, error) {
	for current := false; ; current = true {
		if err := h.Unreadable(); err != nil {
			return len(requests), err
		}
		n, changes, version, known := h.plan(requests)
		if len(changes) == 0 && current {
			return n, nil
		}
		if len(changes) > 0 && known {
			if h.waitlist.mustJoin() {
				h.joinWaitlist()
				return 0, nil
			}
			// Other gateways notice the rise by the loss of the head. So an empty map first gets one.
			early := version.Revision == 0 && topology.Raised(changes[topology.VersionKey])
			if early {
				changes = topology.FirstChanges()
			}
			switch err := h.changes.commit(changes, version); {
			case err == nil && early:
				return 0, nil
			case errors.Is(err, client.ErrOutcomeUnknown): // each operation copes with a repeat
				h.changes.unknown.Add(1)
			case errors.Is(err, client.ErrConflict):
				h.waitlist.lose()
				if h.waitlist.mustJoin() || h.movedFrom(version) { // the cache catches up without a read
					return 0, nil
				}
			default:
				return n, err
			}
		}
		if err := h.Await(h.Ticket()); err != nil {
			return len(requests), err
		}
	}
}

// movedFrom reports whether the head of the cache has another version by now.
func (h *Host) movedFrom(version client.Version) bool {
	h.view.RLock()
	defer h.view.RUnlock()
	return h.view.version != version
}

// plan tries the first n requests on the cache. It returns their changes, and the version that these depend on.
func (h *Host) plan(requests []*request) (n int, changes topology.Changes, version client.Version, known bool) {
	v := &h.view
	v.Lock()
	defer v.Unlock()
	e := v.Edit(h.Self(), h.NewID)
	e.Abandons = h.Stopping != nil && h.Stopping()
	for ; n < len(requests) && !e.Full(); n++ {
		requests[n].err = requests[n].do(e)
	}
	if e.Edits() > 0 && e.Gateway(e.Self) == nil {
		e.AddGateway(h.Server)
	}
	if e.Edits() > 0 {
		e.StateVersion()
	}
	if e.Edits() > 0 && v.head == "" {
		e.MarkRecent()
	}
	return n, e.Finish(), v.version, v.known
}

// commit stores changes if the head still has a version, and waits until the cache has them.
func (h *Host) commit(changes topology.Changes, version client.Version) error {
	raised, rises := h.raised(), topology.Raised(changes[topology.VersionKey]) // if the cache has moved since the plan, the condition fails
	tx, head := h.c.Tx().ExpectVersion(h.m, headKey(raised), version), h.NewID()
	if version.Revision == 0 {
		tx.ExpectRevision(h.m, headKey(!raised), 0)
	}
	if value := changes[topology.VersionKey]; value != "" {
		tx.Put(h.m, topology.VersionKey, []byte(value))
	}
	h.markRoutes(tx, changes, head)
	var removed []string
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		if changes[key] == "" {
			removed = append(removed, key)
		} else if key != topology.VersionKey {
			tx.Put(h.m, key, []byte(changes[key]))
		}
	}
	if len(removed) > 0 {
		tx.Put(h.m, topology.RemovedKey, []byte(wire.Strings(removed...).Raw))
	}
	if h.waitlist.joined {
		removed = append(removed, h.waitlist.key)
	}
	if rises {
		removed = append(removed, topology.HeadKey)
	}
	receipts, err := tx.Put(h.m, headKey(raised || rises), []byte(head)).Delete(h.m, removed...).Commit(h.ctx)
	if err == nil {
		h.waitlist.joined = false
		h.changes.stored.Add(1)
	}
	if err != nil || h.reaches(version.Lineage, receipts[len(receipts)-1].ID, head) {
		return err
	}
	return h.Await(h.Ticket())
}
