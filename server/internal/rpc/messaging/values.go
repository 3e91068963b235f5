package messaging

import (
	"bytes"
	"sync"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The limits of a valueCache, in bytes. At its limit, each part drops its oldest items.
const (
	// valuesMost bounds the values that a server keeps in memory.
	valuesMost = 64 << 20
	// valueMost bounds one of them, so that it does not displace too many others.
	valueMost = valuesMost / 64
	// lentMost bounds the part of valuesMost that all ranges together borrow. Further ranges do not look ahead.
	lentMost = valuesMost / 2
	// sumsMost is enough for 15 GiB of log entries of 1 MiB, or 8 GiB of entries of 64 KiB.
	sumsMost = 64 << 20
	// outlinesMost is enough for about as many batches of these sizes.
	outlinesMost = sumsMost / 2
	// directoriesMost is enough for more than a million messages. The others take one more read.
	directoriesMost = 16 << 20
	// itemBytes is about what an item takes beside its content.
	itemBytes = 240
)

// valueCache has values of keys that were read last, and the means to read other values without
// their whole log entries. An item is found by a place in an open log, where nothing ever
// changes. So the cache cannot be outdated: the caller knows from the state machine which message
// is the newest.
type valueCache struct {
	values      placeCache[keptValue]
	outlines    placeCache[*message.Outline] // of batches
	sums        placeCache[*raftlog.Sums]    // of entries
	directories placeCache[[]byte]           // of batches, with the header before them
	alone       atomic.Uint64                // counts the values that were read alone
}

// admits reports whether to keep a value that was read alone. Reading it again costs little more
// than keeping it. So a full cache takes only a sample, which soon includes the keys that are read often.
func (c *valueCache) admits() bool {
	return c.values.size() < c.values.divided(valuesMost-valueMost) || c.alone.Add(1)%admitEvery == 0
}

// admitEvery says that a full cache keeps one of so many values that were read alone.
const admitEvery = 8

type keptValue struct{ body, message []byte }

type valueAt struct {
	log        *raftlog.Log
	entry      uint64
	offset, at uint32 // of the batch in the entry, and of the message in the batch
}

func placeOf(log *raftlog.Log, v *store.Value) valueAt {
	return valueAt{log, v.Batch.Index, v.Batch.Offset, uint32(v.ID - v.Batch.First)}
}

func (p valueAt) ofBatch() valueAt { return valueAt{log: p.log, entry: p.entry, offset: p.offset} }

func (p valueAt) ofEntry() valueAt { return valueAt{log: p.log, entry: p.entry} }

// get fills in the message of a value, if the cache has it.
func (c *valueCache) get(at valueAt, out *perdurepb.KeyedValue) bool {
	v, ok := c.values.get(at)
	out.Body, out.Message = v.body, v.message
	return ok
}

// put keeps a value. It replaces the body by a copy, so that neither the cache nor an answer
// holds the memory of a whole entry.
func (c *valueCache) put(at valueAt, v *perdurepb.KeyedValue) {
	if len(v.Body)+len(v.Message) > valueMost {
		return
	}
	v.Body = bytes.Clone(v.Body)
	c.values.put(at, keptValue{v.Body, v.Message}, cap(v.Body)+cap(v.Message), valuesMost)
}

// lend gives a caller up to n bytes of the memory for values, and returns how many. The caller returns them with takeBack.
func (c *valueCache) lend(n int) int {
	m := &c.values.mu
	m.Lock()
	defer m.Unlock()
	n = min(n, c.values.divided(lentMost)-m.lent)
	m.lent, m.bytes = m.lent+n, m.bytes+n
	c.values.trim(valuesMost)
	return n
}

func (c *valueCache) takeBack(n int) { c.lend(-n) }

// placeCache keeps items by their place in a log: first in, first out. Any goroutine may use it.
type placeCache[V any] struct {
	divisor int // of its limit, in a small memory; 0 means 1

	mu struct {
		sync.Mutex
		items map[valueAt]V
		order []cachedPlace // oldest first
		bytes int
		lent  int // the part of bytes that belongs to no item
	}
}

type cachedPlace struct {
	at    valueAt
	bytes int
}

func (c *placeCache[V]) get(at valueAt) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.mu.items[at]
	return v, ok
}

func (c *placeCache[V]) divided(most int) int { return most / max(1, c.divisor) }

func (c *placeCache[V]) size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.bytes
}

// put adds an item whose content has size bytes, and drops the oldest items beyond most bytes.
func (c *placeCache[V]) put(at valueAt, v V, size, most int) {
	m := &c.mu
	m.Lock()
	defer m.Unlock()
	if _, ok := m.items[at]; ok {
		return
	}
	if m.items == nil {
		m.items = map[valueAt]V{}
	}
	m.items[at] = v
	m.order = append(m.order, cachedPlace{at, itemBytes + size})
	m.bytes += itemBytes + size
	c.trim(most)
}

// trim drops the oldest items beyond most bytes. The caller holds mu.
func (c *placeCache[V]) trim(most int) {
	m := &c.mu
	for m.bytes > c.divided(most) && len(m.order) > 0 {
		delete(m.items, m.order[0].at)
		m.bytes -= m.order[0].bytes
		m.order = m.order[1:]
	}
}

// divideCaches divides the limits of all caches, before their first use.
func (msg *Messaging) divideCaches(d int) {
	v, c := &msg.values, &msg.cuts
	v.values.divisor, v.outlines.divisor, v.sums.divisor, v.directories.divisor = d, d, d, d
	c.batches.divisor, c.outlines.divisor, c.sums.divisor = d, d, d
	msg.inboxes.divisor = d
}

// CachedBytes returns the memory that keeps parts of logs for readers of keys and for partial deliveries.
func (msg *Messaging) CachedBytes() int {
	c := &msg.values
	n := c.values.size() + c.outlines.size() + c.sums.size() + c.directories.size() + msg.cuts.batches.size() + msg.cuts.outlines.size() + msg.cuts.sums.size()
	for _, h := range msg.Services.All() {
		if h.Log != nil {
			n += h.Log.RescuedBytes()
		}
	}
	return n
}
