package inproc

import "github.com/perdure/perdure/server/internal/base/memory"

// ShortOfMemory reports whether the server's memory is so short that it refuses messages. It also returns the limit of that memory.
func (h *Host) ShortOfMemory() (short bool, limit uint64) {
	g := &h.process.Memory
	return g.Shortage().Reached(memory.Short), g.Limit.Bytes
}

// MemoryFits returns how many things the memory limit has room for, if each needs so many bytes. Without a limit, it returns otherwise.
func (h *Host) MemoryFits(each uint64, otherwise int) int {
	return h.process.Memory.Limit.Count(each, otherwise)
}
