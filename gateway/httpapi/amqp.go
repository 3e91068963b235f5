package httpapi

import (
	"context"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/httpjson"
)

const amqpParams = "vhost search offset limit"

// listAMQP returns the handler that lists one kind of the objects of AMQP.
func listAMQP(kind amqpview.Kind) handler {
	return typed(func(ctx context.Context, c *call) (*amqpview.List, error) {
		if r := c.api.server.Definition(); (r == nil || len(r.VirtualHosts) == 0) && !c.Has("vhost") {
			return amqpview.Empty(kind), nil
		}
		return amqpview.Ask(ctx, c.admin, amqpview.Query{
			Kind: kind, VHost: c.Text("vhost"), Search: c.Text("search"), Queue: c.Text("queue"), Sort: c.Text("sort"),
			Offset: httpjson.Value[int](c.Params, "offset"), Limit: c.Limit(),
			Exchange: c.Text("exchange"), Detail: c.Flag("detail"), Notices: c.Text("kinds"),
		})
	})
}
