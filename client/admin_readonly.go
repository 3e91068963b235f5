package client

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// ReadOnly says that the realm, a cluster or a store accepts nothing new.
type ReadOnly struct {
	// Until is when a window of the realm definition ends that. It is zero if only an operator
	// can end it.
	Until time.Time `json:"until,omitzero"`
	// Why says what is read-only, and which command ends that.
	Why string `json:"why"`
}

// Switched is the result of SetReadOnly.
type Switched struct {
	// Until is when a window of the realm definition ends the state. It is zero if none does.
	Until time.Time `json:"until,omitzero"`
	// Warnings name clusters that have not applied the state yet. If something was made
	// read-write, they also say which parts around it or within it are read-only.
	Warnings []string `json:"warnings,omitempty"`
}

// SetReadOnly makes a store of a cluster read-only or read-write. Without a store, it means the
// whole cluster, and without a cluster the whole realm. A store accepts messages only if its
// cluster and the realm are read-write, too. If the realm definition has windows for the
// same part, the state ends at the next switch of a window.
//
// Something read-only refuses new messages, new durables and definitions that change it, with
// ErrReadOnly. Delivery and acknowledgements continue. SetReadOnly returns when the clusters
// have applied the state, and may be called again.
func (a *Admin) SetReadOnly(ctx context.Context, cluster, store string, readOnly bool) (*Switched, error) {
	r, err := ask(ctx, a.c.router, "set read-only", repeats,
		rpc(perdurepb.AdminClient.SetReadOnly, &perdurepb.SetReadOnlyRequest{Cluster: cluster, Store: store, ReadOnly: readOnly}))
	if err != nil {
		return nil, err
	}
	return &Switched{Until: timeOf(r.Until), Warnings: r.Warnings}, nil
}

func readOnlyOf(p *perdurepb.ReadOnly) *ReadOnly {
	if p == nil {
		return nil
	}
	return &ReadOnly{Until: timeOf(p.Until), Why: p.Why}
}
