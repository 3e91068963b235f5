package amqptool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// A user who may publish cannot read the topology. So a gateway routes the message, without its body, and returns the copies
// that it would store. That stores no message. The user's own client then adds the body, and stores all copies in one transaction.

// CopiesKind is the kind of that question.
const CopiesKind amqpview.Kind = "copies"

// Publishing is a message for an exchange.
type Publishing struct {
	Exchange, RoutingKey string
	Properties, Headers  map[string]any // with values as from ParseObject
	Body                 []byte
	DryRun               bool // only find the queues, also for an internal exchange
}

// Published says where a message has gone.
type Published struct {
	VHost     string   `json:"vhost"`
	Queues    []string `json:"queues"`
	Published bool     `json:"published"`          // false without a route, and after a dry run
	WaitsIn   []string `json:"waits_in,omitempty"` // delayed exchanges
}

type copiesQuestion struct {
	amqpview.Query
	Exchange, Key, Properties []byte
	DryRun                    bool
}

type copiesAnswer struct {
	Queues          []string
	Copies          [][]byte      // a batch each
	WaitsIn         []string      // the last copies are for these exchanges
	Delay           time.Duration // of those copies; a batch cannot have it
	Reason, Refusal string
}

// Publish stores a message in all queues to which its exchange leads, or in none. It needs read-realm, and publish unless it is a dry run.
func Publish(ctx context.Context, c *client.Client, v realm.VirtualHost, p Publishing) (*Published, error) {
	properties, err := encodeProperties(p.Properties, p.Headers)
	endpoint, native := vhost.Native(p.Exchange)
	switch {
	case err != nil:
		return nil, err
	case max(len(p.Exchange), len(p.RoutingKey)) > wire.MaxShort:
		return nil, invalidf("the name of an exchange and a routing key may have %d bytes", wire.MaxShort)
	case native:
		return nil, invalidf("exchange %q stands for the endpoint %q; publish there with perdure pub", p.Exchange, endpoint)
	case int64(len(p.Body)) > int64(v.MaxMessageSize):
		return nil, refusef("MESSAGE_TOO_LARGE", "the body passes the max_message_size of virtual host %q, %d bytes", v.Name, v.MaxMessageSize)
	}
	routed, err := askCopies(ctx, c, copiesQuestion{
		amqpview.Query{Kind: CopiesKind, VHost: v.Name}, []byte(p.Exchange), []byte(p.RoutingKey), []byte(properties), p.DryRun,
	})
	if err != nil {
		return nil, err
	}
	result := &Published{VHost: v.Name, Queues: append([]string{}, routed.Queues...), Published: len(routed.Copies) > 0, WaitsIn: routed.WaitsIn}
	if len(routed.Copies)*len(p.Body) > vhost.MaxTogether {
		return nil, refusef("MESSAGE_TOO_LARGE", "the %d copies of the message take more than 32 MiB; send it with an AMQP client", len(routed.Copies))
	}
	endpoint, _, _ = v.Stores()
	tx := c.Tx().NoWait().MustBeWanted()
	for i, data := range routed.Copies {
		batch, err := message.ParseBatch(data)
		if err != nil {
			return nil, err
		}
		m, err := batch.Message(0)
		if err != nil {
			return nil, err
		}
		m.Body = p.Body
		if i >= len(routed.Copies)-len(routed.WaitsIn) {
			m.DeliverAfter = routed.Delay
		}
		tx.PublishAlone(endpoint, &m)
	}
	if _, err := tx.Commit(ctx); err != nil {
		return nil, err
	}
	return result, nil
}

// askCopies returns the answer of any gateway that has a current topology.
func askCopies(ctx context.Context, c *client.Client, q copiesQuestion) (*copiesAnswer, error) {
	question, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	answers, problems, err := admin.New(c).AskGateway(ctx, amqpview.Gateway, "", question)
	var outage error
	for _, a := range answers {
		var routed copiesAnswer
		switch {
		case json.Unmarshal(a.Answer, &routed) != nil: // a server without a gateway
		case routed.Reason == "UNAVAILABLE":
			outage = &client.Error{Reason: routed.Reason, Message: routed.Refusal, Retryable: true}
		case routed.Reason != "":
			return nil, refusef(routed.Reason, "%s", routed.Refusal)
		default:
			return &routed, nil
		}
	}
	for _, p := range problems {
		err = cmp.Or(err, refusef(p.Reason, "server %s cannot route the message: %s", p.Server, p.Message))
	}
	return nil, cmp.Or(outage, err, refusef("UNSUPPORTED", "no server has an AMQP listener; start one with --listen-amqp, or use perdure dev --amqp"))
}

// AnswerCopies is the gateway's part of Publish. h is nil if the gateway has not read the virtual host yet.
func AnswerCopies(ctx context.Context, h *vhost.Host, question []byte) ([]byte, error) {
	var q copiesQuestion
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, err
	}
	if h == nil || h.Sync(ctx) != nil {
		const why = "nothing was published, because the cluster of the virtual host does not answer in time; perdure status shows the cluster"
		return json.Marshal(copiesAnswer{Reason: "UNAVAILABLE", Refusal: why})
	}
	a, err := q.answer(h)
	if err == nil && len(a.WaitsIn) > 0 && !q.DryRun {
		err = h.EnsureDelayed(ctx)
	}
	if refusal, ok := errors.AsType[*wire.Error](err); ok {
		a = copiesAnswer{Reason: "INVALID_ARGUMENT", Refusal: refusal.Text}
		if refusal.Code == wire.NotFound {
			a = copiesAnswer{Reason: "NOT_FOUND", Refusal: refusal.Text + "; perdure amqp exchanges lists them"}
		}
	} else if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

func (q *copiesQuestion) answer(h *vhost.Host) (a copiesAnswer, err error) {
	if max(len(q.Exchange), len(q.Key)) > wire.MaxShort || len(q.Properties) > maxProperties {
		return a, errors.New("a name or the properties are too long")
	}
	m := vhost.Message{Exchange: string(q.Exchange), Key: string(q.Key), Encoded: string(q.Properties)}
	if err := m.Parse(); err != nil {
		return a, err
	}
	var copies []vhost.Copy
	var refused bool
	h.View(func(t *topology.Topology) {
		if !q.DryRun || t.Exchange(m.Exchange) == nil {
			err = t.Publishable(m.Exchange)
		}
		if err != nil {
			return
		}
		var route routing.Route
		route, err = m.Route(t)
		a.WaitsIn, a.Delay = route.Delayers, route.Delay
		for _, id := range route.Queues {
			a.Queues = append(a.Queues, t.QueueByID(id).Name)
		}
		if !q.DryRun {
			copies, refused = m.Copies(t, route.Queues)
			copies = append(copies, m.DelayedCopies(route)...)
		}
	})
	if refused {
		return copiesAnswer{Reason: "STORE_FULL", Refusal: "nothing was published, because a queue has reject-publish and a limit of 0"}, nil
	}
	slices.Sort(a.Queues)
	size := 0
	for _, c := range copies {
		size += c.Size()
		c.DeliverAfter = 0
		var b message.Builder
		if size > amqpview.MaxBytes/2 || b.Add(c.Message) != nil {
			return a, fmt.Errorf("the message needs too many copies for its %d queues; send it with an AMQP client", len(a.Queues))
		}
		a.Copies = append(a.Copies, b.AppendTo(nil, message.Options{}))
	}
	return a, err
}
