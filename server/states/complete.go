package states

import (
	"context"
	"errors"
	"fmt"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// confirmRound is how long a save waits for a majority before it looks whether there is a leader.
	confirmRound = 2 * time.Second
	// arriveEvery is how often a save looks whether a store has arrived.
	arriveEvery = 100 * time.Millisecond
)

// noData is the error of a service that has nothing to save yet.
type noData struct{ *fault.Fault }

// Unwrap returns the error for the client.
func (e noData) Unwrap() error { return e.Fault }

// complete waits until the service has every message that was confirmed before the save began. If
// it cannot tell, only a save of a named service continues: it records a doubt.
func (v *saving) complete(ctx context.Context) error {
	// The order matters: a follower may hear of an arrival before it has applied it.
	for _, step := range []func(context.Context) (*fault.Fault, error){v.awaitStores, v.confirm} {
		doubt, err := step(ctx)
		switch {
		case err != nil:
			return err
		case doubt == nil:
		case v.m.GetService() == "":
			return doubt
		case v.doubt == "":
			v.doubt = doubt.Text
		}
	}
	return v.hasData(ctx)
}

// led reports whether the service knows a leader.
func (v *saving) led() bool {
	leader, _ := v.t.Group.Leader()
	return leader != 0
}

// awaitStores waits for the stores that move to the service's part of the cluster.
func (v *saving) awaitStores(ctx context.Context) (doubt *fault.Fault, err error) {
	for end := time.Now().Add(appliedPatience); ; {
		name := v.t.Arriving(ctx, v.m.GetStores())
		switch {
		case name == "":
			return nil, nil
		case !v.led():
			return v.unconfirmed(), nil
		case !time.Now().Before(end):
			return fault.Newf(perdurepb.Reason_REASON_LOADING, "store %s has moved, and is still being copied to %s; save again when perdure status shows that it has arrived", name, v.t.Cluster.Name), nil
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(arriveEvery): // poll, because the leader may be on another server
		}
	}
}

// confirm waits until a majority has confirmed what is committed, and the service has applied that. A
// leader needs it too: it may have been replaced without knowing.
func (v *saving) confirm(ctx context.Context) (doubt *fault.Fault, err error) {
	if v.scheduled && !v.led() {
		return v.unconfirmed(), nil // the backups of other clusters must not wait
	}
	for end := time.Now().Add(appliedPatience); ; {
		round, cancel := context.WithTimeout(ctx, confirmRound)
		err := v.t.Group.Confirm(round)
		cancel()
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return nil, err
		}
		if !v.led() || !time.Now().Before(end) {
			return v.unconfirmed(), nil
		}
	}
}

func (v *saving) unconfirmed() *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s cannot tell whether it has all messages of cluster %s: no leader with a majority answers, or the service is far behind", v.t.Service, v.t.Cluster.Name)
}

// hasData returns [noData] if the service has not got the cluster's data yet. Its empty file would
// count as the newest state, and displace good ones.
func (v *saving) hasData(ctx context.Context) error {
	expects := v.s.starts.expects(v.t, v.scheduled) // before the look at the stores: the load may end in between
	var revision, loaded uint64
	stores, used := false, false
	if err := v.t.Do(ctx, func(svc *service.Core) {
		revision, loaded = svc.Revision(), svc.LastLoad()
		svc.Stores(func(st store.Store) bool {
			stores, used = true, !st.Untouched()
			return !used
		})
	}); err != nil {
		return err
	}
	who := fmt.Sprintf("service %s of cluster %s", v.t.Service, v.t.Cluster.Name)
	switch {
	case revision == 0:
		return noData{fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s has no data yet; save another service, or try later", who)}
	case expects && stores && !used && loaded == 0:
		return noData{fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "%s has no data yet, because the cluster has not loaded its saved state; see perdure status", who)}
	}
	return nil
}
