package vhost

import (
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// The entries of a dead connection stay until the sweeper has removed its gateway. Its client returns sooner, and many clients try only once.
//
// So a gateway refuses a method for another connection's sake only when it knows that this connection is open. It asks that connection's gateway:
// see [topology.ExclusiveConflict]. Without an answer, the method waits until the entry is gone. For example, a server dies, and 2 s later its client declares
// its exclusive queue at another one. No answer comes, the sweeper removes the old queue 6 s later, and the declaration succeeds.
//
// A method that waits takes nothing from an owner. So no timing can give a queue two owners.

// minOwnerTimeout is how long a method waits for an owner that neither answers nor is removed. A long lease of the gateways extends it.
const minOwnerTimeout = 15 * time.Second

// retryWhileLocked runs work until no dead connection is in its way.
func (h *Host) retryWhileLocked(work func() error) error {
	var waited time.Duration
	for {
		err := h.deciding(work)
		taken, ok := errors.AsType[topology.ExclusiveConflict](err)
		if !ok {
			return err
		}
		if h.IsOpen == nil { // a command has no connections
			return taken.Refusal
		}
		if err := h.awaitUnlock(taken, &waited); err != nil {
			return err
		}
	}
}

// awaitUnlock returns nil when the entry in the way is gone. It adds its pauses to waited.
// A wait for the cluster does not count, because leases stand still then.
func (h *Host) awaitUnlock(taken topology.ExclusiveConflict, waited *time.Duration) error {
	isOpen, err := h.pingOwner(taken)
	if errors.Is(err, client.ErrReadOnly) { // the sweeper cannot remove the entry either
		return taken.Refusal
	}
	for wait := time.Millisecond; err == nil; wait = min(2*wait, sweepEvery) {
		var asked int64
		var exists bool
		h.View(func(t *topology.Topology) { asked, exists = t.Asked(taken.Key) })
		if !exists {
			return nil
		}
		if isOpen(asked) || !h.IsOpen(taken.By.Connection) || *waited > h.ownerTimeout() {
			return taken.Refusal
		}
		*waited += wait
		err = h.sleep(wait)
		if err == nil && wait == sweepEvery {
			err = h.awaitCluster()
		}
	}
	return err
}

// awaitCluster waits while the cluster is suspended or has no leader. Thousands of methods may call it, so they share a few probes each second.
func (h *Host) awaitCluster() error {
	last := <-h.probed
	defer func() { h.probed <- last }()
	if time.Since(last) < longestRound {
		return nil
	}
	err := h.probe()
	last = time.Now()
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return nil
	}
	return err
}

// pingOwner returns a function that reports whether the owner of an entry is known to be open. That function takes the entry's present counter.
func (h *Host) pingOwner(taken topology.ExclusiveConflict) (isOpen func(asked int64) bool, err error) {
	owner := taken.Owner
	if owner.Gateway == h.Self() {
		return func(int64) bool { return h.IsOpen(owner.Connection) }, nil
	}
	var question int64
	err = h.change(func(e *topology.Editor) error {
		question = e.Ask(taken.Key)
		return nil
	})
	return func(asked int64) bool { return asked > question }, err
}

// members returns the group of gateways, or nothing while this gateway is not in it.
func (h *Host) members() []client.Member {
	if g := h.group.Load(); g != nil {
		return g.State().Members
	}
	return nil
}

// Gateways returns how many gateways serve the virtual host, or 0 while this gateway does not know that.
func (h *Host) Gateways() int { return len(h.members()) }

// ownerTimeout allows for two leases, because a new leader begins each lease again.
func (h *Host) ownerTimeout() time.Duration {
	patience := minOwnerTimeout
	for _, m := range h.members() {
		patience = max(patience, 2*m.Lease+absence)
	}
	return patience
}

// answerPings tells other gateways which connections of this one are open. It runs until the host is closed, or a change fails.
func (h *Host) answerPings() error {
	for h.ctx.Err() == nil {
		var owners []topology.Owner
		var advanced <-chan struct{}
		h.View(func(t *topology.Topology) { owners, advanced = t.Questions(h.Self()), h.view.advanced })
		owners = slices.DeleteFunc(owners, func(o topology.Owner) bool { return !h.IsOpen(o.Connection) })
		if len(owners) > 0 {
			if err := h.change(func(e *topology.Editor) error { return e.Answer(owners) }); err != nil {
				return err
			}
		}
		select {
		case <-advanced:
		case <-h.ctx.Done():
		}
	}
	return nil
}
