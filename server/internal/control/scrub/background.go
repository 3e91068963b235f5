package scrub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

const (
	// verifyEvery is the time from the beginning of one pass over a copy to that of the next. The first one begins
	// firstAfter after a server has first seen the copy.
	verifyEvery = 7 * 24 * time.Hour
	firstAfter  = time.Hour
	// A server makes one step in stepEvery, for all its copies together. A step reads stepBytes, or stepEntries if these are
	// smaller. So a week suffices for 2.3 TiB or 2.4 billion entries.
	stepEvery   = time.Second
	stepBytes   = 4 << 20
	stepEntries = 4096
	// lookEvery is how often a server looks for a copy that is due, saves its progress, and syncs the checkpoints.
	lookEvery = time.Minute
	// firstLook gives the services of a starting server time to run.
	firstLook = 5 * time.Second
)

// RunVerify verifies the copies and the files of this server, slowly and one at a time, until ctx ends.
func (m *Mender) RunVerify(ctx context.Context) {
	defer m.notes.save()
	var h *hosted.Member
	var looked, filesChecked time.Time
	started := time.Now()
	for pause := firstLook; process.Pause(ctx, pause); {
		if h == nil || !h.Running() {
			h = m.due()
		}
		pause = lookEvery
		if h != nil {
			pause = stepEvery
			if m.step(ctx, h) {
				h = nil
			}
		}
		if time.Since(looked) < lookEvery {
			continue
		}
		looked = time.Now()
		m.restoreSegments()
		m.syncCheckpoints()
		m.notes.keep(m.exists)
		m.notes.save()
		if m.filesDue(started, filesChecked) {
			_, err := m.verifyFiles(ctx, slices.Sorted(maps.Keys(datadir.Modes)), m.slowly(ctx))
			m.Process.Logger.Info("the files that a start needs are verified", "took", time.Since(looked).Round(time.Second), "err", err)
			if err == nil {
				filesChecked = time.Now()
			}
		}
	}
}

// slowly returns a function that holds a reader to stepBytes in stepEvery. It does the urgent work of RunVerify meanwhile.
func (m *Mender) slowly(ctx context.Context) func(bytes int) error {
	unpaced, synced := 0, time.Now()
	return func(bytes int) error {
		unpaced += bytes
		for unpaced >= stepBytes && process.Pause(ctx, stepEvery) {
			unpaced -= stepBytes
		}
		if time.Since(synced) >= lookEvery {
			synced = time.Now()
			m.restoreSegments()
			m.syncCheckpoints()
		}
		return ctx.Err()
	}
}

// syncCheckpoints keeps the entries that a start must apply again young, so they have no time to decay.
func (m *Mender) syncCheckpoints() {
	var logs []*raftlog.Log
	for _, h := range m.Services.All() {
		if h.Running() {
			logs = append(logs, h.Log)
		}
	}
	raftlog.SyncCheckpoints(logs...)
}

// exists reports whether a copy may still be in use.
func (m *Mender) exists(copyID uint64) bool {
	v, id := m.Realm.View(), datadir.ClusterOf(copyID)
	if v == nil {
		return true
	}
	here := m.Services.Of(id)
	return v.ClusterByID(id) != nil && (len(here) == 0 || slices.ContainsFunc(here, func(h *hosted.Member) bool { return h.Copy == copyID }))
}

// due returns the service whose pass has been due for the longest time, or nil.
func (m *Mender) due() (first *hosted.Member) {
	now := time.Now()
	earliest := now
	for _, h := range m.Services.All() {
		if !h.Running() || h.Durability == realm.Memory {
			continue
		}
		due := m.notes.get(h.Copy).Due
		if due.IsZero() || due.After(now.Add(verifyEvery)) { // then the clock was set back
			due = now.Add(firstAfter)
			m.notes.change(h.Copy, func(n *note) { n.Due = due })
		}
		if due.Before(earliest) {
			first, earliest = h, due
		}
	}
	return first
}

// step reads the next piece of a copy, and reports whether its pass has ended.
func (m *Mender) step(ctx context.Context, h *hosted.Member) (ended bool) {
	n := m.notes.get(h.Copy)
	if n.Until == 0 {
		n.Due, n.Next, n.Until = time.Now(), 0, end(h.Log)
	}
	v, err := h.Log.Verify(cluster.Range{Lo: n.Next, Hi: n.Until}, stepEntries, stepBytes)
	if err == nil && v.Next < n.Until {
		m.notes.change(h.Copy, func(to *note) { to.Due, to.Next, to.Until = n.Due, v.Next, n.Until })
		return false
	}
	if err == nil {
		err = h.Log.VerifyPages(m.slowly(ctx))
	}
	if ctx.Err() != nil || errors.Is(err, raftlog.ErrClosed) {
		return true // the pass continues later
	}
	m.judge(h, err)
	m.notes.change(h.Copy, func(to *note) { to.Due, to.Next, to.Until = n.Due.Add(verifyEvery), 0, 0 })
	m.Process.Logger.Info("old data is verified", "cluster", h.Known.Name, "service", h.Name, "took", time.Since(n.Due).Round(time.Second), "err", err)
	return true
}

// end returns the index behind the last entry of a log.
func end(log *raftlog.Log) uint64 {
	last, _ := log.LastIndex() // it never fails
	return last + 1
}

// judge records whether a pass could read the pages of a copy and the positions of its entries. err has ended the pass.
func (m *Mender) judge(h *hosted.Member, err error) {
	broken := errors.Is(err, raftlog.ErrCorrupt)
	if err != nil && !broken || broken == m.notes.get(h.Copy).Broken {
		return
	}
	m.notes.change(h.Copy, func(n *note) { n.Broken = broken })
	m.notes.save()
	if broken {
		m.Process.Logger.Error("the state of a service is damaged", "cluster", h.Known.Name, "service", h.Name, "err", err)
		m.Process.Events.Add(eventlog.Damaged, h.Known.Name, "service %s of cluster %s %s", h.Name, h.Known.Name, brokenText)
	}
}
