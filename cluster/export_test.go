package cluster

import "context"

// Waiting returns how many items wait for the group's loop.
func (g *Group) Waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.mu.calls) + len(g.mu.proposals) + len(g.mu.snapshots) + len(g.mu.messages)
}

// Retain sets the retention on the loop.
func (g *Group) Retain(ctx context.Context, k Retention) error {
	return g.Do(ctx, func(Now) { g.replica.SetRetention(k) })
}
