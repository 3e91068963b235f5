package devcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/fleet"
)

const (
	// successionTimeout limits how long a command waits for the next leader of a cluster.
	successionTimeout = 5 * time.Second
	// leadPoll is the interval at which servers are asked for leaders.
	leadPoll = 20 * time.Millisecond
	// askTimeout limits one round of questions, because a paused server does not answer.
	askTimeout = 500 * time.Millisecond
)

// leadership is the leader of a cluster, and its term.
type leadership struct {
	server string
	term   uint64
}

// Succession is the next leader of a cluster after its leader was killed or restarted.
type Succession struct {
	Cluster string `json:"cluster"`
	Server  string `json:"server"`   // "" if none was found in time
	After   int64  `json:"after_ms"` // since the request to kill or restart the leader
}

func (s Succession) String() string {
	if s.Server == "" {
		return fmt.Sprintf("%s has no leader yet, after %d ms", cli.Cell(s.Cluster), s.After)
	}
	return fmt.Sprintf("%s leads %s now, after %d ms", s.Server, cli.Cell(s.Cluster), s.After)
}

// majorityDown returns the servers that do not run, if the others are no majority. With sites, it
// returns those of the first site that has no majority.
func majorityDown(state cli.DevState) []string {
	for _, site := range []string{"", "east", "west"} {
		all := slices.DeleteFunc(slices.Clone(state.Servers), func(s cli.DevServer) bool { return s.Site != site })
		var down []string
		for _, s := range all {
			if s.State != fleet.Running {
				down = append(down, s.Name)
			}
		}
		if len(down) > 0 && 2*len(down) >= len(all) {
			return down
		}
	}
	return nil
}

// whyNoLeader says what to do about a cluster without a leader.
func whyNoLeader(state cli.DevState) string {
	down := majorityDown(state)
	if len(down) == 0 {
		return "perdure status shows when it has one"
	}
	if state.Servers[0].Site != "" {
		return "a site has no majority: perdure site ls says what to do, and perdure dev restart " + down[0] + " starts a server"
	}
	return fmt.Sprintf("%d of %d servers do not run, and a leader needs a majority: perdure dev restart %s", len(down), len(state.Servers), down[0])
}

// reported has the answers of some servers.
type reported struct {
	leaders   map[string]leadership // by cluster
	processes map[string]uint64     // incarnation, by server that answered
}

// leaders asks the servers at some addresses for the leaders of all clusters. It asks them
// concurrently.
func leaders(ctx context.Context, c *client.Client, addresses []string) reported {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := make([]*client.Status, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			if s, err := c.Admin().StatusAt(ctx, address); err == nil {
				answers[i] = s // ignore servers that do not answer
			}
		})
	}
	asking.Wait()
	all := reported{map[string]leadership{}, map[string]uint64{}}
	for _, s := range answers {
		if s == nil {
			continue
		}
		if s.Process != nil {
			all.processes[s.Server] = s.Process.Incarnation
		}
		for _, v := range s.Clusters {
			if now, known := all.leaders[v.Name]; !known || v.Term > now.term || v.Term == now.term && now.server == "" {
				all.leaders[v.Name] = leadership{v.Leader, v.Term}
			}
		}
	}
	return all
}

// leaderWatch watches the clusters that a server leads.
type leaderWatch struct {
	c         *client.Client
	server    string
	process   uint64 // the server's incarnation when the watch began
	addresses []string
	began     time.Time

	mu       sync.Mutex            // guards the rest while watch runs
	clusters map[string]leadership // the clusters that the server led, with the last known term
	ended    bool                  // the process that led in these terms has ended
	found    map[string]Succession
}

// watchLeadership records which clusters server leads now. It returns nil if there are none, or if
// the servers do not answer.
func watchLeadership(cmd *cobra.Command, dir string, state cli.DevState, server string) *leaderWatch {
	c, err := connect(cmd.Context(), dir, state.Connect, client.WithConnectTimeout(askTimeout))
	if err != nil {
		return nil
	}
	h := &leaderWatch{c: c, server: server, clusters: map[string]leadership{}, found: map[string]Succession{}}
	for _, s := range state.Servers {
		h.addresses = append(h.addresses, s.Client)
	}
	now := leaders(cmd.Context(), c, h.addresses)
	h.process = now.processes[server]
	for name, l := range now.leaders {
		if l.server == server {
			h.clusters[name] = l
		}
	}
	if len(h.clusters) == 0 {
		cli.CloseClient(c)
		return nil
	}
	h.began = time.Now()
	return h
}

// watch looks for new leaders until all are found or ctx ends. It asks each server separately, so
// that a dead server does not delay the answers of the others.
func (h *leaderWatch) watch(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asking sync.WaitGroup
	for _, address := range h.addresses {
		asking.Go(func() {
			for ctx.Err() == nil {
				if h.note(leaders(ctx, h.c, []string{address})) {
					cancel()
				}
				cli.Sleep(ctx, leadPoll)
			}
		})
	}
	asking.Wait()
}

// note records an answer, and reports whether every cluster has a new leader.
func (h *leaderWatch) note(s reported) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	process, answered := s.processes[h.server]
	if answered && process != h.process {
		h.ended = true // the server has restarted, and may lead again
	}
	for name, now := range s.leaders {
		before, watched := h.clusters[name]
		_, done := h.found[name]
		if watched && !h.ended && now.server == h.server {
			// A later term counts only if the server itself reports it. Other servers may
			// already mean the restarted process.
			if answered {
				h.clusters[name] = leadership{now.server, max(now.term, before.term)}
			}
			continue
		}
		if watched && !done && now.server != "" && now.term > before.term {
			h.found[name] = Succession{name, now.server, time.Since(h.began).Milliseconds()}
		}
	}
	return len(h.found) == len(h.clusters)
}

// result returns the new leaders, sorted by cluster.
func (h *leaderWatch) result() []Succession {
	var list []Succession
	for _, name := range slices.Sorted(maps.Keys(h.clusters)) {
		s, ok := h.found[name]
		if !ok {
			s = Succession{Cluster: name, After: time.Since(h.began).Milliseconds()}
		}
		list = append(list, s)
	}
	return list
}

// askAndWatch sends a request for a server, and finds the new leaders of the clusters that the
// server led.
func askAndWatch(cmd *cobra.Command, dir string, v devVerb, server string) (devResponse, []Succession, error) {
	request := devRequest{Verb: v.name, Server: server}
	var h *leaderWatch
	if v.succeeds {
		before, err := askControl(cmd.Context(), dir, devRequest{Verb: "ls"})
		if err != nil {
			return devResponse{}, nil, err
		}
		h = watchLeadership(cmd, dir, before.State, server)
	}
	if h == nil {
		r, err := askControl(cmd.Context(), dir, request)
		return r, nil, err
	}
	defer cli.CloseClient(h.c)
	watching, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		h.watch(watching)
	}()
	r, err := askControl(cmd.Context(), dir, request)
	h.mu.Lock()
	h.ended = true
	h.mu.Unlock()
	if err == nil && slices.ContainsFunc(r.State.Servers, func(s cli.DevServer) bool { return s.State == fleet.Running }) {
		select {
		case <-watched:
		case <-time.After(successionTimeout):
		}
	}
	cancel()
	<-watched
	return r, h.result(), err
}
