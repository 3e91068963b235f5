package client

import (
	"slices"

	"github.com/perdure/perdure/message"
)

// shareOf returns how much of a store's limit one batch may use. A batch of the whole limit would have to wait for an empty store.
func shareOf(limit uint64) int { return int((min(limit, 1<<30) + 3) / 4) }

// keepWithin takes the limits that a full store names, which an operator may have lowered. The store has rejected
// all batches of the window. If the oldest is too large, its halves take its place. The lock is held.
func (p *Publisher) keepWithin(messageLimit, byteLimit uint64) {
	if messageLimit == 0 && byteLimit == 0 { // earlier servers name none
		return
	}
	messages, bytes, w := shareOf(messageLimit), shareOf(byteLimit), &p.mu.win
	p.mu.open.SetBatchLimit(messages, bytes)
	for b := w.batches[0]; b.divisible && b.count > 1 && (messages > 0 && b.count > messages || bytes > 0 && len(b.data) > bytes); b = w.batches[0] {
		b.halves = []*batch{b.part(0, b.count/2), b.part(b.count/2, b.count)}
		w.batches = slices.Replace(w.batches, 0, 1, b.halves...)
		w.bytes += len(b.halves[0].data) + len(b.halves[1].data) - len(b.data)
		b.data, b.memory = nil, nil
	}
}

// part returns a batch with some messages of b. b was sent, so its delays are delivery times.
func (b *batch) part(from, to int) *batch {
	part := newBatch()
	part.whole, part.divisible, part.count, part.born, part.origin = b, true, to-from, b.born, b.origin
	part.async = b.async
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

// holder returns the batch in which message i of b was last sent, and its position there. b is complete.
func (b *batch) holder(i int) (*batch, int) {
	if b.halves == nil {
		return b, i
	}
	if first := b.halves[0]; i >= first.count {
		return b.halves[1].holder(i - first.count)
	}
	return b.halves[0].holder(i)
}
