package client

import (
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// window holds the unconfirmed batches, oldest first, and their numbers in the
// publisher session. It does no I/O. The publisher's lock guards it.
//
// The store accepts a batch only under the sequence that follows the last accepted one.
// After it has rejected a batch, it accepts no more batches of the same attempt. A
// rejected batch does not use up its sequence. So a batch has no fixed number: the
// oldest one always has the sequence after the last confirmed one. If the oldest batch
// leaves without being stored, the others move up, and are sent again under the next
// attempt. No batch of the old attempt can be stored any more. So a sequence never
// stands for two batches that may both be stored.
//
// Invariants:
//
//  1. batches[i] has, or will have, sequence first+i;
//  2. the first handed of them were handed to the present stream;
//  3. the batches with sent set come before those without, and are at least as
//     many as handed;
//  4. bytes is the sum of their sizes.
type window struct {
	maxBatches, maxBytes int

	batches []*batch
	handed  int
	bytes   int

	session, epoch uint64 // session 0: none
	store          uint64
	first          uint64
	attempt        uint32
	foreign        bool // the session comes from another publisher, so first is not known yet
}

func newWindow(maxBatches, maxBytes int) window {
	return window{maxBatches: maxBatches, maxBytes: maxBytes, first: 1, attempt: 1}
}

// resume makes the window continue an existing session, unless s.ID is 0.
func (w *window) resume(s Session) {
	w.session, w.epoch, w.store = s.ID, s.Epoch, s.Store
	w.foreign = s.ID != 0
}

// room reports whether a batch of size bytes may be pushed. An empty window accepts
// any batch.
func (w *window) room(size int) bool {
	n := len(w.batches)
	return n == 0 || n < w.maxBatches && w.bytes+size <= w.maxBytes
}

func (w *window) push(b *batch) {
	w.batches = append(w.batches, b)
	w.bytes += len(b.data)
}

// waiting reports whether some batch was not handed to the present stream.
func (w *window) waiting() bool { return w.handed < len(w.batches) }

// sent returns how many batches may be stored.
func (w *window) sent() (n uint64) {
	for _, b := range w.batches {
		if b.sent {
			n++
		}
	}
	return n
}

// take returns the next batch for the present stream, and its numbers.
func (w *window) take() (b *batch, sequence uint64, attempt uint32) {
	b = w.batches[w.handed]
	sequence = w.first + uint64(w.handed)
	w.handed++
	b.sent = true
	b.handed++
	return b, sequence, w.attempt
}

// pop removes the oldest batch.
func (w *window) pop() *batch {
	b := w.batches[0]
	w.batches = slices.Delete(w.batches, 0, 1)
	w.bytes -= len(b.data)
	w.handed = max(0, w.handed-1)
	return b
}

// confirm removes the oldest batch, which is stored.
func (w *window) confirm() *batch {
	w.first++
	return w.pop()
}

// reject notes that the store refused the oldest batch. It and all later ones
// are not stored; they go out again under the next attempt.
func (w *window) reject() {
	w.attempt++
	w.handed = 0
	for _, b := range w.batches {
		b.sent, b.doubted = false, false
	}
}

// lost records that the stream has ended.
func (w *window) lost() {
	w.handed = 0
	for _, b := range w.batches {
		b.doubted = b.sent
	}
}

// sessionEnded notes that the store no longer had the session when the oldest batch came. So it has stored none
// of the batches that were sent only on the present stream, and they can go out under another session.
func (w *window) sessionEnded() {
	for _, b := range w.batches {
		b.sent = b.doubted
	}
}

// abandon gives up the session. It removes and returns the batches that may have
// been stored under it: their outcome stays unknown.
func (w *window) abandon() []*batch {
	n := 0
	for n < len(w.batches) && w.batches[n].sent {
		w.bytes -= len(w.batches[n].data)
		n++
	}
	unknown := slices.Clone(w.batches[:n])
	w.batches = slices.Delete(w.batches, 0, n)
	w.handed = 0
	w.session, w.epoch, w.store = 0, 0, 0
	return unknown
}

// opened takes over the state of the session from the server, and returns the
// batches that had to be abandoned. ok is false if that state contradicts the
// window; then a new session must be opened.
func (w *window) opened(o *perdurepb.PublishOpened) (unknown []*batch, ok bool) {
	if o.Crossed {
		// The store may have lost confirmed batches. The unconfirmed ones take their numbers.
		w.session, w.epoch, w.first = o.Session, o.Epoch, min(w.first, o.LastSequence+1)
	}
	resumed := w.session != 0 && o.Session == w.session && o.Epoch == w.epoch
	if resumed && w.foreign {
		w.first = o.LastSequence + 1
	} else if resumed {
		// The store has at least what it confirmed and at most what was sent.
		if o.LastSequence+1 < w.first || o.LastSequence >= w.first+w.sent() {
			return w.abandon(), false
		}
	} else {
		unknown = w.abandon()
		w.session, w.epoch = o.Session, o.Epoch
		w.first = o.LastSequence + 1
	}
	w.foreign = false
	w.store = o.StoreId
	w.attempt = max(o.Attempt, 1)
	w.handed = 0
	return unknown, true
}

// expired removes the batches that were published before the limit. It returns
// those that will not be stored (unstored) and those that may be (unknown). If
// there are any of the latter, the session is given up, because their numbers may
// be used.
func (w *window) expired(limit time.Time) (unstored, unknown []*batch) {
	if len(w.batches) > 0 && w.batches[0].sent && !w.batches[0].born.After(limit) {
		unknown = w.abandon()
	}
	for len(w.batches) > 0 && !w.batches[0].sent && !w.batches[0].born.After(limit) {
		unstored = append(unstored, w.pop())
	}
	return unstored, unknown
}
