package history

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

const (
	// measureTime is how long a report waits for groups, and askTime how long a server waits for another one.
	measureTime = time.Second
	askTime     = 3 * time.Second
	// copiedAtOnce bounds the samples in one answer to a server that has started.
	copiedAtOnce = 60
)

const (
	reportCall = peers.Call[peers.None, *report](peers.CallReport)
	// samplesCall returns the last samples before a time.
	samplesCall = peers.Call[time.Time, []*sample](peers.CallSamples)
)

// Options are what a History needs.
type Options struct {
	Peers    *peers.Peers
	Realm    *realmnode.Node
	Services *hosted.Table
	Step     time.Duration // only tests use another one than the constant
}

// History has the samples of one server. Its methods may be called concurrently.
type History struct {
	Options
	meter meter

	mu struct {
		sync.Mutex
		samples []*sample // ascending by time; only Run sets it, and never changes its elements
	}
}

// New returns a History. It answers other servers, also if the caller never calls Run.
func New(o Options) *History {
	h := &History{Options: o, meter: meter{turn: make(chan struct{}, 1), at: time.Now()}}
	reportCall.Serve(o.Peers, func(ctx context.Context, _ peers.None) (*report, error) { return h.report(ctx) })
	samplesCall.Serve(o.Peers, func(_ context.Context, before time.Time) ([]*sample, error) {
		all := h.samples()
		end := search(all, before)
		return all[max(end-copiedAtOnce, 0):end], nil
	})
	return h
}

func (h *History) samples() []*sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.samples
}

// set replaces the samples by the newest ones of some lists.
func (h *History) set(lists ...[]*sample) {
	all := slices.Concat(lists...)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.samples = all[max(len(all)-int(kept/Step), 0):]
}

// search returns the position of the first sample that is not before a time.
func search(all []*sample, t time.Time) int {
	at, _ := slices.BinarySearchFunc(all, t, func(s *sample, t time.Time) int { return s.Time.Compare(t) })
	return at
}

// Points returns the history of a subject from a time on, the oldest point first. The caller must not change it.
func (h *History) Points(of Subject, since time.Time) []Point {
	all, points := h.samples(), []Point{}
	for _, s := range all[search(all, since):] {
		points = append(points, s.point(of))
	}
	return points
}

// Run takes samples until ctx ends.
func (h *History) Run(ctx context.Context) {
	leaders, copied := map[uint64]string{}, map[uint64]bool{}
	for range 20 { // the connections to the other servers take a moment
		if h.copyEarlier(ctx, copied); len(copied) > 0 || !process.Pause(ctx, h.Step/40) {
			break
		}
	}
	for {
		h.copyEarlier(ctx, copied)
		// All servers ask at the same multiples of the step.
		at := time.Now().Truncate(h.Step).Add(h.Step)
		if !process.Pause(ctx, time.Until(at)) {
			return
		}
		v := h.Realm.View()
		if v == nil || len(v.Clusters) == 0 {
			continue
		}
		maps.DeleteFunc(leaders, func(id uint64, _ string) bool { return v.ClusterByID(id) == nil })
		s, all := newSample(at.UTC(), v.Clusters, h.gather(ctx, v), leaders), h.samples()
		h.set(all[:search(all, at)], []*sample{s}) // the clock may have been set back
	}
}

// gather returns the reports of the servers with services, by name.
func (h *History) gather(ctx context.Context, v *catalog.View) map[string]*report {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	servers := map[string]uint64{}
	for i := range v.Clusters {
		for _, svc := range v.Clusters[i].All() {
			if svc.ServerID != 0 {
				servers[svc.ServerName] = svc.ServerID
			}
		}
	}
	reports := peers.Gather(maps.Keys(servers), func(name string) (*report, error) {
		return reportCall.Ask(ctx, h.Peers, servers[name], peers.None{})
	})
	maps.DeleteFunc(reports, func(_ string, r *report) bool { return r == nil })
	return reports
}

// copyEarlier asks the servers that are up for samples from before the first one here. copied has the servers that
// have answered.
func (h *History) copyEarlier(ctx context.Context, copied map[uint64]bool) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	for _, p := range h.Peers.Transport.Peers() {
		for p.Up && !copied[p.Server] && len(h.samples()) < int(kept/Step) {
			all, before := h.samples(), time.Now()
			if len(all) > 0 {
				before = all[0].Time
			}
			earlier, err := samplesCall.Ask(ctx, h.Peers, p.Server, before)
			if err != nil {
				break
			}
			h.set(earlier, all)
			copied[p.Server] = len(earlier) < copiedAtOnce
		}
	}
}
