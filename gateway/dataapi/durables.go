package dataapi

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

var durableKinds = map[string]client.Kind{"shared": client.KindShared, "last-value": client.KindLastValue, "map": client.KindMap}

type created struct {
	Created bool `json:"created"`
}

func createDurable(ctx context.Context, c *call) (any, error) {
	start, err := startOf(httpjson.ValueOr(c.Params, "from", "new"))
	if err != nil {
		return nil, err
	}
	isNew, err := c.admin.EnsureDurable(ctx, c.endpoint, c.name("durable"), durableKinds[c.Text("kind")], client.Match(c.Text("matcher")), start)
	return created{isNew}, err
}

// startOf returns where a new durable begins.
func startOf(from string) (client.SubscribeOption, error) {
	switch from {
	case "new":
		return client.FromNew(), nil
	case "earliest":
		return client.FromEarliest(), nil
	}
	raw := message.AppendText(nil, from)
	if id, err := httpjson.ParseID(raw); err == nil {
		return client.FromID(id.(message.ID)), nil
	}
	switch at, err := httpjson.ParseTime(raw); {
	case err != nil || from == "0":
		return nil, httpjson.Invalid("parameter from: %.40q is not new, earliest, the id of a message, or a time such as 2026-03-04T10:00:00Z", from)
	case at.(time.Time).After(time.Unix(0, 0)):
		return client.FromTime(at.(time.Time)), nil
	}
	return client.FromEarliest(), nil
}

func deleteDurable(ctx context.Context, c *call) (any, error) {
	return done{}, c.admin.Unsubscribe(ctx, c.endpoint, c.name("durable"))
}
