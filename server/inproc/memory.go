package inproc

import "github.com/perdure/perdure/server/internal/base/memory"

// ShortOfMemory reports whether the server's memory is so short that it refuses messages. It also returns the limit of that memory.
func (h *Host) ShortOfMemory() (short bool, limit uint64) {
	g := &h.process.Memory
	return g.Shortage().Reached(memory.Short), g.Limit.Bytes
}
