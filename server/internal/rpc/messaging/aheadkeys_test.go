package messaging

import (
	"bytes"
	"fmt"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// longRange returns the queue of a range that has sent so many keys of 1 KiB, each from another batch.
func (r *valueRig) longRange(sent int) *keyQueue {
	q := &keyQueue{reader: r.reader(), total: r.keys, sent: sent, sentBytes: sent * (itemBytes + 1024)}
	q.reader.picked = sent
	return q
}

// scan takes all values through q, each from another batch than the one before. It returns the number of reads.
func (r *valueRig) scan(q *keyQueue) int64 {
	r.t.Helper()
	var page []store.Value
	for i := range r.found {
		v := r.found[i*101%len(r.found)]
		v.Key = fmt.Sprint(v.ID - 1)
		page = append(page, v)
	}
	q.wanted(watchKeys, 0)
	q.add(page, "")
	before := r.fs.reads.Load()
	for _, v := range page {
		var got perdurepb.KeyedValue
		if err := q.take(&got); err != nil {
			r.t.Fatal(err)
		}
		m := message.Message{Body: got.Body}
		if got.Message != nil {
			if b, err := message.ParseBatch(got.Message); err != nil || b.Decode(0, &m) != nil {
				r.t.Fatalf("value %v cannot be decoded: %v", v.ID, err)
			}
		}
		if want := r.want[v.ID-1]; got.Key != v.Key || got.Id != uint64(v.ID) || !bytes.Equal(m.Body, want.Body) || len(m.Fields) != len(want.Fields) {
			r.t.Fatalf("value %v is %v", v.ID, &got)
		}
		if q.borrowed > 0 && q.used > q.borrowed {
			r.t.Fatalf("the queue uses %d bytes, and has borrowed %d", q.used, q.borrowed)
		}
	}
	if q.used != 0 || len(q.waiting) != 0 {
		r.t.Errorf("the empty queue uses %d bytes, and waits for %d batches", q.used, len(q.waiting))
	}
	return r.fs.reads.Load() - before
}

func TestQueueReadsEachBatchOnce(t *testing.T) {
	for _, o := range []message.Options{{}, {Body: message.CompressS2}} {
		for _, fields := range []bool{false, true} {
			r := newValueRig(t, raftlog.Async, 50, fields, o)
			if n := r.scan(r.longRange(aheadAfter)); n > 2*10 {
				t.Errorf("%+v, fields %t: 10 batches took %d reads", o, fields, n)
			}
		}
	}
}

func TestQueueStaysWithinItsMemory(t *testing.T) {
	for _, free := range []int{0, 300 << 10} {
		r := newValueRig(t, raftlog.Async, 50, false, message.Options{})
		r.cache.lend(lentMost - free)
		q := r.longRange(aheadAfter)
		if r.scan(q); q.borrowed != free {
			t.Errorf("the queue has borrowed %d bytes of %d", q.borrowed, free)
		}
	}
}

func TestQueuesBorrowFromTheCache(t *testing.T) {
	r := newValueRig(t, raftlog.Async, 50, false, message.Options{})
	for i := range uint64(100) {
		r.cache.values.put(valueAt{entry: i}, keptValue{}, valueMost, valuesMost)
	}
	var queues []*keyQueue
	for _, want := range []int{aheadMost, aheadMost, 0} {
		q := r.longRange(100_000)
		n := q.wanted(watchKeys, 0)
		if q.borrowed != want || (n > watchKeys) != (want > 0) || r.cache.values.size() > valuesMost {
			t.Errorf("queue %d has borrowed %d bytes, and wants %d keys; the cache has %d bytes", len(queues), q.borrowed, n, r.cache.values.size())
		}
		queues = append(queues, q)
	}
	for _, q := range queues {
		q.close()
	}
	if size, lent := r.cache.values.size(), r.cache.values.mu.lent; lent != 0 || size > valuesMost-lentMost {
		t.Errorf("the cache has %d bytes, of which %d are lent", size, lent)
	}
}

func TestOnlyLongRangesOfLargeMapsLookAhead(t *testing.T) {
	for name, c := range map[string]struct {
		keys, left uint64
		sent, want int
	}{
		"long":        {keys: 100_000, sent: aheadAfter, want: aheadGrowth * watchKeys},
		"short":       {keys: 100_000, sent: aheadAfter - 1, want: watchKeys},
		"a small map": {keys: 10_000, sent: aheadAfter, want: watchKeys},
		"a limit":     {keys: 100_000, sent: aheadAfter, left: 300, want: 300},
	} {
		r := &valueRig{t: t, keys: c.keys}
		if n := r.longRange(c.sent).wanted(watchKeys, c.left); n != c.want {
			t.Errorf("%s: %d keys, want %d", name, n, c.want)
		}
	}
}
