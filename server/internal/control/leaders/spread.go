package leaders

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/control/placement"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// This file moves leadership without being asked. Package placement decides, from what
// the servers report.

const (
	// placeEvery is how often a server looks whether a leadership should move.
	placeEvery = time.Second
	// spreadEvery is how often the leader of the realm looks whether the leaders of the
	// clusters are spread evenly.
	spreadEvery = 5 * time.Second
	// refusedFor is how long a service that could not take over is left out.
	refusedFor = time.Minute
	// moveTime bounds the request to move a leadership.
	moveTime = catchUpTime + handOverTime + time.Second
	// movesAtOnce bounds the leaderships that move at a time.
	movesAtOnce = 8
)

// placeLeaders moves leadership to where it belongs, until ctx ends.
func (mv *Mover) placeLeaders(ctx context.Context) {
	tick := time.NewTicker(placeEvery)
	defer tick.Stop()
	returns := map[*hosted.Member]*placement.Return{}
	unsteady := map[*hosted.Member]time.Time{}
	var spread time.Time
	refused := map[placement.Move]time.Time{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		v := mv.Realm.View()
		if v == nil || mv.Process.Stopping() {
			continue
		}
		unsteady = mv.takePart(unsteady)
		returns = mv.giveBack(ctx, v, returns)
		// One server decides for all, so that no two decisions meet.
		if g := mv.Realm.Group(); g != nil && g.Leads() && time.Since(spread) >= spreadEvery {
			mv.spread(ctx, v, refused)
			spread = time.Now()
		}
	}
}

// giveBack hands the clusters that this server leads to their preferred services, if these
// have been up to date for long enough. returns has what was seen of them before.
func (mv *Mover) giveBack(ctx context.Context, v *catalog.View, returns map[*hosted.Member]*placement.Return) map[*hosted.Member]*placement.Return {
	next := map[*hosted.Member]*placement.Return{}
	var wg sync.WaitGroup
	slots := make(chan struct{}, movesAtOnce)
	for _, h := range mv.Services.All() {
		c := v.ClusterByID(h.Cluster)
		if c == nil || !h.Leads() {
			continue
		}
		to := c.Preferred()
		if to == nil || to.ReplicaID == h.Seat {
			continue
		}
		r := returns[h]
		if r == nil {
			r = &placement.Return{}
		}
		sight, ok := mv.sight(ctx, h, to)
		if !ok {
			continue
		}
		if !r.See(sight, time.Duration(mv.Steady.Load())) {
			next[h] = r
			continue
		}
		// If the service does not take over, it is watched anew before the next attempt.
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := mv.moveLead(ctx, c, h, to); err != nil {
				mv.Process.Logger.Warn("the preferred service does not lead", "cluster", c.Name, "service", to.Name, "err", err)
			}
		})
	}
	wg.Wait()
	return next
}

// sight returns what the leader h knows of another service of its cluster.
func (mv *Mover) sight(ctx context.Context, h *hosted.Member, of *catalog.ServiceView) (placement.Sight, bool) {
	ctx, cancel := context.WithTimeout(ctx, placeEvery)
	defer cancel()
	st, err := h.Group.Status(ctx)
	if err != nil || st.Role != "leader" {
		return placement.Sight{}, false
	}
	sight := placement.Sight{Now: time.Since(mv.Process.Began), Commit: st.Commit, Busy: h.Suspended.Load() || mv.Services.Occupied.Of(h.Cluster) != "" || st.Joint}
	if i := slices.IndexFunc(st.Seats, func(seat cluster.Seat) bool { return seat.ID == of.ReplicaID }); i >= 0 {
		replica := st.Seats[i].Replica
		sight.Heard, sight.Match = st.Heard[replica], st.Match[replica]
	}
	return sight, true
}

// chosen are the leaderships that operators chose: the term of each, by cluster. They are
// left where they are. They are forgotten when the server restarts.
type chosen struct {
	mu    sync.Mutex
	terms map[uint64]uint64
}

// note records that an operator chose the leader of a cluster in a term.
func (c *chosen) note(cluster, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.terms == nil {
		c.terms = map[uint64]uint64{}
	}
	c.terms[cluster] = term
}

// of returns the recorded term of a cluster. It forgets terms that are over.
func (c *chosen) of(cluster, now uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.terms[cluster] < now {
		delete(c.terms, cluster)
	}
	return c.terms[cluster]
}

// takePart records which part each service of this server plays, for the server that
// spreads the leaders. unsteady says when each was last seen without a leader or a vote.
func (mv *Mover) takePart(unsteady map[*hosted.Member]time.Time) map[*hosted.Member]time.Time {
	next := map[*hosted.Member]time.Time{}
	parts := make([]placement.Part, 0, len(unsteady))
	for _, h := range mv.Services.All() {
		if !h.Running() {
			continue
		}
		leader, term := h.Group.Leader()
		since, known := unsteady[h]
		if !known || leader == 0 || !slices.Contains(h.Group.Voters(), h.Replica) {
			since = time.Now()
		}
		next[h] = since
		parts = append(parts, placement.Part{
			Cluster: h.Cluster, Seat: h.Seat, Term: term, Leads: h.Group.Leads(), Chosen: mv.chosen.of(h.Cluster, term),
			Steady: time.Since(since) >= time.Duration(mv.Steady.Load()),
			Busy:   h.Suspended.Load() || mv.Services.Occupied.Of(h.Cluster) != "",
		})
	}
	mv.parts.Store(&parts)
	return next
}

// The calls of the server that spreads the leaders.
const (
	partsCall = peers.Call[peers.None, []placement.Part](peers.CallParts)
	moveCall  = peers.Call[placement.Move, peers.None](peers.CallMove)
)

// onParts reports which part each service of this server plays.
func (mv *Mover) onParts(context.Context, peers.None) ([]placement.Part, error) {
	parts := mv.parts.Load()
	if parts == nil || mv.Process.Stopping() {
		return nil, errors.New("this server is starting or stopping")
	}
	return *parts, nil
}

// spread asks all servers what they lead, and spreads the leaders over them. refused has
// the moves that did not succeed lately.
func (mv *Mover) spread(ctx context.Context, v *catalog.View, refused map[placement.Move]time.Time) {
	ctx, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	maps.DeleteFunc(refused, func(_ placement.Move, when time.Time) bool { return time.Since(when) > refusedFor })
	moves := placement.Spread(placed(v), mv.reports(ctx, v, refused))
	var mu sync.Mutex
	var wg sync.WaitGroup
	slots := make(chan struct{}, movesAtOnce)
	for _, m := range moves {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if _, err := moveCall.Ask(ctx, mv.Peers, m.From, m); err != nil {
				mv.Process.Logger.Info("a leadership did not move", "cluster", m.Cluster, "from", m.From, "err", err)
				mu.Lock()
				defer mu.Unlock()
				refused[placement.Move{Cluster: m.Cluster, To: m.To}] = time.Now()
			}
		})
	}
	wg.Wait()
}

// placed returns the clusters of the realm as package placement needs them.
func placed(v *catalog.View) []placement.Cluster {
	clusters := make([]placement.Cluster, len(v.Clusters))
	for i, c := range v.Clusters {
		clusters[i].ID = c.ID
		for _, svc := range c.Services {
			clusters[i].Services = append(clusters[i].Services, placement.Candidate{Seat: svc.ReplicaID, Server: svc.ServerID, Weight: svc.Weight, Prefer: svc.Prefer})
		}
	}
	return clusters
}

// reports returns what the servers that answer say about their parts. A service that
// lately could not take over does not count as steady.
func (mv *Mover) reports(ctx context.Context, v *catalog.View, refused map[placement.Move]time.Time) []placement.Report {
	ctx, cancel := context.WithTimeout(ctx, placeEvery)
	defer cancel()
	var reports []placement.Report
	for srv, parts := range peers.Gather(slices.Values(v.Servers), func(srv catalog.Server) ([]placement.Part, error) {
		return partsCall.Ask(ctx, mv.Peers, srv.ID, peers.None{})
	}) {
		for i, p := range parts {
			if _, failed := refused[placement.Move{Cluster: p.Cluster, To: p.Seat}]; failed {
				parts[i].Steady = false
			}
		}
		reports = append(reports, placement.Report{Server: srv.ID, Parts: parts})
	}
	return reports
}

// onMove hands a leadership over, if it is still the one that was decided about.
func (mv *Mover) onMove(ctx context.Context, m placement.Move) error {
	v := mv.Realm.View()
	if v == nil || v.ClusterByID(m.Cluster) == nil {
		return fmt.Errorf("server %s does not know cluster %d", mv.Process.Name, m.Cluster)
	}
	c := v.ClusterByID(m.Cluster)
	i := slices.IndexFunc(c.Services, func(svc catalog.ServiceView) bool { return svc.ReplicaID == m.To })
	for _, h := range mv.Services.Of(m.Cluster) {
		if !h.Leads() || i < 0 {
			continue
		}
		if _, term := h.Group.Leader(); term == m.Term && !h.Suspended.Load() && mv.chosen.of(m.Cluster, term) != term {
			return mv.moveLead(ctx, c, h, &c.Services[i])
		}
	}
	return fmt.Errorf("the leadership of cluster %s has changed meanwhile", c.Name)
}
