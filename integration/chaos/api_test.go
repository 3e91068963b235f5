package chaos

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// api is one way to leases and publish keys. So the same actors and checks work with package client and over
// HTTP. Errors are those of package client.
type api interface {
	// publish stores messages under a key. With a receipt, it also acknowledges that in the same transaction.
	publish(ctx context.Context, store, key, receipt string, ms ...*message.Message) (published, error)
	take(ctx context.Context, store, durable string, most int, lease time.Duration) ([]taken, error)
	// settle returns the result of the receipt, or the error of the call. lease is for extend.
	settle(ctx context.Context, store, durable string, v verb, receipt string, lease time.Duration) error
}

type published struct {
	ids       []message.ID
	duplicate bool
}

type taken struct {
	id            message.ID
	body, receipt string
}

// verb is a settlement, with its name in the data API.
type verb string

const (
	ack     verb = "ack"
	nack    verb = "nack"
	release verb = "release"
	extend  verb = "extend"
)

// takeWait is how long a take waits for a message.
const takeWait = 500 * time.Millisecond

// goAPI is package client. One client may take, and another one settle.
type goAPI struct{ c, settler *client.Client }

func throughGo(l *life) api {
	return goAPI{l.c, pick(l.rng, []*client.Client{l.c, l.cast.auditor})}
}

func (g goAPI) publish(ctx context.Context, store, key, receipt string, ms ...*message.Message) (published, error) {
	tx := g.c.TxOnce(key).Publish(store, ms...)
	if receipt != "" {
		parsed, err := client.ParseLeaseReceipt(receipt)
		if err != nil {
			return published{}, err
		}
		tx.AckReceipts(parsed)
	}
	return publishedOf(tx.Commit(ctx))
}

// publisherAPI is goAPI with a Publisher for the publishes to one store.
type publisherAPI struct {
	api
	p *client.Publisher
}

func (p publisherAPI) publish(ctx context.Context, _, key, _ string, ms ...*message.Message) (published, error) {
	return publishedOf(p.p.PublishOnce(ctx, key, ms...))
}

func publishedOf(receipts []client.Receipt, err error) (p published, _ error) {
	for _, r := range receipts {
		p.ids, p.duplicate = append(p.ids, r.ID), r.Duplicate
	}
	return p, err
}

func (g goAPI) take(ctx context.Context, store, durable string, most int, lease time.Duration) (list []taken, err error) {
	got, err := g.c.Take(ctx, store, durable, client.TakeOptions{Max: most, Wait: takeWait, Lease: lease})
	for _, t := range got {
		list = append(list, taken{t.ID(), string(t.Body()), t.Receipt().String()})
	}
	return list, err
}

func (g goAPI) settle(ctx context.Context, store, durable string, v verb, receipt string, lease time.Duration) error {
	r, err := client.ParseLeaseReceipt(receipt)
	if err != nil {
		return err
	}
	s := map[verb]client.Settlement{ack: client.Ack(r), nack: client.Nack(r, 0, "chaos"), release: client.Release(r), extend: client.Extend(r, lease)}[v]
	results, err := g.settler.Settle(ctx, store, durable, s)
	if err != nil {
		return err
	}
	return results[0]
}

// hasty returns the context of one call. Some end so soon that the call is under way, as when a program crashes.
func (l *life) hasty() (context.Context, context.CancelFunc) {
	if l.rng.IntN(8) == 0 {
		return context.WithTimeout(l.ctx, time.Duration(l.rng.Int64N(int64(5*time.Millisecond))))
	}
	return context.WithCancel(l.ctx)
}

// endure returns nil for an error after which the actor continues with its next call.
func (l *life) endure(err error) error {
	switch {
	case err == nil || l.ctx.Err() != nil:
		return err
	case temporary(err):
		l.count("calls given up")
	default:
		return err
	}
	return nil
}
