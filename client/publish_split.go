package client

import (
	"slices"
	"time"

	"github.com/perdure/perdure/message"
)

// A store or a durable may have room for less than one batch. It then refuses the whole window, although its subscribers keep up.
//
// So a publisher that waits for room is throttled. It cuts its batches to the limits that the refusal names, and has one batch in flight.
// Each confirmation allows one more, until the whole window is open again. The invariant: while the store accepts messages, none
// times out. For example, 100,000 messages pass a durable with a limit of 10 in batches of 3, however short the retry duration is.

// throttle is the state of a publisher since its last refusal. The publisher's lock guards it.
type throttle struct {
	inFlight        int       // the most batches; 0: the publisher is not throttled
	messages, bytes int       // the most of one batch; 0: any
	advanced        time.Time // the last confirmation under the throttle
}

// shareOf returns how much of a store's limit one batch may use. A batch of the whole limit would have to wait for an empty store.
func shareOf(limit uint64) int { return int((min(limit, 1<<30) + 3) / 4) }

// exceeds reports whether the publisher must cut b.
func (t *throttle) exceeds(b *batch) bool {
	if !b.divisible || b.count == 1 {
		return false
	}
	if b.sent || b.delays != nil { // it may be stored, or its parts would lack their delivery times
		return false
	}
	return t.messages > 0 && b.count > t.messages || t.bytes > 0 && len(b.data) > t.bytes
}

// confirmed lets one more batch be in flight. The throttle ends when that covers a window of so many batches.
func (t *throttle) confirmed(window int, now time.Time) {
	t.advanced = now
	t.inFlight++
	if t.inFlight > window {
		t.inFlight = 0
	}
}

// waitsSince returns the beginning of the retry duration of b.
func (t *throttle) waitsSince(b *batch) time.Time {
	if t.advanced.After(b.born) {
		return t.advanced
	}
	return b.born
}

// keepWithin takes the limits that a refusal names, which an operator may have lowered. The store has rejected
// all batches of the window. keepWithin reports whether it has cut the oldest one. The lock is held.
func (p *Publisher) keepWithin(messageLimit, byteLimit uint64) bool {
	if messageLimit == 0 && byteLimit == 0 { // another cause, such as a full disk
		return false
	}
	t := &p.mu.throttle
	t.messages, t.bytes = shareOf(messageLimit), shareOf(byteLimit)
	p.mu.open.SetBatchLimit(t.messages, t.bytes)
	return p.cutNext()
}

// cutNext replaces the next batch to send by its halves, until it keeps to the limits. It reports whether that was necessary.
func (p *Publisher) cutNext() (cut bool) {
	w := &p.mu.win
	for b := w.batches[w.handed]; p.mu.throttle.exceeds(b); b = w.batches[w.handed] {
		b.halves = []*batch{b.part(0, b.count/2), b.part(b.count/2, b.count)}
		w.batches = slices.Replace(w.batches, w.handed, w.handed+1, b.halves...)
		w.bytes += len(b.halves[0].data) + len(b.halves[1].data) - len(b.data)
		b.data, b.memory = nil, nil
		b.halved.Store(true)
		cut = true
	}
	return cut
}

// part returns a batch with some messages of b. Its delays are delivery times already.
func (b *batch) part(from, to int) *batch {
	part := newBatch()
	part.whole, part.divisible, part.count, part.born, part.origin = b, true, to-from, b.born, b.origin
	part.async, part.of = b.async, b.of
	positions := make([]int, part.count)
	for i := range positions {
		at := from + i
		if positions[i] = at; at/8 < len(b.marks) && b.marks[at/8]&(1<<(at%8)) != 0 {
			part.markDelay(i)
		}
	}
	var err error
	if part.data, err = message.AppendSelection(nil, b.data, positions); err != nil {
		panic(err) // the publisher has encoded the batch itself
	}
	return part
}

// holder returns the batch in which message i of b was last sent, and its position there.
func (b *batch) holder(i int) (*batch, int) {
	if !b.halved.Load() {
		return b, i
	}
	if first := b.halves[0]; i >= first.count {
		return b.halves[1].holder(i - first.count)
	}
	return b.halves[0].holder(i)
}
