package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// A server whose disk is nearly full tells the others. The leader of a cluster refuses
// new messages, before they enter the log, while fewer than a majority of the services
// are up and have room. Acknowledgements and deletions continue, because they free
// space. They need a majority too. So while one service is down, the others that form
// the majority must not be filled up.
//
// Only the leader's check of new messages uses these reports. A server that reports
// nothing counts as having room. Servers of earlier versions report nothing, and answer
// a report with an error.

const (
	// spaceEvery is how often a server looks at its disks.
	spaceEvery = 100 * time.Millisecond
	// shortageEvery is how often it repeats that it has no room.
	shortageEvery = time.Second

	// leaveEvery spaces the attempts to hand leadership to a service that has room.
	leaveEvery = 5 * time.Second
)

const (
	// shortageTime bounds the call that tells the others.
	shortageTime = time.Second
	// toldFor is how long a report counts.
	toldFor = 5 * time.Second
)

// shortage is a server's report to the others: the durability modes for which its disk
// has no room.
type shortage struct {
	Server uint64             `json:"server"`
	Short  []realm.Durability `json:"short"`
}

// shortages are the reports of the other servers.
type shortages struct {
	any atomic.Bool // there is a report

	mu   sync.Mutex
	told map[uint64]told // by server
}

type told struct {
	short []realm.Durability
	until time.Time
}

// note records a server's report.
func (s *shortages) note(m shortage, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.told == nil {
		s.told = map[uint64]told{}
	}
	if len(m.Short) == 0 {
		delete(s.told, m.Server)
	} else {
		s.told[m.Server] = told{m.Short, now.Add(toldFor)}
	}
	s.any.Store(len(s.told) > 0)
}

// expire removes outdated reports.
func (s *shortages) expire(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.told, func(_ uint64, t told) bool { return now.After(t.until) })
	s.any.Store(len(s.told) > 0)
}

// of reports whether a server has reported that it has no room.
func (s *shortages) of(server uint64, d realm.Durability) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.told[server].short, d)
}

const shortageCall = peerCall[shortage, none](callShortage)

// withoutRoom returns the servers of a cluster whose disks have no room, as far as this
// server knows.
func (s *Server) withoutRoom(c *catalog.ClusterView) (names []string) {
	for _, svc := range c.Services {
		short := false
		for _, on := range c.All() { // while the durability changes, a server has two logs of the cluster
			switch {
			case on.ServerID != svc.ServerID:
			case on.ServerName == s.config.Name:
				short = short || s.engines.space(on.Durability) != cluster.SpaceEnough
			default:
				short = short || s.shortages.of(on.ServerID, on.Durability)
			}
		}
		if short {
			names = append(names, svc.ServerName)
		}
	}
	return names
}

// full describes the disks of a cluster that are nearly full, and reports whether its
// leader refuses new messages for that reason. why is "" if all have room.
func (s *Server) full(c *catalog.ClusterView, leader string) (why string, refuses bool) {
	return judgeRoom(c, leader, s.withoutRoom(c), s.down())
}

// judgeRoom is full, given the servers without room and the servers that are down.
func judgeRoom(c *catalog.ClusterView, leader string, short []string, down map[uint64]bool) (why string, refuses bool) {
	if len(short) == 0 {
		return "", false
	}
	why = "the disk of server " + strings.Join(short, ", ") + " is nearly full"
	var away []string
	for _, svc := range c.Services {
		if down[svc.ServerID] && !slices.Contains(short, svc.ServerName) {
			away = append(away, svc.ServerName)
		}
	}
	advice := "acknowledge messages, or make room"
	switch n := len(c.Services); {
	case slices.Contains(short, leader) || 2*(n-len(short)) <= n:
	case 2*(n-len(short)-len(away)) <= n:
		why += ", and server " + strings.Join(away, ", ") + " is down"
		advice = "acknowledge messages, make room, or start server " + strings.Join(away, ", ")
	default:
		return why + ": make room, or its service of cluster " + c.Name + " falls behind", false
	}
	return "cluster " + c.Name + " takes no messages now: " + why + "; " + advice, true
}

// down returns the servers to which this one has no connection.
func (s *Server) down() map[uint64]bool {
	down := map[uint64]bool{}
	if s.transport != nil {
		for _, p := range s.transport.Peers() {
			down[p.Server] = !p.Up
		}
	}
	return down
}

// full returns the error for a publisher whose messages have no room, or nil if there
// is room.
func (t *target) full() *fault.Fault {
	if t.hosted.log.Space() == cluster.SpaceEnough && !t.server.shortages.any.Load() {
		return nil
	}
	if why, refuses := t.server.full(t.cluster, t.server.config.Name); refuses {
		return fault.Newf(perdurepb.Reason_REASON_STORE_FULL, "%s", why)
	}
	return nil
}

// watchSpace tells the other servers when this one has no room, until ctx ends.
func (s *Server) watchSpace(ctx context.Context) {
	tick := time.NewTicker(spaceEvery)
	defer tick.Stop()
	var said []realm.Durability
	var when, left time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := time.Now()
		s.shortages.expire(now)
		short := s.engines.short()
		s.noteRoom(len(said) > 0, len(short) > 0)
		if !slices.Equal(short, said) || len(short) > 0 && now.Sub(when) >= shortageEvery {
			s.tellShortage(ctx, shortage{s.serverID(), short})
			said, when = short, now
		}
		if len(short) > 0 && now.Sub(left) >= leaveEvery {
			s.leaveLead(ctx)
			left = now
		}
	}
}

// tellShortage tells the servers that are up. A server that misses the report assumes
// that there is room. Then the replicas on this server take no more entries once their
// room is used up.
func (s *Server) tellShortage(ctx context.Context, m shortage) {
	if m.Server == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortageTime)
	defer cancel()
	shortageCall.tell(ctx, s, m)
}

// leaveLead hands the leadership of the realm, and of clusters without room on this
// server, to servers that have room.
func (s *Server) leaveLead(ctx context.Context) {
	v := s.realm.view()
	if v == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	if g, heirs := s.realm.group(), s.heirs(); g != nil && g.Leads() && heirs != nil {
		if err := g.HandOver(ctx, heirs); err != nil {
			s.logger.Warn("leadership not handed over", "group", "realm", "err", err)
		}
	}
	for _, h := range s.all() {
		c := v.ClusterByID(h.cluster)
		if c == nil || !h.leads() || h.log.Space() == cluster.SpaceEnough {
			continue
		}
		names := s.withoutRoom(c)
		if 2*(len(c.Services)-len(names)) <= len(c.Services) {
			continue // too few others have room to be a better choice
		}
		weights := map[uint64]int{}
		for _, svc := range c.Services {
			if !slices.Contains(names, svc.ServerName) {
				weights[svc.ReplicaID] = preference(&svc)
			}
		}
		if err := h.group.HandOver(ctx, weights); err != nil {
			s.logger.Warn("leadership not handed over", "cluster", c.Name, "err", err)
		}
	}
}

// heirs returns the core servers that should lead the realm instead of this one, with
// their weights. It returns nil if there is none.
func (s *Server) heirs() map[uint64]int {
	if s.engines.space(syncEngine) == cluster.SpaceEnough {
		return nil
	}
	return heirsOf(s.realm.core(), func(id uint64) bool { return id == s.serverID() || s.shortages.of(id, syncEngine) })
}

// heirsOf returns the core servers that have room, if they are a majority.
func heirsOf(core []CoreServer, short func(server uint64) bool) map[uint64]int {
	heirs := map[uint64]int{}
	for _, c := range core {
		if !short(c.ID) {
			heirs[c.Seat] = 1
		}
	}
	if 2*len(heirs) <= len(core) {
		return nil
	}
	return heirs
}
