package client

import (
	"context"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// Servers read only forwards. So the client reads windows of ids, from the end of the store to its beginning,
// and reverses each. A window grows over ids without messages, and shrinks if it has too many. The requests
// for a gap grow with the logarithm of its length.

// windowMessages and windowBytes bound what the client holds of a window.
const (
	windowMessages = 256
	windowBytes    = 16 << 20
)

// NewestFirst reverses the order of Browse. It begins with the message last, or the nearest one before it.
// 0 stands for the newest message. FromID and FromTime then say where the iteration ends.
func NewestFirst(last message.ID) BrowseOption {
	return browseOption(func(c *browseConfig) { c.newest, c.last = true, last })
}

// browseBackwards is browse for NewestFirst.
func (c *Client) browseBackwards(ctx context.Context, endpoint string, cfg *browseConfig, yield func(Stored, error) bool) error {
	probe := proto.CloneOf(cfg.request)
	probe.FromId = math.MaxUint64 // the answer only describes the store
	opened, err := c.browse(ctx, endpoint, probe, yield)
	if err != nil {
		return err
	}
	last := opened.GetLastId()
	if cfg.last != 0 {
		last = min(last, uint64(cfg.last))
	}
	read := func(from, to, limit uint64, yield func(Stored) bool) error {
		r := proto.CloneOf(cfg.request)
		r.FromId, r.UntilId, r.Limit, r.Lineage = from, keptBound(opened.GetForks(), to), limit, opened.GetLineage()
		if r.UntilId < from {
			return nil
		}
		_, err := c.browse(ctx, endpoint, r, func(m Stored, _ error) bool { return uint64(m.id) <= to && yield(m) })
		return err
	}
	return backwards(max(cfg.request.FromId, 1), last, cfg.request.Limit, read, func(m Stored) bool { return yield(m, nil) })
}

// keptBound returns an until_id that includes all messages up to an id. Servers refuse an id that a fork may
// have cut off.
func keptBound(forks []*perdurepb.Fork, id uint64) uint64 {
	epoch := func(id uint64) uint32 { return uint32(message.ID(id).Epoch()) }
	for _, f := range slices.Backward(forks) {
		if epoch(id) < f.GetEpoch() {
			id = min(id, f.GetLastId())
		}
	}
	if len(forks) > 0 && epoch(id) < epoch(forks[0].GetLastId()) { // the store may have forgotten earlier forks
		return forks[0].GetLastId()
	}
	return id
}

// backwards yields the messages from last down to first, which is not 0. A limit of 0 is none. read yields
// at most limit messages of a window, ascending.
func backwards(first, last, limit uint64, read func(from, to, limit uint64, yield func(Stored) bool) error, yield func(Stored) bool) error {
	if limit == 0 {
		limit = math.MaxUint64
	}
	most := min(limit, windowMessages)
	var found []Stored
	var seen uint64 // the last id of a window that had too many messages
	for width := most; last >= first; {
		if last > seen && seen != 0 {
			width = min(width, max((last-seen)/2, most))
		}
		from, bytes, crowded := last-min(width-1, last-first), 0, false
		found = found[:0]
		err := read(from, last, most+1, func(m Stored) bool {
			found, bytes = append(found, m), bytes+m.f.bytes/max(m.f.batch.Count(), 1)
			crowded = uint64(len(found)) > most || bytes > windowBytes && len(found) > 1
			return !crowded
		})
		if isLost(err) && from < last { // the caller gets the messages behind the lost ones first
			width = (last - from + 1) / 2
			continue
		}
		if err != nil {
			return err
		}
		if crowded {
			most, seen = uint64(len(found)-1), uint64(found[len(found)-1].id)
			width = max((last-seen)/2, most)
			continue
		}
		for _, m := range slices.Backward(found) {
			if limit--; !yield(m) || limit == 0 {
				return nil
			}
		}
		if last = from - 1; uint64(len(found))*4 <= most {
			width = min(width, math.MaxUint64/4) * 4
		}
	}
	return nil
}
