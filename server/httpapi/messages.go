package httpapi

import (
	"context"
	"errors"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

func publish(ctx context.Context, c *call) (any, error) {
	key, err := httpjson.IdempotencyKey(c.r)
	if err != nil {
		return nil, err
	}
	p, err := c.client.Publisher(ctx, c.name("endpoint"))
	if err != nil {
		return nil, err
	}
	var receipts []client.Receipt
	if ms := httpjson.Value[[]*message.Message](c.Params, "messages"); key != "" {
		receipts, err = p.PublishOnce(ctx, key, ms...)
	} else {
		receipts, err = p.PublishBatch(ctx, ms)
	}
	if err != nil {
		return nil, err
	}
	confirmed := receipts[0].Confirmed
	if err := p.Close(ctx); err != nil && !confirmed {
		return nil, errors.Join(client.ErrOutcomeUnknown, err)
	}
	ids := make([]string, len(receipts))
	for i, r := range receipts {
		ids[i] = httpjson.IDText(r.ID)
	}
	return object{"ids": ids, "store": receipts[0].Store, "confirmed": confirmed, "interested": receipts[0].Interested, "duplicate": receipts[0].Duplicate}, nil
}

func browse(ctx context.Context, c *call) (any, error) {
	return c.Browse(ctx, c.client, c.name("endpoint"))
}
