package vhost

import (
	"context"
	"log/slog"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// A newer release may give the entries a meaning that this one would get wrong. For example, this gateway would drop the messages of a new kind of binding.
//
// So the cache takes nothing that is stored after an unknown version. It keeps its last state, and that state's head. It is then merely outdated, which
// each user of a cache must expect: no transaction on it commits, and no read of the head confirms it. Callers get the reason instead of waiting.
// The gateway also leaves its group, so that a newer gateway sweeps and moves the letters.

// Unreadable returns why the host does not understand the stored topology, or nil. The error ends when a known version returns, as after a restore.
func (h *Host) Unreadable() error {
	if err := h.unreadable.Load(); err != nil {
		return *err
	}
	return nil
}

// refuse records that the stored topology has an unknown version.
func (h *Host) refuse(why error) {
	if h.unreadable.Swap(&why) == nil {
		h.Logger.Error("AMQP: this server does not serve a virtual host", slog.String("vhost", h.Name), slog.Any("err", why))
	}
	h.wakeSweeper()
}

// The rise to version 2 moves the head to another key.
// The invariant: a map with entries has exactly one of the two keys, and only a map with neither is empty.
// For example, a gateway that has missed the rise finds no "head". It must then read "head2", and may not conclude that no queue exists.

// headKey returns the key of the head, before or after the rise.
func headKey(raised bool) string {
	if raised {
		return topology.RaisedHeadKey
	}
	return topology.HeadKey
}

// raised reports whether the cache has had the rise.
func (h *Host) raised() (raised bool) {
	h.View(func(t *topology.Topology) { raised = t.Raised() })
	return raised
}

// readHead returns the version and the value of the stored head.
func (h *Host) readHead(ctx context.Context) (client.Version, string, error) {
	raised := h.raised()
	head, err := h.m.Get(ctx, headKey(raised))
	if err == nil && len(head.Value) == 0 {
		head, err = h.m.Get(ctx, headKey(!raised))
	}
	if err != nil {
		return client.Version{}, "", err
	}
	return head.Version(), string(head.Value), nil
}
