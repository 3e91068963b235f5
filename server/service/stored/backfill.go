package stored

import (
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// backfillRanges bounds the ranges of one Backfill, at 128 KiB.
const backfillRanges = 8192

// Backfill returns the next step of a replay. found and next are the results of
// [store.Machine.Browse] for [store.Replay.Reading].
func Backfill(log Log, r store.Replay, matcher *message.Matcher, found []store.Found, next message.ID) (*statepb.Backfill, error) {
	c := &statepb.Backfill{Durable: r.Durable, Next: uint64(r.Next), End: uint64(r.End), All: matcher.All() && r.Priorities == 0}
	if next != 0 {
		c.End = uint64(next) - 1
	}
	if c.All {
		return c, nil
	}
	read := Reader{Log: log}
	for _, f := range found {
		if len(c.Ranges) >= 2*backfillRanges {
			c.End = uint64(f.First) - 1
			break
		}
		b, err := read.Batch(f.Batch)
		unknown := lost(err)
		if err != nil && !unknown {
			return nil, err
		}
		var fields message.Keys // a lost message gets the lowest level
		if !unknown && r.Priorities > 0 {
			fields = b.Keys(r.Priority)
		}
		for _, run := range f.Runs {
			for id := run.First; id <= run.Last; id++ {
				if !unknown && !matcher.Match(b, int(id-f.First)) {
					continue
				}
				level := byte(fields.Priority(int(id-f.First), r.Priorities-1))
				if n := len(c.Ranges); n > 0 && c.Ranges[n-1]+1 == uint64(id) && (r.Priorities == 0 || c.Levels[n/2-1] == level) {
					c.Ranges[n-1] = uint64(id)
					continue
				}
				if c.Ranges = append(c.Ranges, uint64(id), uint64(id)); r.Priorities > 0 {
					c.Levels = append(c.Levels, level)
				}
			}
		}
	}
	return c, nil
}
