package bench

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// lagPoll is how often servers are asked for their position. Each answer costs them a
// little.
const lagPoll = 20 * time.Millisecond

// replicate publishes as fast as messages are confirmed and observes the followers.
// It measures how many entries and bytes reach a majority, and how far the other
// followers lag behind the leader. Then it pauses a follower, publishes more, and
// measures how fast the follower catches up.
func replicate(r *run) (*Figures, error) {
	if err := r.feedAll(); err != nil {
		return nil, err
	}
	admin, err := r.admin()
	if err != nil {
		return nil, err
	}
	r.publishUntilOver()
	w := &lagWatch{r: r, admin: admin}
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	var watching sync.WaitGroup
	watching.Go(func() { w.watch(ctx) })
	f, err := r.window(r.confirmed)
	cancel()
	watching.Wait()
	if err != nil {
		return nil, err
	}
	if w.voters == 0 { // no answer came within a short run
		w.look(r.ctx, func() bool { return true })
	}
	f, err = r.finish(f)
	if err != nil {
		return nil, err
	}
	f.More = w.more()
	if r.load.Servers != nil && len(r.load.Servers.Names()) > 1 {
		r.over.Store(false) // the same publishers continue
		err = r.catchUp(int(f.MsgsPerSec*r.load.Duration.Seconds()), f.More)
	}
	return f, err
}

// catchUp pauses a follower and publishes count messages, or the default backlog if
// that is less. Then it measures how fast the follower gets them.
func (r *run) catchUp(count int, more map[string]float64) error {
	follower, err := r.follower()
	if err != nil {
		return err
	}
	count = max(1, min(count, r.load.backlog()))
	if err := r.load.Servers.Pause(follower); err != nil {
		return err
	}
	if err := r.publishMore("publish", count); err != nil {
		return err
	}
	if err := r.load.Servers.Resume(follower); err != nil {
		return err
	}
	began := time.Now()
	r.enter("catch up", uncounted)
	if err := r.caughtUp(follower); err != nil {
		return err
	}
	took := time.Since(began)
	more["catchup_messages"], more["catchup_s"] = float64(count), rounded(took.Seconds())
	r.rates(more, "catchup", int64(count), took)
	return nil
}

// rates adds the rates of messages and bytes, under keys that begin with name.
func (r *run) rates(more map[string]float64, name string, messages int64, took time.Duration) {
	rate := ratio(float64(messages), took.Seconds())
	more[name+"_msgs_per_s"], more[name+"_mb_per_s"] = math.Round(rate), rounded(rate*float64(r.load.Size)/1e6)
}

// lagWatch records how many entries followers are behind.
type lagWatch struct {
	r           *run
	admin       *admin.Client
	lags        []uint64 // one for each follower in each sample
	first, last uint64   // commit index of the leader
	voters      int
	began, now  time.Time
}

func (w *lagWatch) watch(ctx context.Context) {
	repeat(ctx, lagPoll, func(time.Time) { w.look(ctx, w.r.measuring.Load) })
}

// look takes a sample, if counts reports true once the servers have answered.
func (w *lagWatch) look(ctx context.Context, counts func() bool) {
	s, err := w.admin.Status(ctx)
	if err != nil || !counts() {
		return // the run reports the error
	}
	if c := clusterOf(s, w.r.load.Endpoint); c != nil {
		w.note(c, time.Now())
	}
}

// note takes one sample. The servers are asked one after another, so a follower
// that answers after the leader may be ahead of it; that counts as no lag.
func (w *lagWatch) note(c *client.ClusterStatus, now time.Time) {
	var leader uint64
	for _, s := range c.Services {
		if s.Server == c.Leader {
			leader = s.LastIndex
			if w.first == 0 {
				w.first, w.began = s.Commit, now
			}
			w.last, w.now = s.Commit, now
		}
	}
	w.voters = len(c.Services)
	for _, s := range c.Services {
		if s.Server != c.Leader && s.LastIndex > 0 {
			w.lags = append(w.lags, leader-min(leader, s.LastIndex))
		}
	}
}

// more returns the recorded figures.
func (w *lagWatch) more() map[string]float64 {
	entries := ratio(float64(w.last-w.first), w.now.Sub(w.began).Seconds())
	slices.Sort(w.lags)
	m := map[string]float64{
		"voters": float64(w.voters), "entries_per_s": rounded(entries),
		"lag_p50_entries": float64(quantile(w.lags, 0.50)), "lag_p99_entries": float64(quantile(w.lags, 0.99)),
		"lag_looks": float64(len(w.lags)),
	}
	// The time that the missing entries take at the rate of the run.
	m["lag_p99_ms"] = rounded(1000 * ratio(m["lag_p99_entries"], entries))
	return m
}

// quantile returns the value below which the part q of a sorted list lies, or 0 for an
// empty list.
func quantile(sorted []uint64, q float64) uint64 {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}

// clusterOf finds the cluster with the store of a benchmark's endpoint, which has the
// same name. Otherwise it returns the only cluster with stores.
func clusterOf(s *client.Status, endpoint string) *client.ClusterStatus {
	var only *client.ClusterStatus
	for i := range s.Clusters {
		c := &s.Clusters[i]
		for _, store := range c.Stores {
			if store.Name == endpoint {
				return c
			}
			only = c
		}
	}
	return only
}
