package states

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/memory"
	"github.com/perdure/perdure/server/service"
)

// account tells the guard of memory that an image begins. The caller closes the result.
func (v *saving) account(ctx context.Context) (*memory.Image, error) {
	if v.s.options.Memory == nil {
		return nil, nil
	}
	var estimate uint64
	err := v.t.Do(ctx, func(svc *service.Service) {
		for st := range svc.Stores {
			estimate += st.Footprint()
		}
	})
	if err != nil {
		return nil, err
	}
	return v.s.options.Memory.OpenImage(estimate), nil
}

// within returns a breathe that also ends a backup which does not fit. It ends no save that a cluster needs to continue.
func (v *saving) within(account *memory.Image, breathe func() error) func() error {
	if v.own && !v.scheduled {
		return breathe
	}
	return func() error {
		if !account.Fits() {
			return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "cluster %s was not saved: server %s lacks the memory for that; "+
				"acknowledge or purge messages, or give the server more memory", v.t.Cluster.Name, v.s.options.Server)
		}
		return breathe()
	}
}
