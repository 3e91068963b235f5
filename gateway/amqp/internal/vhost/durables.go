package vhost

import (
	"context"

	"github.com/perdure/perdure/client"
)

// Durables describes the durables whose names begin with prefix, in one of the stores of the virtual host.
func (h *Host) Durables(ctx context.Context, store, prefix string) (all []*client.DurableInfo, _ error) {
	for d, err := range h.c.Admin().Durables(ctx, store, prefix) {
		if err != nil {
			return nil, err
		}
		all = append(all, &d)
	}
	return all, nil
}
