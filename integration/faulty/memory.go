package faulty

import (
	"runtime"

	"github.com/perdure/perdure/internal/heap"
)

// MemoryLimit is the limit of servers whose memory a test fills. It leaves their caches whole.
const MemoryLimit = "2GiB"

const (
	filledBytes = (2 << 30) / 100 * 63 // all stores then refuse messages
	blockBytes  = 16 << 20
)

// Memory fills the heap of this process. It touches none of its blocks, so they take little more than address space.
// One goroutine uses it.
type Memory struct{ blocks [][]byte }

// Fill makes the memory short, or ends that. The server must find out by itself that the blocks are garbage.
func (m *Memory) Fill(full bool) {
	m.blocks = nil
	if !full {
		return
	}
	runtime.GC()
	for used := heap.Measure().Live; used < filledBytes; used += blockBytes {
		m.blocks = append(m.blocks, make([]byte, blockBytes))
	}
}
