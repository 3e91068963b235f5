package route

import (
	"context"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// hung returns the refusal of a server that gives way because its disk hangs, or nil. A server that is cut
// off needs no such check: it does not lead, and NotLeader names the cause.
func (fd *Finder) hung(c *catalog.ClusterView) *fault.Fault {
	v := fd.Process.Fitness.Of(c.ID)
	if v == nil || !v.Disk {
		return nil
	}
	f := v.Refusal()
	f.Leader = fd.anotherServer(c) // the client may know only this one
	return f
}

// Hung returns the refusal that a new call of an operator would get because of the disk, or nil. A long call asks repeatedly.
func (t *Target) Hung() *fault.Fault { return t.finder.hung(t.Cluster) }

// whileFit returns a context for a call that waits for the leader's group. It ends if the server becomes unfit meanwhile.
// Streams need none, because the watchdog ends the open ones, and clients bound the opening.
func (t *Target) whileFit(ctx context.Context) (_ context.Context, stop func()) {
	if !t.call || t.finder.Process.Fitness.Of(t.Cluster.ID) != nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	watch := t.finder.Process.Fitness.Watch(t.Cluster.ID, cancel)
	return ctx, func() {
		watch.Stop()
		cancel(nil)
	}
}
