package backup

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client/admin"
)

const (
	// renewEvery is how often a backup repeats its hold. Servers keep one for 30 seconds.
	renewEvery = 5 * time.Second
	// idleRenewals is how often it does so without progress. A backup whose disk hangs must not keep links paused.
	idleRenewals = 6
)

// holds keeps links paused for as long as the backup lives and makes progress.
type holds struct {
	admin   *admin.Client
	id      uint64
	idle    atomic.Int64 // renewals since the last progress
	stop    func()       // ends the renewals; nil while it holds nothing
	renewal sync.WaitGroup
}

func newHolds(admin *admin.Client) *holds { return &holds{admin: admin, id: rand.Uint64()} }

// progress notes that the backup has advanced.
func (h *holds) progress() { h.idle.Store(0) }

// set holds these links, and no others. After an error it keeps trying. The caller must end with release.
func (h *holds) set(ctx context.Context, links []string) error {
	if len(links) == 0 {
		h.release(ctx)
		return nil
	}
	h.endRenewals()
	h.progress()
	err := h.send(ctx, links)
	ctx, h.stop = context.WithCancel(ctx)
	h.renewal.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(renewEvery):
			}
			if h.idle.Add(1) <= idleRenewals {
				_ = h.send(ctx, links) // if a hold ends too early, the backup reports the gap
			}
		}
	})
	return err
}

// release ends the hold, also after the end of ctx.
func (h *holds) release(ctx context.Context) {
	if h.endRenewals() {
		_ = h.send(ctx, nil) // otherwise it ends by itself
	}
}

// endRenewals reports whether there was a hold.
func (h *holds) endRenewals() bool {
	if h.stop == nil {
		return false
	}
	h.stop()
	h.renewal.Wait()
	h.stop = nil
	return true
}

// send tells the servers. The end of ctx does not interrupt it, so that no request overtakes an earlier one.
func (h *holds) send(ctx context.Context, links []string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewEvery)
	defer cancel()
	return h.admin.HoldLinks(ctx, h.id, links)
}
