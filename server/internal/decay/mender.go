package decay

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/datadir"
	"github.com/perdure/perdure/server/hosted"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/process"
	"github.com/perdure/perdure/server/realmnode"
	"github.com/perdure/perdure/server/streaming"
)

const (
	// retryEvery is how often a server asks again for an entry that it could not repair. At first it asks sooner.
	retryEvery = 5 * time.Second
	// tellAfter is how long a repair may wait without an event. The other servers may be starting too.
	tellAfter = 10 * time.Second
	// failuresAtOnce bounds the failed repairs of one replica in one round. The others wait for the next round.
	failuresAtOnce = 16
	// problemsShown bounds the entries of one replica that a status names.
	problemsShown = 8
	// warnFor is how long the status mentions a repair.
	warnFor = verifyEvery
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

	mu struct {
		sync.Mutex
		told map[*raftlog.Log]told // only Run changes it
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
func (m *Mender) attend(ctx context.Context, h *hosted.Service) told {
	t, known := m.toldOf(h.Log)
	if !known {
		h.Log.Suspect(m.notes.get(h.Copy).Damaged)
	}
	m.retry(ctx, h)
	if n := h.Log.Repaired(); n > t.repaired {
		m.Process.Logger.Warn("damaged entries are repaired", "cluster", h.Known.Name, "service", h.Name, "entries", n-t.repaired)
		m.Process.Events.Add(eventlog.Repaired, h.Known.Name, "service %s of cluster %s has repaired %s from other servers", h.Name, h.Known.Name, entries(n-t.repaired))
		t.repaired, t.at = n, time.Now()
	}
	list, err := harms(ctx, h, h.Log.Damaged())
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
			m.Process.Logger.Log(ctx, level, "a damaged entry is not repaired", "cluster", h.Known.Name, "service", h.Name, "err", d.text)
			m.Process.Events.Add(eventlog.Damaged, h.Known.Name, "service %s of cluster %s: %s", h.Name, h.Known.Name, d.text)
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
func (m *Mender) retry(ctx context.Context, h *hosted.Service) {
	all := h.Log.Damaged()
	needed, err := harms(ctx, h, all)
	if err != nil || len(all) == 0 {
		return
	}
	first, _ := h.Log.FirstIndex() // it never fails
	all = slices.DeleteFunc(all, func(d raftlog.Damage) bool {
		_, harmful := slices.BinarySearchFunc(needed, d.Index, func(n harm, index uint64) int { return cmp.Compare(n.Index, index) })
		return time.Since(d.Tried) < min(retryEvery, d.Tried.Sub(d.Since)) || !harmful && !d.Tried.IsZero() && d.Index >= first
	})
	slices.SortStableFunc(all, func(a, b raftlog.Damage) int { return a.Tried.Compare(b.Tried) })
	for failures := 0; len(all) > 0 && failures < failuresAtOnce && ctx.Err() == nil; all = all[1:] {
		if h.Log.Repair(all[0].Index) != nil {
			failures++
		}
	}
}

// harm is a damaged entry that the service needs.
type harm struct {
	raftlog.Damage
	text string // for the operator
}

// harms returns those of the damaged entries that hold a needed message, or are not applied yet.
func harms(ctx context.Context, h *hosted.Service, all []raftlog.Damage) (list []harm, err error) {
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
			h.Machine.Live(cluster.Range{Lo: d.Index, Hi: d.Index + 1}, func(uint64) { needed = true })
			if needed {
				list = append(list, harm{d, d.Error()})
			}
		}
	})
	return list, err
}

// Condition is what a server knows about the data of one of its services.
type Condition struct {
	Damaged            uint64 // needed entries whose repair has failed; a damaged state counts as one
	Problems, Warnings []string
}

// Condition describes a service that runs.
func (m *Mender) Condition(ctx context.Context, h *hosted.Service) (c Condition) {
	where := fmt.Sprintf("service %s on server %s", h.Name, m.Process.Name)
	failed := slices.DeleteFunc(h.Log.Damaged(), func(d raftlog.Damage) bool { return d.Tried.IsZero() })
	list, err := harms(ctx, h, failed)
	if err != nil { // so nothing says that the messages are gone
		for _, d := range failed {
			list = append(list, harm{d, d.Error()})
		}
	}
	c.Damaged = uint64(len(list))
	for _, d := range list[:min(len(list), problemsShown)] {
		c.Problems = append(c.Problems, where+": "+d.text)
	}
	if len(list) > problemsShown {
		c.Problems = append(c.Problems, fmt.Sprintf("%s has %s in all", where, entries(c.Damaged)))
	}
	if m.notes.get(h.Copy).Broken {
		c.Damaged, c.Problems = c.Damaged+1, append(c.Problems, where+" "+brokenText)
	}
	if t, _ := m.toldOf(h.Log); t.repaired > 0 && time.Since(t.at) < warnFor {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s has repaired %s; check its disk", where, entries(t.repaired)))
	}
	return c
}

// brokenText follows the name of a service whose pages or positions are damaged.
const brokenText = "has a damaged state on its disk, which no repair covers; stop the server, and start it with an empty data directory"

func entries(n uint64) string {
	if n == 1 {
		return "1 damaged entry"
	}
	return fmt.Sprintf("%d damaged entries", n)
}
