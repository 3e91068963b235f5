package httpapi

import (
	"context"
	"errors"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

type published struct {
	Confirmed  bool     `json:"confirmed"`
	Duplicate  bool     `json:"duplicate"`
	IDs        []string `json:"ids"`
	Interested bool     `json:"interested"`
	Store      string   `json:"store"`
}

func publish(ctx context.Context, c *call) (*published, error) {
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
	return &published{confirmed, receipts[0].Duplicate, ids, receipts[0].Interested, receipts[0].Store}, nil
}

func browse(ctx context.Context, c *call) (*httpjson.Browsed, error) {
	return c.Browse(ctx, c.client, c.name("endpoint"))
}
