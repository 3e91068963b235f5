package fitness

import (
	"sync"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/server/fault"
)

// AnyCluster stands for a cluster that the caller does not know. It has a verdict while the server can serve none.
const AnyCluster = 0

// Verdict says why a server cannot serve a cluster.
type Verdict struct {
	Server, Cluster string
	Disk            bool   // the cause is the disk, and not the network
	Why             string // such as "its disk hangs"
}

// Text names the server, the cluster and the cause.
func (v *Verdict) Text() string {
	if v.Cluster == "" {
		return "server " + v.Server + " cannot serve clients, because " + v.Why
	}
	return "server " + v.Server + " cannot serve cluster " + v.Cluster + ", because " + v.Why
}

// Refusal returns the error for a request. Clients of all releases repeat the request at another server.
func (v *Verdict) Refusal() *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s; use another server", v.Text())
}

// Verdicts are the result of one look. Nobody changes them once they are posted.
type Verdicts struct {
	Clusters map[uint64]*Verdict // by id
	Hung     map[uint64]bool     // the clusters whose disk hangs here, with a verdict or without
	Unready  *Verdict            // why a balancer should avoid the server, or nil
	// Disk and Network tell the operator what is wrong and what to do, or are empty.
	Disk, Network findings.Finding
}

// Board has the newest verdicts. The zero value has none. Its methods may be called concurrently.
type Board struct {
	posted atomic.Pointer[Verdicts]
	mu     struct {
		sync.Mutex
		watches map[*Watch]struct{} // one for each request, so the limits of requests bound them
	}
}

// Verdicts returns the newest ones.
func (b *Board) Verdicts() Verdicts {
	if v := b.posted.Load(); v != nil {
		return *v
	}
	return Verdicts{}
}

// Of returns why the server cannot serve a cluster, or nil.
func (b *Board) Of(cluster uint64) *Verdict { return b.Verdicts().Clusters[cluster] }

// Hangs reports whether the disk of the server's replica of a cluster hangs. That replica may get no turn, so its
// opinion of the leader does not count.
func (b *Board) Hangs(cluster uint64) bool { return b.Verdicts().Hung[cluster] }

// Post replaces the verdicts, and ends the watched work that they concern.
func (b *Board) Post(v Verdicts) {
	b.posted.Store(&v)
	if len(v.Clusters) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for w := range b.mu.watches {
		if verdict := v.Clusters[w.cluster]; verdict != nil {
			delete(b.mu.watches, w)
			w.end(verdict.Refusal())
		}
	}
}

// Watch is work that must end if the server cannot serve its cluster.
type Watch struct {
	board   *Board
	cluster uint64
	end     func(error)
}

// Watch calls end at the next Post with a verdict about the cluster. end must not block. The caller stops the watch.
func (b *Board) Watch(cluster uint64, end func(error)) *Watch {
	w := &Watch{b, cluster, end}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.watches == nil {
		b.mu.watches = map[*Watch]struct{}{}
	}
	b.mu.watches[w] = struct{}{}
	return w
}

// Stop ends the watch.
func (w *Watch) Stop() {
	w.board.mu.Lock()
	defer w.board.mu.Unlock()
	delete(w.board.mu.watches, w)
}
