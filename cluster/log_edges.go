package cluster

import "go.etcd.io/raft/v3/tracker"

type trackerProgress = tracker.Progress

// markEvery is how many bytes of log lie between two marks. The marks tell how much log
// there is behind an index.
const markEvery = 1 << 20

// edges tracks the two ends of a log: how much was applied since the last checkpoint,
// and which entries may be removed.
//
// Invariants: first <= checkpoint+1; neither falls.
type edges struct {
	first          uint64 // the log's first index
	checkpoint     uint64 // applied index of the last checkpoint
	loaded         uint64 // that index when the state was loaded; 0 once marks cover the log up to it
	checkpointMono int64
	checkpointSize int   // bytes of its pages
	since          int   // bytes applied since
	stamp          int64 // T of the last applied entry
	total          uint64
	marks          []mark // ascending, about keep.Grain apart
	keep           Retention
	short          bool // memory was short at the last checkpoint
}

type mark struct{ index, total uint64 }

func (e *edges) applied(index uint64, bytes int) {
	e.since += bytes
	e.total += uint64(bytes)
	if n := len(e.marks); n == 0 || e.total-e.marks[n-1].total >= e.keep.Grain {
		e.marks = append(e.marks, mark{index, e.total})
	}
}

// behind returns an index that lies at least bytes of log behind the applied index, 0
// if the log is not that long.
func (e *edges) behind(bytes uint64) uint64 {
	i := len(e.marks) - 1
	for i >= 0 && e.total-e.marks[i].total < bytes {
		i--
	}
	if i < 0 {
		return 0
	}
	return e.marks[i].index
}

// due reports whether it is time for a checkpoint. Pages cost the disk as much as
// messages do, so a checkpoint with many pages is followed by a longer pause.
func (e *edges) due(mono int64, divisor int) bool {
	pause := int64(checkpointEvery) * int64(1+e.checkpointSize/checkpointPace)
	return e.since*divisor >= checkpointBytes || mono-e.checkpointMono >= pause
}

func (e *edges) written(c Checkpoint, mono int64) {
	e.first, e.checkpoint, e.checkpointMono, e.since = c.First, c.Applied, mono, 0
	e.checkpointSize = 0
	for _, p := range c.Pages {
		e.checkpointSize += p.Size()
	}
	// Marks further back than these are never looked up.
	keep := e.behind(max(e.keep.Leader, e.keep.Standby))
	i := 0
	for i < len(e.marks)-1 && e.marks[i+1].index <= keep {
		i++
	}
	e.marks = append(e.marks[:0], e.marks[i:]...)
}

// dead returns the entries that may be removed once first is the first index. These
// are the entries between the old and the new first index that no message needs, and
// those below the old one that no message needs any more.
func (e *edges) dead(first uint64, died func(func(uint64)), live func(Range, func(uint64))) []Range {
	var out []Range
	died(func(index uint64) {
		if index < e.first {
			out = extend(out, index)
		}
	})
	if first > e.first {
		from := e.first
		live(Range{e.first, first}, func(index uint64) {
			if index > from {
				out = append(out, Range{from, index})
			}
			from = index + 1
		})
		if from < first {
			out = append(out, Range{from, first})
		}
	}
	return out
}

// extend adds an index to ranges, joining it to the last one where it follows.
func extend(ranges []Range, index uint64) []Range {
	if n := len(ranges); n > 0 && ranges[n-1].Hi == index {
		ranges[n-1].Hi++
		return ranges
	}
	return append(ranges, Range{index, index + 1})
}
