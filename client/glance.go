package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/glance"
)

// passGlance hands a glance to a caller that wants one. m may be nil.
func passGlance(ctx context.Context, m *perdurepb.Glance) {
	if m == nil {
		return
	}
	if g := glance.Wanted(ctx); g != nil {
		*g = glance.Glance{Ready: m.Ready, Lineage: m.Lineage, Head: m.Head}
	}
}
