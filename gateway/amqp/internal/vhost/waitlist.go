package vhost

import (
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// Each change has the condition that the head has not moved. The door at the leader learns of a new head first, so it wins every race.
// While it has work, a door that only tries again never commits.
//
// So a door that has lost puts a key of its own into the map, without a condition. These keys are the waitlist, in the order of their revisions.
// While the list is not empty, each door joins it before a change, and waits for the doors ahead. The transaction of the change deletes the key.
// For example, door B loses against A, and joins. A sees that, and joins behind B. B commits all its waiting operations, and then A commits its own.
//
// The list only decides when a door tries. The condition on the head still decides whether it succeeds. So a door may pass a dead one,
// and release 0.4.0 may ignore these keys, as it does each key without a slash in second place. Doors that do not compete write no such key.

const (
	// keyWaiting begins the keys of the waitlist. Package virtual of the server lets commands write them.
	keyWaiting = "waiting/"
	// waitingTTL removes the key of a dead door.
	waitingTTL = 10 * time.Second
	// passAfter is how long the first door may hold up the others. It allows for triesAtFront with round trips of 300 ms.
	passAfter = 2 * time.Second
	// triesAtFront is how often the first door may lose before it joins at the end again. It loses against changes that were under way
	// when it joined, and against doors that have passed it or ignore the list.
	triesAtFront = 3
)

// waitlist is a door's copy of the list, and its own part in it.
type waitlist struct {
	key     string        // of this door
	changed chan struct{} // wakes awaitFront

	// Only Host.changeAll uses these.
	joined    bool // the map may have the key
	losses    int  // since the door has joined
	contested bool // it has lost or waited since then, so its next change would probably lose

	mu struct {
		sync.Mutex
		others map[string]message.ID // revisions by key
		own    message.ID            // the last revision of the door's key that the watch has brought
	}
}

func newWaitlist() *waitlist {
	w := &waitlist{key: keyWaiting + randomID(), changed: make(chan struct{}, 1)}
	w.mu.others = map[string]message.ID{}
	return w
}

// note records that a door has joined with a revision, or has left.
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
	w.contested = true
}

// mustJoin reports whether the door must go to the end of the list before it tries a change.
func (w *waitlist) mustJoin() bool {
	if w.joined {
		return w.losses >= triesAtFront
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.contested || len(w.mu.others) > 0
}

// first returns the key of the first door, given the revision of this one. It returns "" if the copy cannot tell yet.
func (w *waitlist) first(own message.ID) (key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.own == own {
		key = w.key
	}
	least := own
	for other, revision := range w.mu.others {
		if revision < least {
			key, least = other, revision
		}
	}
	return key
}

// joinWaitlist puts the door at the end of the list, and waits until it may try a change.
func (h *Host) joinWaitlist() {
	w := h.waitlist
	w.joined, w.losses, w.contested = true, 0, false
	// After an error the door tries at once. The change then reports what is wrong with the store.
	if revision, err := h.m.Put(h.ctx, w.key, []byte(h.Server), client.WithTTL(waitingTTL)); err == nil {
		h.awaitFront(revision)
	}
}

// awaitFront waits until each door before a revision has left the list, or has been the first for passAfter.
func (h *Host) awaitFront(own message.ID) {
	w := h.waitlist
	late := time.NewTimer(passAfter)
	defer late.Stop()
	for awaited := ""; ; {
		first := w.first(own)
		if first == w.key {
			return
		}
		if first != awaited {
			awaited, w.contested = first, true
			late.Reset(passAfter)
		}
		select {
		case <-w.changed:
		case <-late.C:
			if first == "" { // the watch lags
				return
			}
			w.note(first, 0, true)
			awaited = ""
			late.Reset(passAfter)
		case <-h.ctx.Done():
			return
		}
	}
}

// leaveWaitlist deletes the door's key, unless a change has done that.
func (h *Host) leaveWaitlist() {
	if w := h.waitlist; w.joined {
		w.joined = false
		_ = h.m.Delete(h.ctx, w.key) // otherwise the other doors pass it, and it expires
	}
}
