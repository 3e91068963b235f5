package messaging

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/store"
)

// countedFS counts the reads from segments of the journal.
type countedFS struct {
	vfs.FS
	reads, bytes atomic.Int64
}

type countedFile struct {
	vfs.File
	fs *countedFS
}

func (c *countedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.OpenReadWrite(name, category, opts...)
	if err != nil || !strings.HasSuffix(name, ".seg") {
		return f, err
	}
	return countedFile{f, c}, nil
}

func (f countedFile) ReadAt(b []byte, at int64) (int, error) {
	f.fs.reads.Add(1)
	f.fs.bytes.Add(int64(len(b)))
	return f.File.ReadAt(b, at)
}

// valueRig has a log with one entry of 500 values of 1 KiB.
type valueRig struct {
	t     *testing.T
	fs    countedFS
	log   *raftlog.Log
	cache valueCache
	keys  uint64 // of the whole durable
	found []store.Value
	want  []*message.Message
}

func newValueRig(t *testing.T, mode raftlog.Mode, perBatch int, fields bool, o message.Options) *valueRig {
	r := &valueRig{t: t, fs: countedFS{FS: vfs.NewMem()}, keys: 100_000}
	e, err := raftlog.Open(raftlog.Options{Dir: "log", Mode: mode, FS: &r.fs, SegmentBytes: 1 << 20, BootID: func() (string, error) { return "boot", nil }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	if r.log, err = e.Create(7, raftlog.Copy{ReplicaID: 1, Voters: []uint64{1}}); err != nil {
		t.Fatal(err)
	}
	data := []byte("header")
	for first := 0; first < 500; first += perBatch {
		var b message.Builder
		for i := first; i < first+perBatch; i++ {
			m := &message.Message{Key: fmt.Sprint(i), Body: bytes.Repeat(fmt.Appendf(nil, "%04d", i), 256)}
			if fields {
				m.SetInt("n", int64(i))
			}
			if err := b.Add(m); err != nil {
				t.Fatal(err)
			}
			r.want = append(r.want, m)
		}
		at := len(data)
		data = b.AppendTo(data, o)
		batch := store.Batch{First: message.ID(first + 1), Count: uint32(perBatch), Index: 1, Offset: uint32(at), Bytes: uint32(len(data) - at)}
		for id := batch.First; id <= batch.Last(); id++ {
			r.found = append(r.found, store.Value{ID: id, Batch: batch})
		}
	}
	r.log.Append(clustertest.WriteOf(1, 1, data), nil)
	r.log.Trim(2)
	return r
}

// ample returns a grant that covers every batch of these tests.
func ample() (room meter.Grant) {
	feed := meter.New(meter.Limit, slog.New(slog.DiscardHandler)).Feed(meter.Delivers, meter.Party{})
	_ = feed.Load(context.Background(), func(g meter.Grant) error { // the meter is empty
		room = g
		return g.Check(8 << 20)
	})
	return room
}

func TestReadersLoadNoLargeBatchWithoutAGrant(t *testing.T) {
	for _, o := range []message.Options{{}, {Body: message.CompressZstd}} {
		r := newValueRig(t, raftlog.Async, 500, false, o)
		keys := r.reader()
		keys.room = meter.Grant{}
		_, errOfCut := (&cutter{log: r.log, cache: new(cutCache)}).some(dispatch.Batch(r.found[0].Batch), []int{0})
		for _, err := range []error{errOfCut, keys.read(&r.found[0], new(perdurepb.KeyedValue))} {
			if need, _ := errors.AsType[meter.NeedsRoom](err); need < 500<<10 {
				t.Errorf("%+v: the reader ends with %v", o, err)
			}
		}
	}
}

func (r *valueRig) reader() *keyReader {
	return &keyReader{room: ample(), log: r.log, values: &r.cache, alive: func(b *store.Batch, most uint64) []store.Range {
		if r.keys > most {
			return nil
		}
		return []store.Range{{First: b.First, Last: b.Last()}}
	}}
}

// get checks value i, and returns how many bytes k has read for it.
func (r *valueRig) get(k *keyReader, i int) int64 {
	r.t.Helper()
	before := r.fs.bytes.Load()
	var got perdurepb.KeyedValue
	if err := k.read(&r.found[i], &got); err != nil {
		r.t.Fatal(err)
	}
	m := message.Message{Key: r.want[i].Key, Body: got.Body}
	if got.Message != nil {
		b, err := message.ParseBatch(got.Message)
		if err != nil || b.Decode(0, &m) != nil {
			r.t.Fatalf("value %d cannot be decoded: %v", i, err)
		}
	}
	if !m.Equal(r.want[i]) {
		r.t.Fatalf("value %d is %+v", i, m)
	}
	return r.fs.bytes.Load() - before
}

func TestValueIsReadWithoutItsEntry(t *testing.T) {
	for _, mode := range []raftlog.Mode{raftlog.Async, raftlog.Memory} {
		for _, perBatch := range []int{1, 4, 250} {
			for _, fields := range []bool{false, true} {
				r := newValueRig(t, mode, perBatch, fields, message.Options{})
				for i := range r.found {
					// Values 0 and 250 are the first of the large batches.
					if n := r.get(r.reader(), i); n > 6<<10 && i%250 != 0 {
						t.Fatalf("%d in a batch, fields %t: value %d took %d bytes", perBatch, fields, i, n)
					}
					if n := r.get(r.reader(), i); n != 0 {
						t.Fatalf("the cached value %d took %d bytes", i, n)
					}
				}
			}
		}
	}
}

// A watcher reads the first messages alone, and then the whole batch.
func TestValuesInARowTakeFewReads(t *testing.T) {
	r := newValueRig(t, raftlog.Async, 500, true, message.Options{})
	r.get(r.reader(), 0)
	k := r.reader()
	for i := range r.found {
		v := &r.found[i]
		m, err := message.ParseMatcher(fmt.Sprintf(`{"n":%d}`, i&^1))
		if err != nil {
			t.Fatal(err)
		}
		if err := k.open(v); err != nil || k.matches(m, v) != (i%2 == 0) {
			t.Fatalf("value %d is matched wrongly: %v", i, err)
		}
		r.get(k, i)
	}
	if n := r.fs.reads.Load(); n == 0 || n > 250 {
		t.Errorf("500 values took %d reads", n)
	}
}

func TestValueSumsAreComputedAgain(t *testing.T) {
	r := newValueRig(t, raftlog.Async, 500, false, message.Options{})
	r.get(r.reader(), 0)
	r.cache.sums = placeCache[*raftlog.Sums]{}
	if first, second := r.get(r.reader(), 1), r.get(r.reader(), 2); first < 500<<10 || second > 4<<10 {
		t.Errorf("the values took %d and %d bytes", first, second)
	}
}

func TestValuesOfABatchAreKeptIfTheyFit(t *testing.T) {
	for keys, kept := range map[uint64]bool{500: true, 100_000: false} {
		for _, o := range []message.Options{{}, {Body: message.CompressS2}, {Head: message.CompressZstd}} {
			r := newValueRig(t, raftlog.Async, 500, true, o)
			r.keys = keys
			r.get(r.reader(), 7)
			if n := r.get(r.reader(), 400); (n == 0) != kept {
				t.Errorf("%d keys: the second value took %d bytes", keys, n)
			}
		}
	}
}

func TestValueCacheDropsTheOldest(t *testing.T) {
	var c placeCache[uint64]
	for i := range uint64(200) {
		c.put(valueAt{entry: i / 2}, i/2, 100, 10*(100+itemBytes)) // each item twice
	}
	for i := range uint64(100) {
		if v, ok := c.get(valueAt{entry: i}); ok != (i >= 90) || ok && v != i {
			t.Errorf("item %d: %d, %t", i, v, ok)
		}
	}
}

func TestValueThatIsReadOftenEntersAFullCache(t *testing.T) {
	r := newValueRig(t, raftlog.Async, 500, false, message.Options{})
	r.get(r.reader(), 0)
	for i, each := range []int64{1, 2} { // reads with the directory, and without it
		r.cache.values.put(valueAt{}, keptValue{}, valuesMost-itemBytes, valuesMost)
		r.fs.reads.Store(0)
		for range 3 * admitEvery {
			r.get(r.reader(), i+1)
		}
		if n := r.fs.reads.Load(); n != each*admitEvery {
			t.Errorf("%d reads, want %d", n, each*admitEvery)
		}
		r.cache.directories = placeCache[[]byte]{}
	}
}

// A batch keeps its ids when it moves, and loses its dead messages. A range may still need one of these.
func TestValueIsReadAtItsOwnPlace(t *testing.T) {
	r := newValueRig(t, raftlog.Async, 250, false, message.Options{})
	for i := 250; i < 500; i++ {
		r.found[i].ID, r.found[i].Batch.First = r.found[i].ID-250, 1
	}
	k := r.reader()
	r.get(k, 3)
	r.get(k, 254)
}
