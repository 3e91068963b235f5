package vhost

import (
	"context"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
)

// Each change has the condition that the head has not moved. The gateway at the leader learns of a new head first, so it wins every race.
// While it has work, a gateway that only tries again never commits.
//
// So a gateway that has lost puts a key of its own into the map, without a condition. These keys are the waitlist, in the order of their revisions.
// While the list is not empty, each gateway joins it before a change, and waits for the gateways ahead. The transaction of the change deletes the key.
// For example, gateway B loses against A, and joins. A sees that, and joins behind B. B commits all its waiting operations, and then A commits its own.
//
// The list only decides when a gateway tries. The condition on the head still decides whether it succeeds. So a gateway may pass a dead one.
// Gateways that do not compete write no such key.

const (
	// waitingTTL removes the key of a dead gateway.
	waitingTTL = 10 * time.Second
	// passAfter is how long the first gateway may hold up the others. It allows for triesAtFront with round trips of 300 ms.
	passAfter = 2 * time.Second
	// passAfterOnStop replaces passAfter while the server stops. It also bounds the time in which a closed host leaves the list.
	passAfterOnStop = 250 * time.Millisecond
	// triesAtFront is how often the first gateway may lose before it joins at the end again. It loses against changes that were under way
	// when it joined, and against gateways that have passed it or ignore the list.
	triesAtFront = 3
)

// waitlist is a gateway's cache of the list, and its own part in it.
type waitlist struct {
	key     string        // of this gateway
	changed chan struct{} // wakes awaitFront

	// Only Host.changeAll uses these.
	joined    bool      // the map may have the key
	losses    int       // since the gateway has joined
	contested time.Time // when it has last lost or waited since then; a change soon afterwards would probably lose

	mu struct {
		sync.Mutex
		others map[string]message.ID // revisions by key
		own    message.ID            // the last revision of the gateway's key that the watch has brought
	}
}

func newWaitlist() *waitlist {
	w := &waitlist{key: topology.WaitlistPrefix + randomID(), changed: make(chan struct{}, 1)}
	w.mu.others = map[string]message.ID{}
	return w
}

// note records that a gateway has joined with a revision, or has left.
func (w *waitlist) note(key string, revision message.ID, left bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case left:
		delete(w.mu.others, key)
	case key == w.key:
		w.mu.own = revision
	default:
		w.mu.others[key] = revision
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// reset empties the copy before a snapshot.
func (w *waitlist) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.mu.others)
}

// lose records a conflict.
func (w *waitlist) lose() {
	w.losses++
	w.contested = time.Now()
}

// mustJoin reports whether the gateway must go to the end of the list before it tries a change.
func (w *waitlist) mustJoin() bool {
	if w.joined {
		return w.losses >= triesAtFront
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.contested) < passAfter || len(w.mu.others) > 0
}

// first returns the key and the revision of the first gateway, given the revision of this one. It returns "" if the cache cannot tell yet.
func (w *waitlist) first(own message.ID) (key string, least message.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.own == own {
		key = w.key
	}
	least = own
	for other, revision := range w.mu.others {
		if revision < least {
			key, least = other, revision
		}
	}
	return key, least
}

// joinWaitlist puts the gateway at the end of the list, and waits until it may try a change.
func (h *Host) joinWaitlist() {
	w := h.waitlist
	w.joined, w.losses, w.contested = true, 0, time.Time{}
	// After an error the gateway tries at once. The change then reports what is wrong with the store, or makes room in it.
	receipts, err := h.c.Tx().NoWait().Put(h.m, w.key, []byte(h.Server), client.WithTTL(waitingTTL)).Commit(h.ctx)
	if err == nil {
		h.awaitFront(receipts[0].ID)
	}
}

// awaitFront waits until each gateway before a revision has left the list. It removes a gateway that has been the first for too long.
func (h *Host) awaitFront(own message.ID) {
	w := h.waitlist
	var awaited message.ID
	var since time.Time
	for h.ctx.Err() == nil {
		first, revision := w.first(own)
		if first == w.key {
			return
		}
		if first != "" {
			w.contested = time.Now()
		}
		if revision != awaited {
			awaited, since = revision, time.Now()
		}
		switch {
		case time.Since(since) < h.passesAfter():
			select {
			case <-w.changed:
			case <-time.After(passAfterOnStop):
			case <-h.ctx.Done():
			}
		case first == "": // the watch lags
			return
		default:
			w.note(first, 0, true)
			_ = h.m.DeleteIf(h.ctx, first, revision) // otherwise each other gateway waits for it, until it expires
		}
	}
}

// passesAfter returns how long this gateway waits for the first one.
func (h *Host) passesAfter() time.Duration {
	if h.Stopping != nil && h.Stopping() {
		return passAfterOnStop
	}
	return passAfter
}

// leaveWaitlist deletes the gateway's key, unless a change has done that. If it fails, the next gateway removes the key.
func (h *Host) leaveWaitlist() {
	w := h.waitlist
	if !w.joined {
		return
	}
	w.joined = false
	if h.m.Delete(h.ctx, w.key) != nil && h.ctx.Err() != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(h.ctx), passAfterOnStop)
		defer cancel()
		_ = h.m.Delete(ctx, w.key) // see above
	}
}
