package amqptool

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// namesOfPolicy keeps the pattern of a policy well within what RabbitMQ can compile.
const namesOfPolicy = 50

// Definitions is a file of definitions, as RabbitMQ exports it for a whole broker.
type Definitions struct {
	VHosts     []exportedHost      `json:"vhosts"`
	Policies   []exportedPolicy    `json:"policies"`
	Parameters []exportedParameter `json:"parameters,omitempty"`
	Queues     []exportedQueue     `json:"queues"`
	Exchanges  []exportedExchange  `json:"exchanges"`
	Bindings   []exportedBinding   `json:"bindings"`
	// LeftOut names what the file cannot have, and Warnings what RabbitMQ will do differently. RabbitMQ ignores both keys.
	LeftOut  []string `json:"perdure_left_out,omitempty"`
	Warnings []string `json:"perdure_warnings,omitempty"`
}

type exportedHost struct {
	Name     string            `json:"name"`
	Metadata map[string]string `json:"metadata,omitempty"`
}

type exportedPolicy struct {
	VHost      string          `json:"vhost"`
	Name       string          `json:"name"`
	Pattern    string          `json:"pattern"`
	ApplyTo    string          `json:"apply-to"`
	Priority   int64           `json:"priority"`
	Definition json.RawMessage `json:"definition" types:"object"`
}

// exportedParameter is an operator policy.
type exportedParameter struct {
	VHost     string                 `json:"vhost"`
	Component string                 `json:"component"`
	Name      string                 `json:"name"`
	Value     exportedOperatorPolicy `json:"value"`
}

type exportedOperatorPolicy struct {
	Pattern    string          `json:"pattern"`
	ApplyTo    string          `json:"apply-to"`
	Priority   int64           `json:"priority"`
	Definition json.RawMessage `json:"definition" types:"object"`
}

type exportedQueue struct {
	VHost      string          `json:"vhost"`
	Name       string          `json:"name"`
	Durable    bool            `json:"durable"`
	AutoDelete bool            `json:"auto_delete"`
	Arguments  json.RawMessage `json:"arguments" types:"object"`
}

type exportedExchange struct {
	VHost      string          `json:"vhost"`
	Name       string          `json:"name"`
	Type       string          `json:"type"`
	Durable    bool            `json:"durable"`
	AutoDelete bool            `json:"auto_delete"`
	Internal   bool            `json:"internal"`
	Arguments  json.RawMessage `json:"arguments" types:"object"`
}

type exportedBinding struct {
	VHost           string          `json:"vhost"`
	Source          string          `json:"source"`
	Destination     string          `json:"destination"`
	DestinationType string          `json:"destination_type"`
	RoutingKey      string          `json:"routing_key"`
	Arguments       json.RawMessage `json:"arguments" types:"object"`
}

// Export returns the definitions of one virtual host, or of all if only is empty. Each is from one moment. It needs administer.
// It leaves out exclusive and server-named queues, which belong to their connections.
func Export(ctx context.Context, c *client.Client, r *realm.Realm, only string) (*Definitions, error) {
	if _, err := FindHost(r, only); err != nil {
		return nil, err
	}
	d := newDefinitions()
	for _, v := range r.VirtualHosts {
		if only != "" && v.Name != only {
			continue
		}
		t, err := readTopology(ctx, c, v)
		if err != nil {
			return nil, err
		}
		e := exporter{Definitions: d, host: exportedHost{Name: v.Name}, names: map[routing.Target]string{}}
		e.addLivePolicies(t)
		e.addQueues(t)
		e.addExchanges(t)
		e.addBindings(t.AllBindings())
		d.VHosts = append(d.VHosts, e.host)
	}
	slices.Sort(d.LeftOut)
	return d, nil
}

func newDefinitions() *Definitions {
	return &Definitions{
		VHosts: []exportedHost{}, Policies: []exportedPolicy{}, Queues: []exportedQueue{}, Exchanges: []exportedExchange{}, Bindings: []exportedBinding{},
	}
}

// exporter adds one virtual host to a file.
type exporter struct {
	*Definitions
	host  exportedHost
	names map[routing.Target]string // of the queues and exchanges that RabbitMQ will have
	live  topology.PolicySet

	standsIn bool               // for lost policies: see addLostPolicies
	former   topology.PolicySet // those of the old site
}

func (e *exporter) addLivePolicies(t *topology.Topology) {
	e.live = t.Policies()
	for _, p := range e.live {
		switch definition, ok := e.express("policy", p.Name, p.Definition); {
		case !ok:
		case p.Operator:
			value := exportedOperatorPolicy{p.Pattern, p.ApplyTo, p.Priority, definition}
			e.Parameters = append(e.Parameters, exportedParameter{e.host.Name, "operator_policy", p.Name, value})
		default:
			e.Policies = append(e.Policies, exportedPolicy{e.host.Name, p.Name, p.Pattern, p.ApplyTo, p.Priority, definition})
		}
	}
	if kind := t.StatedQueueType(); kind != "" {
		e.host.Metadata = map[string]string{"default_queue_type": kind}
	}
}

// freeName returns a name for the next policy.
func (e *exporter) freeName() string {
	name := fmt.Sprintf("perdure-%d", len(e.Policies)+1)
	for e.live.Find(name, false) != nil {
		name += "-imported"
	}
	return name
}

func (e *exporter) addQueues(t *topology.Topology) {
	const typeKey = "x-queue-type"
	policies, unlimited := map[wire.Table][]string{}, 0
	for _, q := range slices.SortedFunc(t.AllQueues(), func(a, b *topology.Queue) int { return cmp.Compare(a.Name, b.Name) }) {
		if q.Owner != (topology.Owner{}) || strings.HasPrefix(q.Name, queuename.ReservedPrefix) {
			continue
		}
		kind := "classic" // RabbitMQ may have another default
		if q.Quorum {
			kind = "quorum"
		}
		own := slices.DeleteFunc(q.Args.Fields(), func(f wire.Field) bool { return strings.HasPrefix(f.Name, "x-perdure-") })
		args, ok := e.express("queue", q.Name, wire.NewTable(own...).With(wire.Field{Name: typeKey, Value: wire.String(kind)}))
		if !ok {
			continue
		}
		e.names[routing.Target{Name: q.ID}] = q.Name
		e.Queues = append(e.Queues, exportedQueue{e.host.Name, q.Name, q.Durable, q.AutoDelete, args})
		if q.Policy.Get(typeKey).Kind != 0 && e.host.Metadata == nil { // its programs declare it without a type
			e.host.Metadata = map[string]string{"default_queue_type": kind}
		}
		wanted := e.live.Wanted(q)
		policy := wanted.ImportedValues()
		if e.standsIn && q.Effect.Policy != "" && wanted.Effect.Policy == "" {
			policy = q.Values()
		}
		policies[policy] = append(policies[policy], q.Name)
		if q.Quorum && q.DeliveryLimit < 0 && (q.Policy+q.Args).Get("x-delivery-limit").Kind == 0 {
			unlimited++
		}
	}
	e.addPolicies("queues", policies)
	if unlimited > 0 {
		e.Warnings = append(e.Warnings, fmt.Sprintf("virtual host %q has quorum queues without a delivery limit (%d); "+
			"RabbitMQ 4 gives up their messages after 20 deliveries, unless a policy sets delivery-limit to -1", e.host.Name, unlimited))
	}
}

func (e *exporter) addExchanges(t *topology.Topology) {
	policies := map[wire.Table][]string{}
	for _, x := range slices.SortedFunc(t.AllExchanges(), func(a, b *topology.Exchange) int { return cmp.Compare(a.Name, b.Name) }) {
		args, ok := e.express("exchange", x.Name, x.Args)
		if !ok {
			continue
		}
		e.names[routing.Target{Name: x.Name, Exchange: true}] = x.Name
		if x.ID != "" { // the others always exist
			e.Exchanges = append(e.Exchanges, exportedExchange{e.host.Name, x.Name, x.Type, x.Durable, x.AutoDelete, x.Internal, args})
		}
		if x.Effect == (topology.Effect{}) {
			values := cmp.Or(e.formerValues(x), x.Policy)
			policies[values] = append(policies[values], x.Name)
		}
	}
	e.addPolicies("exchanges", policies)
}

// formerValues returns what the policies of the old site gave a lost exchange, unless a present policy matches it.
func (e *exporter) formerValues(x *topology.Exchange) wire.Table {
	if !e.standsIn || x.ID == "" {
		return ""
	}
	if effect, _ := e.live.ForExchange(x.Name, x.Args); effect.Policy != "" {
		return ""
	}
	_, values := e.former.ForExchange(x.Name, x.Args)
	return values
}

// addPolicies gives the values that an import has set to exactly the same names. As arguments, they would make the declarations of programs fail.
func (e *exporter) addPolicies(applyTo string, policies map[wire.Table][]string) {
	delete(policies, "")
	var priority int64
	if e.standsIn {
		priority = -1 // a lost policy wins when the operator sets it again
	}
	for _, policy := range slices.Sorted(maps.Keys(policies)) {
		fields := policy.Fields()
		for i := range fields {
			fields[i].Name = strings.TrimPrefix(fields[i].Name, "x-")
		}
		for names := range slices.Chunk(policies[policy], namesOfPolicy) {
			for i := range names {
				names[i] = regexp.QuoteMeta(names[i])
			}
			e.Policies = append(e.Policies, exportedPolicy{
				VHost: e.host.Name, Name: e.freeName(), Pattern: "^(" + strings.Join(names, "|") + ")$", ApplyTo: applyTo,
				Priority: priority, Definition: amqpview.AppendJSON(nil, wire.Nested(wire.NewTable(fields...))),
			})
		}
	}
}

func (e *exporter) addBindings(all iter.Seq[routing.Binding]) {
	first := len(e.Bindings)
	for b := range all {
		destination, kind := e.names[b.Target], "queue"
		if destination == "" || e.names[routing.Target{Name: b.Source, Exchange: true}] == "" {
			continue
		}
		if b.Target.Exchange {
			kind = "exchange"
		}
		if args, ok := e.express("binding", b.Source+" -> "+destination+" with key "+b.Key, b.Args); ok {
			e.Bindings = append(e.Bindings, exportedBinding{e.host.Name, b.Source, destination, kind, b.Key, args})
		}
	}
	slices.SortFunc(e.Bindings[first:], func(a, b exportedBinding) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Destination, b.Destination), cmp.Compare(a.DestinationType, b.DestinationType),
			cmp.Compare(a.RoutingKey, b.RoutingKey), slices.Compare(a.Arguments, b.Arguments))
	})
}

// express returns the arguments of a thing as JSON. If that would change them or its name, it notes the thing as left out, and reports false.
func (e *exporter) express(kind, name string, args wire.Table) (json.RawMessage, bool) {
	if utf8.ValidString(name) && fitsJSON(wire.Nested(args)) {
		return amqpview.AppendJSON(nil, wire.Nested(args.Sorted())), true
	}
	e.LeftOut = append(e.LeftOut, fmt.Sprintf("%s %q of virtual host %q has a name or an argument that the file cannot have; let its program declare it",
		kind, name, e.host.Name))
	return nil, false
}

func fitsJSON(v wire.Value) bool {
	for name, item := range v.Table().All() {
		if !utf8.ValidString(name) || !fitsJSON(item) {
			return false
		}
	}
	for item := range v.Items() {
		if !fitsJSON(item) {
			return false
		}
	}
	switch v.Plain().Kind {
	case wire.KindString:
		return utf8.ValidString(v.Raw)
	case wire.KindVoid: // rabbitmqctl stops its whole import at a null
		return false
	case wire.KindDouble:
		return json.Valid([]byte(v.String()))
	}
	return v.Kind != wire.KindTime && v.Kind != wire.KindDecimal
}
