package amqpview

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// Gateway is the name of the gateway in [admin.Client.AskGateway].
const Gateway = "amqp"

// Limits of a page. It ends early at either; its total then shows that more rows follow.
const (
	MaxRows  = 10_000
	MaxBytes = 8 << 20 // of the rows of one server, as JSON
)

// Kind is a kind of rows.
type Kind string

// The kinds.
const (
	Queues      Kind = "queues"
	Exchanges   Kind = "exchanges"
	Bindings    Kind = "bindings"
	Consumers   Kind = "consumers"
	Connections Kind = "connections"
	Channels    Kind = "channels"
	Notices     Kind = "notices" // one gateway answers for all virtual hosts
)

// Shared reports whether every gateway knows all rows of the kind.
func (k Kind) Shared() bool { return k == Queues || k == Exchanges || k == Bindings }

// QueueOrders are the values of Query.Sort. A - before one reverses it.
var QueueOrders = []string{"name", "ready", "unacked", "consumers", "oldest"}

// DefaultExchange stands for the exchange "" in Query.Exchange, as in the API of RabbitMQ.
const DefaultExchange = "amq.default"

// Query selects a page.
type Query struct {
	Kind Kind `json:"kind"`
	// Without a VHost, the shared kinds are those of /, or else of the first virtual host. The other kinds are those of all.
	VHost  string `json:"vhost,omitempty"`
	Search string `json:"search,omitempty"` // a part of a name in the row, in upper or lower case
	Queue  string `json:"queue,omitempty"`  // only this queue, its bindings or its consumers
	Sort   string `json:"sort,omitempty"`   // of queues
	Offset int    `json:"offset,omitempty"`
	Limit  int    `json:"limit,omitempty"`

	Exchange string `json:"exchange,omitempty"` // only this exchange, or the bindings from and to it
	Detail   bool   `json:"detail,omitempty"`   // of queues and consumers; it costs further calls
	Notices  string `json:"notices,omitempty"`  // only these kinds of them, with commas between
}

// Question is what a gateway gets. Without a limit, it asks whether the gateway can answer: for a shared kind, whether its cache
// is current, and otherwise for the total.
type Question struct {
	Query
	// Current says that the gateway has just found its cache current. Otherwise it does not wait for the counts of messages.
	Current bool `json:"current,omitempty"`
}

// Answer is what a gateway returns.
type Answer struct {
	List
	Unknown  bool   `json:"unknown,omitempty"`  // the gateway has no cache of the virtual host
	Outdated string `json:"outdated,omitempty"` // why its cache may be outdated
	Details  bool   `json:"details,omitempty"`  // always true; the commands of release 0.6 read it
	server   string
}

// Ask returns a page. It fails if it has seen nothing; otherwise the warnings say what it could not see.
func Ask(ctx context.Context, admin *admin.Client, q Query) (*List, error) {
	first := q
	first.Offset, first.Limit = 0, 0
	gateways, problems, err := askGateways(ctx, admin, "", Question{Query: first})
	if err != nil {
		return nil, err
	}
	l := Empty(q.Kind)
	for _, p := range problems {
		switch p.Reason {
		case "UNAVAILABLE":
			l.Warnings = append(l.Warnings, fmt.Sprintf("server %s does not answer, so its %s are missing", p.Server, q.Kind))
		case "INVALID_ARGUMENT":
			if len(gateways) == 0 { // only servers without a gateway have answered
				return nil, &client.Error{Reason: p.Reason, Message: p.Message}
			}
			fallthrough
		default:
			l.Warnings = append(l.Warnings, fmt.Sprintf("the %s of server %s are missing: %s", q.Kind, p.Server, p.Message))
		}
	}
	switch {
	case len(gateways) == 0 && len(l.Warnings) > 0:
		return nil, unavailable("no server that answers has an AMQP listener; %s", strings.Join(l.Warnings, "; "))
	case len(gateways) == 0:
		return nil, &client.Error{Reason: "UNSUPPORTED", Message: "no server has an AMQP listener; start one with --listen-amqp, or use perdure dev --amqp"}
	case q.Kind.Shared() || q.Kind == Notices:
		return askOne(ctx, admin, q, gateways)
	}
	l.VHosts, l.VHost, l.Store = gateways[0].VHosts, gateways[0].VHost, gateways[0].Store
	return l, askEach(ctx, admin, q, gateways, l)
}

// askOne takes the page from the first gateway that answers. Gateways with a current cache come first.
func askOne(ctx context.Context, admin *admin.Client, q Query, gateways []Answer) (*List, error) {
	err := unavailable("no server has read virtual host %q yet, because none reaches a leader of its cluster; perdure status shows the cluster",
		cmp.Or(gateways[0].VHost, cmp.Or(gateways[0].VHosts...)))
	slices.SortStableFunc(gateways, func(a, b Answer) int { return cmp.Compare(a.Outdated, b.Outdated) })
	for _, d := range gateways {
		if d.Unknown {
			continue
		}
		var page *List
		q.VHost = d.VHost
		if page, err = askPage(ctx, admin, d.server, Question{q, d.Outdated == ""}); err != nil {
			continue
		}
		l := Empty(q.Kind)
		l.VHosts, l.VHost, l.Store, l.Total = page.VHosts, page.VHost, page.Store, page.Total
		if d.Outdated != "" {
			l.Warnings = append(l.Warnings, fmt.Sprintf("this is what server %s saw last, and may be outdated: %s", d.server, d.Outdated))
		}
		l.add(page)
		return l, nil
	}
	return nil, err
}

// askEach fills l with a page of the rows of all gateways, one gateway behind the other.
func askEach(ctx context.Context, admin *admin.Client, q Query, gateways []Answer, l *List) error {
	for _, d := range gateways {
		if l.Total += d.Total; q.Offset >= d.Total || q.Limit == 0 {
			q.Offset -= min(q.Offset, d.Total)
			continue
		}
		page, err := askPage(ctx, admin, d.server, Question{Query: q})
		if err != nil {
			l.Total -= d.Total
			l.Warnings = append(l.Warnings, fmt.Sprintf("the %s of server %s are missing: %v", q.Kind, d.server, err))
			continue
		}
		l.add(page)
		l.Total += page.Total - d.Total
		if q.Offset+page.Len() < page.Total { // the next gateway's rows would leave a gap
			q.Limit = 0
		} else {
			q.Limit -= page.Len()
		}
		q.Offset = 0
	}
	return ctx.Err()
}

func askPage(ctx context.Context, admin *admin.Client, server string, q Question) (*List, error) {
	answers, _, err := askGateways(ctx, admin, server, q)
	if err != nil {
		return nil, err
	}
	if len(answers) == 0 || answers[0].Unknown {
		return nil, unavailable("server %s has just restarted; try again", server)
	}
	return &answers[0].List, nil
}

// askGateways returns the answers of the servers that have a gateway, by their names.
func askGateways(ctx context.Context, operator *admin.Client, server string, q Question) (gateways []Answer, _ []admin.ServerProblem, _ error) {
	question, err := json.Marshal(q)
	if err != nil {
		return nil, nil, err
	}
	answers, problems, err := operator.AskGateway(ctx, Gateway, server, question)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == "INVALID_ARGUMENT" {
		err = &client.Error{Reason: e.Reason, Message: e.Message} // the text of the gateway says all
	}
	for _, a := range answers {
		if d := (Answer{server: a.Server}); len(a.Answer) > 0 {
			if err := json.Unmarshal(a.Answer, &d); err != nil {
				problems = append(problems, admin.ServerProblem{Server: a.Server, Message: "this version cannot read its answer: " + err.Error()})
				continue
			}
			gateways = append(gateways, d)
		}
	}
	slices.SortFunc(gateways, func(a, b Answer) int { return cmp.Compare(a.server, b.server) })
	return gateways, problems, err
}

func unavailable(format string, args ...any) error {
	return &client.Error{Reason: "UNAVAILABLE", Message: fmt.Sprintf(format, args...), Retryable: true}
}
