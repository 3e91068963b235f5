package messaging

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
)

// The limits of a cutCache, in bytes.
const (
	// cutBatchesMost is enough for 200,000 messages of 128 bytes.
	cutBatchesMost = 32 << 20
	// cutOutlinesMost is enough for 2 GiB of batches of 64 KiB.
	cutOutlinesMost = 16 << 20
)

// cutCache serves deliveries that have only some messages of a batch. Its items are found by their place in
// a log, as those of a valueCache are.
type cutCache struct {
	batches  placeCache[message.Batch] // verified; those that were read last
	outlines placeCache[outlined]      // of many more batches
	sums     placeCache[*raftlog.Sums] // of entries with small batches that were read from the disk
}

// outlined has the means to read single messages of a batch.
type outlined struct {
	outline *message.Outline
	sums    *raftlog.Sums // of the entry, or of the batch
	picked  *atomic.Int64 // messages that were read alone; nil if a delivery has read the whole batch
}

// picks reports whether to read n more messages of a batch alone. It says no once, when such reads have
// cost as much as the whole batch. The batch is then kept for the next deliveries.
func (o outlined) picks(n int, b dispatch.Batch) bool {
	if o.picked == nil {
		return true
	}
	after, enough := o.picked.Add(int64(n)), int64(b.Bytes/aloneCost)+1
	return after < enough || after-int64(n) >= enough
}

// Attend lets a service prepare deliveries from its thin batches. The service has not started yet.
func (msg *Messaging) Attend(hooks *service.Hooks, log *raftlog.Log) {
	hooks.OnThin = func(index uint64, offset uint32, batch []byte) { msg.cuts.prepare(log, index, offset, batch) }
}

// prepare keeps the outline of a new batch, while its bytes are still in memory. Otherwise the subscriber of a
// rare subject would make the server read and verify a whole batch for each message.
func (c *cutCache) prepare(log *raftlog.Log, index uint64, offset uint32, data []byte) {
	h, err := message.ParseHeader(data)
	if err != nil || h.HeadCompression != message.CompressNone || h.BodyCompression != message.CompressNone {
		return
	}
	batch, err := message.OpenBatch(data)
	if sums := log.SumsOf(data, int(offset)); err == nil && sums != nil {
		c.keep(valueAt{log: log, entry: index, offset: offset}, outlined{batch.Outline(), sums, new(atomic.Int64)})
	}
}

func (c *cutCache) keep(at valueAt, o outlined) {
	c.outlines.put(at, o, o.outline.NameBytes()+o.sums.Bytes(), cutOutlinesMost)
}

// damage is an error in the bytes of a batch.
type damage struct{ error }

// cutter reads the bytes of deliveries. It keeps the entry that it has read last, because neighbouring
// deliveries often share one. It belongs to one goroutine.
type cutter struct {
	log   *raftlog.Log
	cache *cutCache
	room  meter.Grant // of the present delivery
	entry raftlog.EntryReader
	parts int   // how many batches of entry were read
	at    []int // scratch
	// Priorities take a few messages from each entry, and return much later for the next few. No cache of batches lasts that long.
	scattered bool
}

// mostParts is how many batches of an entry a cutter reads one by one. If it needs more, the whole entry is cheaper.
const mostParts = 16

// whole returns a stored batch as it is.
//
// An entry has the small batches of many publishers, and each may go to another subscriber. So only the first delivery reads all
// of an entry from the disk, and keeps its sums. For example, 80 workers then read 1 or 2 KiB each, and not 40 KiB.
func (c *cutter) whole(b dispatch.Batch) ([]byte, error) {
	if err := c.room.Check(int(b.Bytes)); err != nil {
		return nil, err
	}
	if c.entry.Index() == b.Index {
		c.parts++
		if c.parts == mostParts {
			c.entry.ReadWhole()
		}
		return readBatch(&c.entry, b, 0, int(b.Bytes))
	}
	c.parts = 0
	if b.Bytes >= aloneCost || c.log.InMemory(b.Index) {
		c.entry = c.log.EntryReader(b.Index, nil)
		return readBatch(&c.entry, b, 0, int(b.Bytes))
	}
	at := valueAt{log: c.log, entry: b.Index}
	sums, _ := c.cache.sums.get(at)
	c.entry = c.log.EntryReader(b.Index, sums)
	data, err := readBatch(&c.entry, b, 0, int(b.Bytes))
	sums = c.entry.NewSums()
	if sums != nil {
		c.cache.sums.put(at, sums, sums.Bytes(), cutOutlinesMost)
	}
	return data, err
}

// readBatch returns the bytes [from, to) of a batch.
func readBatch(entry *raftlog.EntryReader, b dispatch.Batch, from, to int) ([]byte, error) {
	data, err := entry.Read(int(b.Offset)+from, int(b.Offset)+to)
	if errors.Is(err, raftlog.ErrOutside) {
		return nil, damage{err}
	}
	return data, err
}

// some returns a new batch with the messages of b at the positions sel.
func (c *cutter) some(b dispatch.Batch, sel []int) ([]byte, error) {
	at := valueAt{log: c.log, entry: b.Index, offset: b.Offset}
	span := sel[len(sel)-1] - sel[0] + 1
	few := len(sel)*aloneCost < int(b.Bytes) || c.scattered
	batch, ok := c.cache.batches.get(at)
	if !ok {
		if o, ok := c.cache.outlines.get(at); ok && few && o.picks(len(sel), b) {
			entry := c.log.EntryReader(b.Index, o.sums)
			read := func(from, to int) ([]byte, error) { return readBatch(&entry, b, from, to) }
			if (len(sel)-1)*aloneCost > span*int(b.Bytes/b.Count) {
				return damaged(o.outline.AppendSpread(nil, sel, read))
			}
			return damaged(o.outline.AppendSelection(nil, sel, read))
		}
		var err error
		if batch, err = c.verify(b, at); err != nil {
			return nil, err
		}
		if few {
			c.outline(batch, at)
		}
	}
	return damaged(batch.AppendSelection(nil, sel))
}

// damaged marks the errors that package message has found.
func damaged(batch []byte, err error) ([]byte, error) {
	if errors.Is(err, message.ErrCorrupt) || errors.Is(err, message.ErrRange) {
		return nil, damage{err}
	}
	return batch, err
}

// verify reads and checks a whole batch, and keeps it.
func (c *cutter) verify(b dispatch.Batch, at valueAt) (message.Batch, error) {
	data, err := c.whole(b)
	if err == nil {
		err = c.room.Check(rawSize(data))
	}
	if err != nil {
		return message.Batch{}, err
	}
	data = bytes.Clone(data) // else the cache may keep a whole entry for each batch
	batch, err := message.ParseBatch(data)
	if err == nil && batch.Count() != int(b.Count) {
		err = fmt.Errorf("it has %d messages, not %d", batch.Count(), b.Count)
	}
	if err != nil {
		return batch, damage{err}
	}
	size, h := cap(data), batch.Header()
	if h.HeadCompression != message.CompressNone {
		size += h.HeadRawLen
	}
	if h.BodyCompression != message.CompressNone {
		size += h.BodyRawLen
	}
	if size <= cutBatchesMost/4 {
		c.cache.batches.put(at, batch, size, cutBatchesMost)
	}
	return batch, nil
}

// outline keeps the outline of a batch that verify has just read.
func (c *cutter) outline(batch message.Batch, at valueAt) {
	if o := batch.Outline(); o != nil {
		if sums := c.entry.Sums(); sums != nil {
			c.cache.keep(at, outlined{outline: o, sums: sums})
		}
	}
}
