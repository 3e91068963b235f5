package upkeep

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// Options are what an Upkeep needs.
type Options struct {
	Process *process.Process
	Realm   *realmnode.Node
	Finder  *route.Finder
}

// Upkeep works for the services of one server.
type Upkeep struct{ Options }

// New returns an Upkeep. It starts a goroutine only while a service has work.
func New(o Options) *Upkeep { return &Upkeep{o} }

// Attend has a service's requests for background work carried out. The service has not started yet.
func (up *Upkeep) Attend(h *hosted.Member, hooks *service.Hooks) {
	hooks.OnReplay, hooks.OnUnread, hooks.OnFailed = up.whenAsked(h, up.replay), up.whenAsked(h, up.readKeys), up.whenAsked(h, up.moveNextFailed)
	hooks.OnPinned = up.whenAsked(h, up.compact)
	hooks.OnUnused = func(d store.Unused) { up.reportUnused(h, d) }
}

// The results of a step, besides a time to wait.
const (
	stepAgain time.Duration = -1 // there may be more work at once
	stepIdle  time.Duration = 0  // there is none until the service asks again
)

// whenAsked returns a function with which a service asks for work. That function does not block. A goroutine
// calls step until it returns stepIdle. If step returns a time, the goroutine waits that long, or until the
// service asks again.
func (up *Upkeep) whenAsked(h *hosted.Member, step func(context.Context, *hosted.Member) time.Duration) func() {
	asked := process.NewSignal()
	var running atomic.Bool
	work := func(ctx context.Context) {
		for ctx.Err() == nil && ready(ctx, h) && h.Group.Err() == nil {
			select {
			case <-asked: // the step sees that work
			default:
			}
			switch wait := step(ctx, h); {
			case wait > 0:
				select {
				case <-asked:
				case <-time.After(wait):
				case <-ctx.Done():
				}
			case wait == stepIdle:
				if running.Store(false); len(asked) == 0 || !running.CompareAndSwap(false, true) {
					return
				}
			}
		}
	}
	return func() {
		if asked.Send(); !up.Process.Stopping() && running.CompareAndSwap(false, true) {
			up.Process.Background(work)
		}
	}
}

// ready waits until group is set, for work that the service asks for. The service may ask while
// the replica is being started.
func ready(ctx context.Context, h *hosted.Member) bool {
	select {
	case <-h.Opened:
		return h.Group != nil
	case <-ctx.Done():
		return false
	}
}
