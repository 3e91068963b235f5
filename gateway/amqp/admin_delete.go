package amqp

import (
	"context"
	"log/slog"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
)

// DeleteQueue deletes the queue that has a durable, also an exclusive one, and cancels its consumers. It works with the permissions of c.
// A gateway then deletes the durable. A missing queue is no error.
func DeleteQueue(ctx context.Context, c *client.Client, virtualHost, durable string) error {
	o := vhost.Options{Name: virtualHost, Logger: slog.New(slog.DiscardHandler)}
	o.Messages, o.Topology, o.Letters = realm.VirtualHost{Name: virtualHost}.Stores()
	h, err := vhost.Open(ctx, c, o)
	if err != nil {
		return err
	}
	defer h.Close()
	id := queuename.IDOf(durable)
	return h.Change(func(e *topology.Editor) error { return e.DeleteQueue(id) })
}
