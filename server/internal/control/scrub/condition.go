package scrub

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

const (
	// warnFor is how long the status mentions a repair.
	warnFor = verifyEvery
	// lostTextLasts is how long the ids of lost messages are reused. Finding them walks the index, in a turn.
	lostTextLasts = 5 * time.Second
	// brokenText follows the name of a service whose pages or positions are damaged.
	brokenText = "has a damaged state on its disk, which no repair covers; if another service of the cluster is whole, " +
		"start the server with an empty data directory; otherwise keep it running until subscribers have its messages"
)

// neededOf returns those of the damaged entries that hold a needed message, or are not applied yet.
func neededOf(ctx context.Context, h *hosted.Member, all []raftlog.Damage) (list []raftlog.Damage, err error) {
	if len(all) == 0 {
		return nil, nil
	}
	status, err := h.Group.Status(ctx)
	if err != nil {
		return nil, err
	}
	err = h.Group.Do(ctx, func(cluster.Now) {
		for _, d := range all {
			needed := d.Index > status.Applied
			h.Core.Live(cluster.Range{Lo: d.Index, Hi: d.Index + 1}, func(uint64) { needed = true })
			if needed {
				list = append(list, d)
			}
		}
	})
	return list, err
}

// failed returns the needed entries whose repair has failed.
func failed(ctx context.Context, h *hosted.Member) []raftlog.Damage {
	all := slices.DeleteFunc(h.Log.Damaged(), func(d raftlog.Damage) bool { return d.Tried.IsZero() })
	if list, err := neededOf(ctx, h, all); err == nil {
		return list
	}
	return all // nothing says that the messages are gone
}

// Damaged counts the needed entries that a running service could not repair. A damaged state counts as one.
func (m *Mender) Damaged(ctx context.Context, h *hosted.Member) uint64 {
	unrepaired := failed(ctx, h)
	n := uint64(len(unrepaired))
	if m.notes.get(h.Copy).Broken || m.obstacle(h, unrepaired) != "" {
		n++
	}
	return n
}

// Condition returns what the status says about the data of a running service.
func (m *Mender) Condition(ctx context.Context, h *hosted.Member) (problems, warnings []string) {
	where := fmt.Sprintf("service %s on server %s", h.Name, m.Process.Name)
	var lost []uint64
	var waiting []raftlog.Damage
	unrepaired := failed(ctx, h)
	for _, d := range unrepaired {
		if d.Waits == "" {
			lost = append(lost, d.Index)
		} else {
			waiting = append(waiting, d)
		}
	}
	if len(lost) > 0 {
		problems = append(problems, fmt.Sprintf("%s has %s: %s", where, entries(uint64(len(lost))), m.nameLost(ctx, h, lost)))
	}
	if len(lost) > 0 && h.Stuck() {
		problems = append(problems, fmt.Sprintf("%s can commit nothing, because a majority lacks that entry; start all servers, and if that does not help, "+
			"run perdure cluster force-quorum %s", where, h.Known.Defined()))
	}
	if len(waiting) > 0 {
		problems = append(problems, fmt.Sprintf("%s has %s whose repair waits: %s", where, entries(uint64(len(waiting))), waiting[0].Waits))
	}
	if what := m.obstacle(h, unrepaired); what != "" {
		problems = append(problems, where+" "+brokenText+"; a start needs "+what)
	} else if m.notes.get(h.Copy).Broken || m.Engines.Broken(h.Durability) != "" {
		problems = append(problems, where+" "+brokenText)
	}
	if t, _ := m.toldOf(h.Log); t.repaired > 0 && time.Since(t.at) < warnFor {
		warnings = append(warnings, fmt.Sprintf("%s has repaired %s; check its disk", where, entries(t.repaired)))
	}
	if files := m.restoredLately(); files != "" {
		warnings = append(warnings, fmt.Sprintf("server %s has repaired a missing or damaged file: %s; check its disk, and what else writes there",
			m.Process.Name, files))
	}
	return problems, warnings
}

// lostText is a result of nameLost.
type lostText struct {
	indexes []uint64
	text    string
	at      time.Time
}

// nameLost names the messages in entries without a whole copy, and the command that deletes them.
func (m *Mender) nameLost(ctx context.Context, h *hosted.Member, indexes []uint64) string {
	if v, ok := m.lost.Load(h.Copy); ok {
		if was := v.(lostText); time.Since(was.at) < lostTextLasts && slices.Equal(was.indexes, indexes) {
			return was.text
		}
	}
	var list []store.Contents
	if err := h.Group.Do(ctx, func(cluster.Now) { list = h.Core.InEntries(indexes...) }); err != nil || len(list) == 0 {
		return fmt.Sprintf("no server has a whole copy of entry %d", indexes[0])
	}
	text := fault.LostText(list)
	m.lost.Store(h.Copy, lostText{indexes, text, time.Now()})
	return text
}

func entries(n uint64) string {
	if n == 1 {
		return "1 damaged entry"
	}
	return fmt.Sprintf("%d damaged entries", n)
}
