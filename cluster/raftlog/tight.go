package raftlog

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/heap"
)

// A disk is tight when less than a tenth of it is free, and less than tightBytes. That leaves a few
// seconds of the fastest writes, in which checkpoints free the log.
const (
	tightShare = 10
	tightBytes = 2 << 30
)

// Tight reports whether the disk, or in mode memory the memory, will soon be full. It says so before
// [Log.Space] does, so that a replica can free log that is only useful before publishers are refused.
func (l *Log) Tight() bool {
	if l.engine.opts.Mode == Memory {
		return heap.Process.Tight()
	}
	r := l.engine.reserve
	if r == nil {
		return false
	}
	usage, err := r.fs.GetDiskUsage(r.dir)
	return err == nil && usage.AvailBytes < min(usage.TotalBytes/tightShare, tightBytes)
}

// Size returns about how many bytes the journal has of the entries in r, from the first index on. It reads
// no disk. Without a journal it returns 0.
func (l *Log) Size(r cluster.Range) (bytes uint64) {
	s := journalOf(l.engine)
	if s == nil {
		return 0
	}
	l.mu.RLock()
	generation := l.mu.generation
	l.mu.RUnlock()
	s.mu.RLock()
	defer s.mu.RUnlock()
	hot := s.mu.hot[generation]
	for i := r.Lo; i < r.Hi; i++ {
		if p := hot.find(i); p != nil {
			bytes += uint64(p.at.Length)
		}
	}
	return bytes
}
