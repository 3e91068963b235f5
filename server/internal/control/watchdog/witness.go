package watchdog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/server/internal/base/fitness"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/watchdog/judge"
)

// A server that hears no leader cannot tell an election from a broken way to the leader. So it asks the voters that
// it reaches. It asks only while it lacks the connection to a voter.

const (
	// callTime bounds the calls to other servers, and askPause follows each round of them.
	// Together they are well below judge.NetworkPatience, so one outdated answer makes no server unfit.
	callTime = 2 * time.Second
	askPause = 750 * time.Millisecond
)

// leadership says which server leads a cluster. The zero value names none.
type leadership struct {
	Server uint64 `json:"server"`
	Term   uint64 `json:"term"`
}

// leadersCall asks a server who leads some clusters, by their ids.
const leadersCall = peers.Call[[]uint64, map[uint64]leadership](peers.CallLeaders)

// leadershipOf returns the leader that a replica on this server knows, if the server reaches it.
func (w *Watchdog) leadershipOf(cluster uint64, up judge.Reached) leadership {
	for _, h := range w.Services.Of(cluster) {
		if !h.Running() {
			continue
		}
		if server, term := h.Group.Leader(); up[server] {
			return leadership{server, term}
		}
	}
	return leadership{}
}

func (w *Watchdog) onLeaders(_ context.Context, clusters []uint64) (map[uint64]leadership, error) {
	up, known := w.reached(), map[uint64]leadership{}
	for _, id := range clusters {
		if l := w.leadershipOf(id, up); l.Server != 0 && !w.Process.Fitness.Hangs(id) {
			known[id] = l
		}
	}
	return known, nil
}

// hearWitnesses begins a round of questions, if a sight needs it. A later look uses the answers.
func (w *Watchdog) hearWitnesses(ctx context.Context, sights []judge.Sight, up judge.Reached) {
	questions := map[uint64][]uint64{} // by server
	for _, s := range sights {
		for _, server := range s.Witnesses(up) {
			if server != w.Process.ServerID() && s.Cluster != fitness.AnyCluster {
				questions[server] = append(questions[server], s.Cluster)
			}
		}
	}
	if len(questions) == 0 {
		w.reported.Store(nil)
		return
	}
	w.errand("ask", func() {
		w.reported.Store(new(w.ask(ctx, questions)))
		w.Wake.Send()
		process.Pause(ctx, askPause)
	})
}

// ask returns the newest leadership of each cluster that a witness knows.
func (w *Watchdog) ask(ctx context.Context, questions map[uint64][]uint64) map[uint64]leadership {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	answers := peers.Gather(maps.Keys(questions), func(server uint64) (map[uint64]leadership, error) {
		return leadersCall.Ask(ctx, w.Peers, server, slices.Compact(questions[server]))
	})
	newest := map[uint64]leadership{}
	for _, known := range answers {
		for id, l := range known {
			if l.Term > newest[id].Term {
				newest[id] = l
			}
		}
	}
	return newest
}
