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
	ctx, cancel := context.WithTimeout(ctx, httpjson.ValueOr(c.Params, "timeout", client.DefaultRequestTimeout))
	defer cancel()
	m, err := c.client.Request(ctx, c.endpoint, httpjson.Value[*message.Message](c.Params, "message"))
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
