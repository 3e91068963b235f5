package peers

import (
	"context"
	"slices"
	"time"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
)

// Down returns the servers to which this one has no connection.
func (ps *Peers) Down() map[uint64]bool {
	down := map[uint64]bool{}
	if ps.Transport != nil {
		for _, p := range ps.Transport.Peers() {
			down[p.Server] = !p.Up
		}
	}
	return down
}

// connectPoll is how often AwaitStarting looks at the connections.
const connectPoll = 10 * time.Millisecond

// AwaitStarting gives the named servers AskTimeout to connect, if they answer a call. A command calls it
// before it refuses a server that is Down, because the operator may have started that server just now.
func (ps *Peers) AwaitStarting(ctx context.Context, v *catalog.View, names []string) {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	Gather(slices.Values(names), func(name string) (None, error) {
		if srv, ok := v.Server(name); ok && ps.Down()[srv.ID] && ps.inquire(ctx, srv.ID) {
			for ps.Down()[srv.ID] && process.Pause(ctx, connectPoll) {
			}
		}
		return None{}, nil
	})
}
