package messaging

import (
	"bytes"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/store"
)

const (
	// aheadAfter is how many values a range picks from batches before it looks ahead. A shorter range gains
	// nothing, and its values stay in the cache for the next one.
	aheadAfter = 4 * watchKeys
	// aheadMost bounds the memory with which one range looks ahead.
	aheadMost = lentMost / 2
	// aheadGrowth bounds the work for a client that stops early: a range looks so many times as far ahead as it has come.
	aheadGrowth = 4
)

// keyQueue has the keys that a range has looked up and not yet sent. It belongs to one goroutine.
//
// The order of keys is not that of the log. If a map does not fit into the cache, each value would take a read of its
// own. So the queue of a long range grows, and one read of a batch yields the values of all queued keys in it. The
// queue borrows the memory for that from the cache. Without that memory it has the keys of one frame.
type keyQueue struct {
	reader *keyReader
	total  uint64 // keys of the durable

	keys    []*queuedKey
	next    string                   // where the look-ups continue
	ended   bool                     // no keys follow the queued ones
	waiting map[valueAt][]*queuedKey // the keys without a value, by their batch, in order

	borrowed, used  int // bytes
	sent, sentBytes int // keys, and the bytes that they would take in the queue
}

// queuedKey takes about itemBytes beside its key and its value.
type queuedKey struct {
	store.Value
	early keptValue
	has   bool // early has the value
}

func (k *queuedKey) bytes() int {
	return itemBytes + len(k.Key) + cap(k.early.body) + cap(k.early.message)
}

// position returns the first key that the client may lack.
func (q *keyQueue) position() string {
	if len(q.keys) > 0 {
		return q.keys[0].Key
	}
	return q.next
}

// wanted returns how many keys to look up before a frame of so many keys. It borrows the memory for those
// beyond the frame. left is how many keys the client still wants, or 0 for all.
func (q *keyQueue) wanted(frame int, left uint64) int {
	if q.ended {
		return 0
	}
	length := 0
	if q.reader.picked >= aheadAfter && q.sent > 0 {
		each := q.sentBytes / q.sent
		if q.total*uint64(each) > uint64(q.reader.values.values.divided(valuesMost)) {
			q.borrowed += q.reader.values.lend(min(aheadGrowth*q.sentBytes, aheadMost) - q.borrowed)
		}
		length = min(q.borrowed/each, len(q.keys)+min((q.borrowed-q.used)/each, aheadGrowth*frame))
	}
	if left != 0 && length > 0 {
		length = int(min(uint64(length), left))
	}
	return max(max(length, frame)-len(q.keys), 0)
}

// add appends a page of the cursor.
func (q *keyQueue) add(page []store.Value, next string) {
	q.next, q.ended = next, next == ""
	if q.borrowed > 0 && q.waiting == nil {
		q.waiting = map[valueAt][]*queuedKey{}
	}
	added := make([]queuedKey, len(page))
	for i := range page {
		k := &added[i]
		k.Value = page[i]
		q.keys, q.used = append(q.keys, k), q.used+k.bytes()
		if q.waiting != nil && k.Batch.Count > 1 {
			at := q.batchOf(k)
			q.waiting[at] = append(q.waiting[at], k)
		}
	}
}

func (q *keyQueue) batchOf(k *queuedKey) valueAt { return placeOf(q.reader.log, &k.Value).ofBatch() }

// take reads the first key and removes it. After an error, which is one of keyReader.read, the key stays.
func (q *keyQueue) take(out *perdurepb.KeyedValue) error {
	k := q.keys[0]
	if !k.has && len(q.waiting) > 0 {
		if err := q.readEarly(k); err != nil {
			return err
		}
	}
	if k.has {
		describeValue(&k.Value, out)
		out.Body, out.Message = k.early.body, k.early.message
	} else if err := q.reader.read(&k.Value, out); err != nil {
		return err
	}
	out.Key = k.Key
	q.sent, q.sentBytes = q.sent+1, q.sentBytes+itemBytes+len(out.Key)+len(out.Body)+len(out.Message)
	q.keys[0] = nil
	q.keys, q.used = q.keys[1:], q.used-k.bytes()
	*k = queuedKey{} // its page lives on
	return nil
}

// readEarly reads the values that wait for the batch of the first key, if the whole batch is the cheaper way
// to them. It leaves a value that it cannot read or keep to keyReader.read, which reports errors in the order of keys.
// Its only error is [meter.NeedsRoom].
func (q *keyQueue) readEarly(first *queuedKey) error {
	at := q.batchOf(first)
	list := q.waiting[at]
	if len(list) == 0 || list[0] != first {
		return nil
	}
	if len(list) > 1 && (q.used >= q.borrowed || !q.reader.prefersWhole(&first.Value, len(list))) {
		q.waiting[at], list[0] = list[1:], nil
		return nil
	}
	if len(list) == 1 {
		delete(q.waiting, at)
		return nil
	}
	err := q.reader.openWhole(&first.Value)
	if _, large := errors.AsType[meter.NeedsRoom](err); large {
		return err
	}
	delete(q.waiting, at)
	if err != nil {
		list = nil
	}
	for _, k := range list {
		var v perdurepb.KeyedValue
		if q.reader.take(&k.Value, &v) != nil {
			continue
		}
		early := keptValue{bytes.Clone(v.Body), v.Message}
		size := cap(early.body) + cap(early.message)
		if q.used+size > q.borrowed {
			return nil
		}
		k.early, k.has, q.used = early, true, q.used+size
	}
	return nil
}

// forget empties the queue, so that the range looks its keys up again.
func (q *keyQueue) forget() {
	q.next, q.ended = q.position(), false
	q.keys, q.waiting, q.used = nil, nil, 0
}

// close returns the borrowed memory.
func (q *keyQueue) close() {
	q.reader.values.takeBack(q.borrowed)
	q.borrowed = 0
}
