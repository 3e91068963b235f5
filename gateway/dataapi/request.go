package dataapi

import (
	"context"
	"errors"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

// response has the reply to a request.
type response struct {
	Message httpjson.Message `json:"message"`
}

func request(ctx context.Context, c *call) (any, error) {
	return c.request(ctx, c.endpoint, c.client.Request, c.client.RequestOnce)
}

// requestTo needs no check of its own, like publishTo.
func requestTo(ctx context.Context, c *call) (any, error) {
	return c.request(ctx, c.name("subject"), c.client.RequestTo, c.client.RequestToOnce)
}

// request sends a request to an endpoint or a subject, under its Idempotency-Key if it has one.
func (c *call) request(
	ctx context.Context, to string,
	plain func(ctx context.Context, to string, m *message.Message) (message.Message, error),
	once func(ctx context.Context, key, to string, m *message.Message) (message.Message, error),
) (any, error) {
	key, err := httpjson.IdempotencyKey(c.r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, httpjson.ValueOr(c.Params, "timeout", client.DefaultRequestTimeout))
	defer cancel()
	var m message.Message
	if question := httpjson.Value[*message.Message](c.Params, "message"); key == "" {
		m, err = plain(ctx, to, question)
	} else {
		m, err = once(ctx, key, to, question)
	}
	if err != nil {
		return nil, err
	}
	if err := c.hold(3 * int64(httpjson.EncodedSize(m.Body))); err != nil {
		return nil, errors.Join(client.ErrOutcomeUnknown, err) // a subscriber has processed the request
	}
	return response{c.Whole(&m)}, nil
}

type replied struct {
	Confirmed bool `json:"confirmed"`
}

func reply(ctx context.Context, c *call) (any, error) {
	switch r := httpjson.Value[client.LeaseReceipt](c.Params, "receipt"); {
	case r.Endpoint != c.endpoint:
		return nil, httpjson.Invalid("the request was received through endpoint %q; reply there", r.Endpoint)
	case !r.IsRequest():
		return nil, httpjson.Invalid(`message %s is not a request; reply only to messages with "request":true`, httpjson.IDText(r.ID))
	default:
		confirmed, err := c.client.Reply(ctx, r, httpjson.Value[*message.Message](c.Params, "message"))
		return replied{confirmed}, err
	}
}
