package store

import "encoding/binary"

// A million automatic keys take 100 MB, also in a store without messages. The machine does not know the memory of its servers.
// So the leader tells it to evict keys earlier. The store remembers their latest time, as it does at MaxPublishKeys: a repeat
// gets KeyForgotten, and is never stored twice.
//
// The command spares the newest keys. Otherwise the store would refuse first attempts that are still on their way. For example,
// a store gets 1,000 keys a second, and is to keep 2,000. It keeps the 5,000 of the last five seconds.

const (
	evictKeysLen = 1 + 8 + 8
	// sparedKeyAge is the age below which the command spares a key, in milliseconds before T.
	sparedKeyAge = 5000
	// EvictedAtOnce is the number of keys after which one command ends. That takes a few milliseconds.
	EvictedAtOnce = 64 * keysPerPage
)

// AppendEvictKeys appends an EvictKeys, which evicts the oldest automatic keys of a store. At least keep of them stay.
// The result's Count is the number of evicted keys. If that reaches [EvictedAtOnce], a further command may evict more.
func AppendEvictKeys(dst []byte, store, keep uint64) []byte {
	le := binary.LittleEndian
	return le.AppendUint64(le.AppendUint64(append(dst, kindEvictKeys), store), keep)
}

func (m *Machine) applyEvictKeys(c []byte) (r Result) {
	switch {
	case m.level < LevelEvictKeys:
		return m.tooLow(&commandKinds[kindEvictKeys])
	case len(c) != evictKeysLen:
		return invalid("an eviction of keys is cut off or too long")
	case m.suspended:
		return isSuspended("no key is evicted")
	}
	id, keep := binary.LittleEndian.Uint64(c[1:]), binary.LittleEndian.Uint64(c[9:])
	s := m.store(id)
	if s == nil {
		return noStore(id)
	}
	for r.Count < EvictedAtOnce && (Store{s}).KeysBeyond(keep) && s.ext.automatic.pages[0].made+sparedKeyAge <= uint64(max(m.time, 0)/1e6) {
		r.Count += uint32(m.evictPage(s))
	}
	return r
}

// KeysBeyond reports whether the store has a whole page of automatic keys more than keep.
func (v Store) KeysBeyond(keep uint64) bool {
	k := &v.s.extensions().automatic
	return len(k.pages) > 0 && uint64(k.count-k.pages[0].count) >= keep
}
