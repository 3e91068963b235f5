package link

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/store/forward"
)

// wayBytes bounds the unanswered commands of all pairs to one server. When it is reached, the pairs wait in
// turn. It has room for the full windows of four pairs, so that one slow cluster does not stop the others.
const wayBytes = 4 * forward.Window

// errLost ends the streams to a server whose other connections have ended. TCP would need much longer to notice.
var errLost = errors.New("the connection is lost")

// way is what all streams to one server share.
type way struct {
	ctx context.Context // ends when the server is lost
	end context.CancelCauseFunc

	used  atomic.Int64 // bytes
	turn  chan struct{}
	freed process.Signal
}

func newWay() *way {
	w := &way{turn: make(chan struct{}, 1), freed: process.NewSignal()}
	w.ctx, w.end = context.WithCancelCause(context.Background())
	return w
}

// take waits until the way has room for n bytes. Callers get it in the order of their calls. An empty way has room for any size.
func (w *way) take(ctx context.Context, n int) error {
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for used := w.used.Load(); used > 0 && used+int64(n) > wayBytes; used = w.used.Load() {
		select {
		case <-w.freed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	w.used.Add(int64(n))
	return nil
}

// give returns room. A negative n takes more, without waiting.
func (w *way) give(n int) {
	w.used.Add(-int64(n))
	w.freed.Send()
}

// ways has the ways to other servers, and a guess at each cluster's leader.
type ways struct {
	mu      sync.Mutex
	to      map[uint64]*way   // by server
	leaders map[uint64]uint64 // by cluster: the server to try next
}

// open returns the way to a server.
func (ws *ways) open(server uint64) *way {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.to[server] == nil {
		ws.to[server] = newWay()
	}
	return ws.to[server]
}

// abandon ends the streams to the servers that are down.
func (ws *ways) abandon(down map[uint64]bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for server, w := range ws.to {
		if down[server] {
			w.end(errLost)
			delete(ws.to, server)
		}
	}
}

// guess returns the server that probably leads a cluster, or 0 if all its servers are down. Without a hint,
// the servers take turns in the order of their ids.
func (ws *ways) guess(c *catalog.ClusterView, down map[uint64]bool) uint64 {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(c.ReplicaServers())), func(id uint64) bool { return id == 0 || down[id] })
	if len(ids) == 0 {
		return 0
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	at, _ := slices.BinarySearch(ids, ws.leaders[c.ID])
	ws.leaders[c.ID] = ids[at%len(ids)]
	return ws.leaders[c.ID]
}

// missed notes that a server does not lead a cluster. leader is the one that it has named, or 0.
func (ws *ways) missed(cluster, server, leader uint64) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.leaders[cluster] == server { // otherwise another pair knows better
		ws.leaders[cluster] = cmp.Or(leader, server+1)
	}
}
