package states

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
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
	err := v.t.Do(ctx, func(svc *service.Core) {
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
			"lacks the memory for a second copy of its state; resume the cluster, or restart the server with more memory", v.t.Cluster.Name, v.s.options.Server)
	}
	defer release()
	return load()
}

// checkPeak aborts a load whose commit would not fit into the memory of a member.
func (l *loading) checkPeak(ctx context.Context) error {
	if l.t.MustLoad == nil || l.t.MustLoad() {
		return nil
	}
	why, err := l.t.LacksMemory(ctx)
	if err != nil || why == "" {
		return err
	}
	if err := l.t.carryOut(ctx, store.AppendLoadAbort(nil, l.load)); err != nil {
		return err
	}
	return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "cluster %s was not loaded: %s, and repeat the command", l.t.Cluster.Name, why)
}
