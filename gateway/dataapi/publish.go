package dataapi

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// A change of a store is a transaction: the cluster confirms it on every endpoint, and a refused one does not delay
// those of other callers on the same stream. Only single messages without a key or a condition share batches.

// roomWaiters bounds the requests of one shared client that wait for room at an endpoint. Further ones get STORE_FULL at once.
const roomWaiters = 64

// begin begins the transaction of a request, under its Idempotency-Key if it has one.
func (c *call) begin() (*client.Tx, error) {
	key, err := httpjson.IdempotencyKey(c.r)
	tx := c.client.Tx()
	if key != "" {
		tx = c.client.TxOnce(key)
	}
	if c.Flag("must_be_wanted") {
		tx.MustBeWanted()
	}
	return tx, err
}

func idsOf(receipts []client.Receipt) []string {
	ids := make([]string, len(receipts))
	for i := range receipts {
		ids[i] = httpjson.IDText(receipts[i].ID)
	}
	return ids
}

type published struct {
	IDs        []string `json:"ids"`
	Store      string   `json:"store"`
	Confirmed  bool     `json:"confirmed"`
	Interested bool     `json:"interested"`
	Duplicate  bool     `json:"duplicate"`
}

func publish(ctx context.Context, c *call) (any, error) {
	return c.publish(ctx, c.endpoint, c.client.Publish, (*client.Tx).Publish)
}

// publishTo needs no check of its own: the server resolves a subject only to an endpoint that the user may know.
func publishTo(ctx context.Context, c *call) (any, error) {
	return c.publish(ctx, c.name("subject"), c.client.PublishTo, (*client.Tx).PublishTo)
}

// addMessages is Tx.Publish or Tx.PublishTo.
type addMessages func(*client.Tx, string, ...*message.Message) *client.Tx

// publish stores the messages of a request at an endpoint or a subject: alone, or as a part of a transaction.
func (c *call) publish(
	ctx context.Context, to string, alone func(context.Context, string, *message.Message) (client.Receipt, error), add addMessages,
) (any, error) {
	messages := httpjson.Value[[]*message.Message](c.Params, "messages")
	if c.raw != nil {
		messages = []*message.Message{{Key: c.Text("key"), TTL: httpjson.Value[time.Duration](c.Params, "ttl"), Body: c.raw}}
	}
	if err := postpone(c.Params, messages); err != nil {
		return nil, err
	}
	if len(messages) == 1 && !c.Has("if_last") && !c.Flag("must_be_wanted") && c.r.Header["Idempotency-Key"] == nil {
		r, err := alone(ctx, to, messages[0])
		return published{[]string{httpjson.IDText(r.ID)}, r.Store, r.Confirmed, r.Interested && !r.Unwanted, false}, err
	}
	tx, err := c.begin()
	if err != nil {
		return nil, err
	}
	if add(tx, to, messages...); c.Has("if_last") {
		tx.ExpectLast(c.endpoint, c.ID("if_last"))
	}
	return commitPublish(ctx, tx)
}

// postpone gives messages the parameter delay.
func postpone(p httpjson.Params, messages []*message.Message) error {
	if delay := httpjson.Value[time.Duration](p, "delay"); delay > 0 {
		for i, m := range messages {
			if m.DeliverAfter = delay; !m.DeliverAt.IsZero() {
				return httpjson.Invalid("message %d has deliver_at, and the request has delay; remove one of them", i+1)
			}
		}
	}
	return nil
}

func commitPublish(ctx context.Context, tx *client.Tx) (*published, error) {
	receipts, err := tx.Commit(ctx)
	if err != nil {
		return nil, err
	}
	first := &receipts[0]
	return &published{idsOf(receipts), first.Store, first.Confirmed, first.Interested, tx.Duplicate()}, nil
}

type committed struct {
	IDs       []string `json:"ids"`
	Duplicate bool     `json:"duplicate"`
}

func transact(ctx context.Context, c *call) (any, error) {
	tx, err := c.begin()
	if err != nil {
		return nil, err
	}
	var endpoints []string // in the order in which Tx chooses the one that carries it
	count := 0
	for _, p := range httpjson.Value[[]post](c.Params, "publish") {
		if count += len(p.messages); count > httpjson.MaxLimit {
			return nil, httpjson.Invalid("the transaction has more than %d messages; send fewer", httpjson.MaxLimit)
		}
		tx.Publish(p.endpoint, p.messages...)
		endpoints = append(endpoints, p.endpoint)
	}
	for _, e := range httpjson.Value[[]expectation](c.Params, "expect_last") {
		tx.ExpectLast(e.endpoint, e.id)
		endpoints = append(endpoints, e.endpoint)
	}
	if acked := c.receipts("ack"); len(acked) > 0 {
		tx.AckReceipts(acked...)
		endpoints = append(endpoints, acked[0].Endpoint)
	}
	if len(endpoints) == 0 {
		return nil, httpjson.Invalid("the transaction is empty; give publish, ack or expect_last")
	}
	// Otherwise the shared client would keep a publisher's place for each name that a stranger invents.
	if err := c.permit(realm.MayPublish, endpoints[0]); err != nil {
		return nil, err
	}
	receipts, err := tx.Commit(ctx)
	return committed{idsOf(receipts), tx.Duplicate()}, err
}

func browse(ctx context.Context, c *call) (any, error) {
	if err := c.hold(workBytes); err != nil {
		return nil, err
	}
	return c.Browse(ctx, c.client.Client, c.endpoint)
}
