package raftlog

import (
	"bytes"
	"sort"
	"sync"

	"github.com/perdure/perdure/cluster"
)

// maxRescued bounds the bytes of dead entries that one log keeps in memory.
const maxRescued = 64 << 20

// holds are the entries that readers need although they may die. A checkpoint frees such an entry like any
// other, so a crash leaves nothing behind. The log keeps a copy in memory instead.
type holds struct {
	mu      sync.Mutex
	count   map[uint64]int    // by index
	rescued map[uint64][]byte // the data of the dead ones
	bytes   int               // of rescued
}

// Hold keeps an entry readable for Command until Release is called as often. The entry must not be dead
// yet. Beyond a limit of memory, Command returns cluster.ErrCollected as usual.
func (l *Log) Hold(index uint64) {
	h := &l.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.count == nil {
		h.count, h.rescued = map[uint64]int{}, map[uint64][]byte{}
	}
	h.count[index]++
}

// Release ends one Hold.
func (l *Log) Release(index uint64) {
	h := &l.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.count[index]--; h.count[index] > 0 {
		return
	}
	h.bytes -= len(h.rescued[index])
	delete(h.count, index)
	delete(h.rescued, index)
	if len(h.count) == 0 {
		h.count, h.rescued = nil, nil // maps never shrink
	}
}

// RescuedBytes returns the memory that dead entries take because of Hold.
func (l *Log) RescuedBytes() int {
	l.holds.mu.Lock()
	defer l.holds.mu.Unlock()
	return l.holds.bytes
}

// rescue copies the held entries that a checkpoint is about to free. dead ascends.
func (l *Log) rescue(dead []cluster.Range) {
	for _, index := range l.holds.among(dead) {
		// The holder gets ErrCollected for an entry that cannot be read.
		if e, err := l.entry(index); err == nil && !l.holds.keep(index, e.GetData()) {
			return
		}
	}
}

// among returns the held entries in ranges that ascend.
func (h *holds) among(ranges []cluster.Range) (held []uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for index := range h.count {
		if i := sort.Search(len(ranges), func(i int) bool { return ranges[i].Hi > index }); i < len(ranges) && ranges[i].Lo <= index {
			held = append(held, index)
		}
	}
	return held
}

// keep copies an entry if it is still held. It reports whether there was room.
func (h *holds) keep(index uint64, data []byte) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.bytes+len(data) > maxRescued {
		return false
	}
	if h.count[index] > 0 && h.rescued[index] == nil {
		h.rescued[index] = bytes.Clone(data)
		h.bytes += len(data)
	}
	return true
}

// dead returns the data of a dead entry that is held, or nil.
func (h *holds) dead(index uint64) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.rescued[index]
}
