package states

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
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
