package link

import (
	"context"
	"sync"
	"time"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/rpc/relay"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
)

// Options are what Links need.
type Options struct {
	Process  *process.Process
	Streams  *streaming.Streams
	Peers    *peers.Peers
	Guard    *guard.Guard
	Realm    *realmnode.Node
	Services *hosted.Table
	Finder   *route.Finder
	Relay    *relay.Relay
	Wake     process.Signal // this server may lead other clusters now
}

// Links sends the messages of the stores that this server leads, and stores those that other servers
// send. Its methods may be called concurrently.
type Links struct {
	Options
	ways  ways
	holds holds

	mu struct {
		sync.Mutex
		sources map[*hosted.Member]*source // only Run changes the map; it never changes a source
	}
}

// source has the pairs of a cluster that this server leads.
type source struct {
	view  *catalog.View // that lists them
	pairs []*pair
}

// New returns Links, and offers their stream to other servers. Call it before the relay serves.
func New(o Options) *Links {
	l := &Links{Options: o, ways: ways{to: map[uint64]*way{}, leaders: map[uint64]uint64{}}}
	l.mu.sources, l.holds.byHolder = map[*hosted.Member]*source{}, map[uint64]*hold{}
	o.Relay.OfferToServers(serviceName, methodName, l.serve)
	return l
}

// lookEvery is how often a server with pairs looks for servers that it has lost.
const lookEvery = 500 * time.Millisecond

// Run runs the pairs whose source this server leads, until ctx ends.
func (l *Links) Run(ctx context.Context) {
	defer l.dropHolds()
	for {
		v, changed := l.Realm.Watch()
		var again <-chan time.Time
		if v != nil && l.follow(ctx, v) {
			l.ways.abandon(l.Peers.Down())
			again = time.After(lookEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-l.Wake:
		case <-again:
		}
	}
}

// follow starts and stops pairs as a view says, and reports whether any run.
func (l *Links) follow(ctx context.Context, v *catalog.View) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for h, s := range l.mu.sources {
		if !l.leads(h) || v.ClusterByID(h.Cluster) == nil || len(v.Links) == 0 {
			for _, p := range s.pairs {
				p.stop()
			}
			delete(l.mu.sources, h)
		}
	}
	if len(v.Links) == 0 {
		return false
	}
	running := false
	for _, h := range l.Services.All() {
		c := v.ClusterByID(h.Cluster)
		if c == nil || !l.leads(h) {
			continue
		}
		s := l.mu.sources[h]
		if s == nil || s.view != v {
			s = l.revise(ctx, h, s, v, c)
			l.mu.sources[h] = s
		}
		running = running || len(s.pairs) > 0
	}
	return running
}

// leads reports whether a service leads. One whose disk hangs may not have heard of its successor.
func (l *Links) leads(h *hosted.Member) bool {
	return h.Leads() && !l.Process.Fitness.Hangs(h.Cluster)
}

// revise returns the pairs of a cluster in a view. Those of old continue if the view still has them. old may be nil.
func (l *Links) revise(ctx context.Context, h *hosted.Member, old *source, v *catalog.View, c *catalog.ClusterView) *source {
	left := map[ends]*pair{}
	if old != nil {
		for _, p := range old.pairs {
			left[p.ends] = p
		}
	}
	s := &source{view: v}
	for i := range c.Stores {
		for _, defined := range c.Stores[i].Outgoing {
			e := endsOf(defined)
			p := left[e]
			if p == nil {
				p = l.start(ctx, h, e)
			}
			delete(left, e)
			p.wake.Send() // it may be paused now, or resumed
			s.pairs = append(s.pairs, p)
		}
	}
	for _, p := range left {
		p.stop()
	}
	return s
}
