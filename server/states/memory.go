package states

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// withRoom calls load, which copies the whole state, if the server has the memory for that.
func (v *saving) withRoom(ctx context.Context, load func() error) error {
	if v.s.options.Memory == nil {
		return load()
	}
	var estimate uint64
	err := v.t.Do(ctx, func(svc *service.Service) {
		for st := range svc.Stores {
			estimate += st.Footprint()
		}
	})
	if err != nil {
		return err
	}
	release, fits := v.s.options.Memory.Reserve(estimate)
	if !fits {
		return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "cluster %s was not saved: it has not adopted the newest definition, and server %s "+
			"lacks the memory for a second copy of its state; resume the cluster, or give the server more memory", v.t.Cluster.Name, v.s.options.Server)
	}
	defer release()
	return load()
}

// checkPeak aborts a load whose commit would not fit into this server's memory. That commit would kill all members, and again at each start.
func (l *loading) checkPeak(ctx context.Context) error {
	guard := l.s.options.Memory
	if guard == nil || l.t.MustLoad == nil || l.t.MustLoad() {
		return nil
	}
	var peak uint64
	if err := l.t.Do(ctx, func(svc *service.Service) { peak = svc.StagedPeak() }); err != nil {
		return err
	}
	room := guard.RoomForPeak()
	if peak <= room {
		return nil
	}
	if err := l.t.carryOut(ctx, store.AppendLoadAbort(nil, l.load)); err != nil {
		return err
	}
	return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED,
		"cluster %s was not loaded: the end of the load needs about %s of memory, and server %s has room for %s; "+
			"give the servers more memory, and repeat the command", l.t.Cluster.Name, usertext.Bytes(peak), l.s.options.Server, usertext.Bytes(room))
}
