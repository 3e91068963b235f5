package messaging

import (
	"errors"
	"testing"

	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
)

// cut checks a delivery of two messages, and returns how many bytes a new cutter has read for it.
func (r *valueRig) cut(cache *cutCache, i int) int64 {
	r.t.Helper()
	before, b := r.fs.bytes.Load(), r.found[i].Batch
	at := i + 1 - int(b.First)
	data, err := (&cutter{room: ample(), log: r.log, cache: cache}).some(dispatch.Batch(b), []int{at, at + 2})
	if err != nil {
		r.t.Fatal(err)
	}
	got, err := message.ParseBatch(data)
	for k := 0; k < 2 && err == nil; k++ {
		var m message.Message
		if m, err = got.Message(k); !m.Equal(r.want[i+2*k]) {
			r.t.Fatalf("message %d is %+v", i+2*k, m)
		}
	}
	if err != nil || got.Count() != 2 {
		r.t.Fatalf("%d messages: %v", got.Count(), err)
	}
	return r.fs.bytes.Load() - before
}

func TestPartialDeliveriesReadTheirBatchOnce(t *testing.T) {
	for _, o := range []message.Options{{}, {Body: message.CompressS2}} {
		r, cache := newValueRig(t, raftlog.Async, 250, true, o), new(cutCache)
		for i := range 200 {
			if n := r.cut(cache, i) + r.cut(cache, 250+i); (n > 0) != (i == 0) {
				t.Fatalf("delivery %d took %d bytes", i, n)
			}
		}
		if n := cache.batches.size(); n < 500<<10 || n > 600<<10 {
			t.Errorf("500 KiB count as %d bytes", n)
		}
	}
}

func TestPartialDeliveriesBeyondTheCacheReadOnlyTheirMessages(t *testing.T) {
	r, cache := newValueRig(t, raftlog.Async, 500, true, message.Options{}), new(cutCache)
	r.cut(cache, 0)
	cache.batches = placeCache[message.Batch]{}
	for i := range 200 {
		if n := r.cut(cache, i); n > 12<<10 {
			t.Fatalf("delivery %d took %d bytes", i, n)
		}
	}
}

// A restore, a fork or another storage class can put other messages at the same index.
func TestCachesTellLogsApart(t *testing.T) {
	one, other := newValueRig(t, raftlog.Async, 500, true, message.Options{}), newValueRig(t, raftlog.Async, 500, false, message.Options{})
	cache := new(cutCache)
	one.cut(cache, 7)
	other.cut(cache, 7)
	k := other.reader()
	k.values = &one.cache
	one.get(one.reader(), 7)
	other.get(k, 7)
}

func TestWholeDeliveriesShareTheirEntry(t *testing.T) {
	r := newValueRig(t, raftlog.Async, 1, false, message.Options{})
	c := cutter{room: ample(), log: r.log, cache: new(cutCache)}
	for _, v := range r.found {
		if data, err := c.whole(dispatch.Batch(v.Batch)); err != nil || len(data) != int(v.Batch.Bytes) {
			t.Fatalf("%d bytes: %v", len(data), err)
		}
	}
	if n := r.fs.reads.Load(); n != 1 {
		t.Errorf("one entry took %d reads", n)
	}
}

func TestDamagedBatchIsNotCut(t *testing.T) {
	r, cache := newValueRig(t, raftlog.Async, 250, false, message.Options{}), new(cutCache)
	shifted, beyond := dispatch.Batch(r.found[0].Batch), dispatch.Batch(r.found[499].Batch)
	shifted.Offset++
	beyond.Bytes++
	for _, b := range []dispatch.Batch{shifted, beyond} {
		if _, err := (&cutter{room: ample(), log: r.log, cache: cache}).some(b, []int{0}); !errors.As(err, new(damage)) || cache.batches.size() > 0 {
			t.Errorf("%+v: %v", b, err)
		}
	}
}

// A rare subject has one message in each batch. No delivery may read such a batch whole, not even the first.
func TestThinBatchesAreNotReadWhole(t *testing.T) {
	r, cache := newValueRig(t, raftlog.Async, 250, true, message.Options{}), new(cutCache)
	entry, err := r.log.Command(1)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range []int{0, 250} {
		b := r.found[i].Batch
		cache.prepare(r.log, 1, b.Offset, entry[b.Offset:][:b.Bytes])
	}
	for _, i := range []int{0, 247, 250, 497} {
		if n := r.cut(cache, i); n == 0 || n > 12<<10 {
			t.Fatalf("delivery %d took %d bytes", i, n)
		}
	}
	// Many durables want something of one batch. Then it is cheaper to keep the batch.
	for i := range 100 {
		if n := r.cut(cache, i); n > 0 && i > 20 {
			t.Fatalf("delivery %d took %d bytes", i, n)
		}
	}
}

// Each worker takes one small batch of an entry. And a durable with priorities returns to an entry once for each level, after the caches of batches have forgotten it.
func TestScatteredDeliveriesReadOnlyTheirPartOfAnEntry(t *testing.T) {
	r, cache := newValueRig(t, raftlog.Async, 1, false, message.Options{}), new(cutCache)
	for i, v := range r.found {
		before := r.fs.bytes.Load()
		data, err := (&cutter{room: ample(), log: r.log, cache: cache}).whole(dispatch.Batch(v.Batch))
		if _, parsed := message.ParseBatch(data); err != nil || parsed != nil || i > 0 && r.fs.bytes.Load()-before > 4<<10 {
			t.Fatalf("batch %d took %d bytes: %v, %v", i, r.fs.bytes.Load()-before, err, parsed)
		}
	}

	// One subscriber takes them all.
	all, before := &cutter{room: ample(), log: r.log, cache: cache}, r.fs.reads.Load()
	for _, v := range r.found {
		if _, err := all.whole(dispatch.Batch(v.Batch)); err != nil {
			t.Fatal(err)
		}
	}
	if n := r.fs.reads.Load() - before; n > mostParts+1 || len(r.found) < 2*mostParts {
		t.Errorf("%d batches took %d reads", len(r.found), n)
	}

	r, cache = newValueRig(t, raftlog.Async, 500, true, message.Options{}), new(cutCache)
	for level := range 4 {
		var sel []int
		for i := level; i < 500; i += 4 {
			sel = append(sel, i)
		}
		before := r.fs.reads.Load()
		data, err := (&cutter{room: ample(), log: r.log, cache: cache, scattered: true}).some(dispatch.Batch(r.found[0].Batch), sel)
		got, parsed := message.ParseBatch(data)
		if err != nil || parsed != nil || r.fs.reads.Load()-before > 3 || level > 0 && cache.batches.size() > 0 {
			t.Fatalf("level %d took %d reads: %v, %v", level, r.fs.reads.Load()-before, err, parsed)
		}
		if m, err := got.Message(1); err != nil || !m.Equal(r.want[sel[1]]) {
			t.Fatalf("level %d has %+v: %v", level, m, err)
		}
		cache.batches = placeCache[message.Batch]{}
	}
}
