package scrub

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

const (
	// retryEvery is how often a server asks again for an entry that it could not repair. At first it asks sooner.
	retryEvery = 5 * time.Second
	// tellAfter is how long a repair may wait without an event. The other servers may be starting too.
	tellAfter = 10 * time.Second
	// failuresAtOnce bounds the failed repairs of one replica in one round. The others wait for the next round.
	failuresAtOnce = 16
)

// Options are what a Mender needs.
type Options struct {
	Process  *process.Process
	Engines  *datadir.Engines
	Streams  *streaming.Streams
	Peers    *peers.Peers
	Realm    *realmnode.Node
	Services *hosted.Table
	Data     string // the data directory
}

// Mender looks after the entries of this server. Its methods may be called concurrently.
type Mender struct {
	Options
	wake  process.Signal
	notes *notes
	lost  sync.Map // by copy: the last lostText

	mu struct {
		sync.Mutex
		told  map[*raftlog.Log]told // only Run changes it
		files fileState
	}
}

// told is what events have said about a log.
type told struct {
	repaired uint64
	at       time.Time       // of the last repair
	damaged  map[uint64]bool // by index: whether the repair waits
}

// New returns a mender, and makes it the source of the engines' repairs.
func New(o Options) *Mender {
	m := &Mender{Options: o, wake: process.NewSignal(), notes: readNotes(o.Data, o.Process.Logger)}
	m.mu.files.reports = map[realm.Durability]raftlog.FileReport{}
	lendCall.Serve(o.Peers, m.lend)
	verifyCall.Serve(o.Peers, m.verifySome)
	o.Engines.RepairFrom(m)
	return m
}

// Noticed implements raftlog.Members. The reconciler also calls it after each pass.
func (m *Mender) Noticed() { m.wake.Send() }

// Run repairs the damaged entries for which no reader waits, and reports events, until ctx ends.
func (m *Mender) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		}
		now := map[*raftlog.Log]told{}
		for _, h := range m.Services.All() {
			if h.Running() {
				now[h.Log] = m.attend(ctx, h)
			}
		}
		m.mu.Lock()
		m.mu.told = now
		m.mu.Unlock()
	}
}

func (m *Mender) toldOf(log *raftlog.Log) (t told, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, known = m.mu.told[log]
	return t, known
}

// attend is one round of Run for a service.
func (m *Mender) attend(ctx context.Context, h *hosted.Member) told {
	t, known := m.toldOf(h.Log)
	if !known {
		h.Log.Suspect(m.notes.get(h.Copy).Damaged)
	}
	m.retry(ctx, h)
	h.Log.Cover()
	if n := h.Log.Repaired(); n > t.repaired {
		m.Process.Logger.Warn("damaged entries are repaired", "cluster", h.Known.Name, "service", h.Name, "entries", n-t.repaired)
		m.Process.Events.Add(eventlog.Repaired, h.Known.Name, "service %s of cluster %s has repaired %s from other servers",
			h.Name, h.Known.Name, entries(n-t.repaired))
		t.repaired, t.at = n, time.Now()
	}
	list, err := neededOf(ctx, h, h.Log.Damaged())
	if err != nil {
		return t
	}
	was := t.damaged
	t.damaged = make(map[uint64]bool, len(list))
	var indexes []uint64
	for _, d := range list {
		if indexes = append(indexes, d.Index); d.Tried.IsZero() || d.Waits != "" && time.Since(d.Since) < tellAfter {
			continue
		}
		t.damaged[d.Index] = d.Waits != ""
		if waited, said := was[d.Index]; !said || waited && d.Waits == "" {
			level := slog.LevelError
			if d.Waits != "" {
				level = slog.LevelWarn
			}
			m.Process.Logger.Log(ctx, level, "a damaged entry is not repaired", "cluster", h.Known.Name, "service", h.Name, "err", d.Error())
			m.Process.Events.Add(eventlog.Damaged, h.Known.Name, "service %s of cluster %s: %s", h.Name, h.Known.Name, d.Error())
		}
	}
	if !slices.Equal(indexes, m.notes.get(h.Copy).Damaged) {
		m.notes.change(h.Copy, func(n *note) { n.Damaged = indexes })
		m.notes.save()
	}
	return t
}

// retry repairs the entries that are due, those first that have waited longest. An entry that no message needs gets one
// attempt, because a follower may want it.
func (m *Mender) retry(ctx context.Context, h *hosted.Member) {
	all := h.Log.Damaged()
	needed, err := neededOf(ctx, h, all)
	if err != nil || len(all) == 0 {
		return
	}
	first, _ := h.Log.FirstIndex() // it never fails
	all = slices.DeleteFunc(all, func(d raftlog.Damage) bool {
		_, isNeeded := slices.BinarySearchFunc(needed, d.Index, func(n raftlog.Damage, index uint64) int { return cmp.Compare(n.Index, index) })
		return time.Since(d.Tried) < min(retryEvery, d.Tried.Sub(d.Since)) || !isNeeded && !d.Tried.IsZero() && d.Index >= first
	})
	slices.SortStableFunc(all, func(a, b raftlog.Damage) int { return a.Tried.Compare(b.Tried) })
	for failures := 0; len(all) > 0 && failures < failuresAtOnce && ctx.Err() == nil; all = all[1:] {
		if h.Log.Repair(all[0].Index) != nil {
			failures++
		}
	}
}
