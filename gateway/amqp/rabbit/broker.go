package rabbit

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/internal/amqp/queuename"
)

// Broker is what a file defines.
type Broker struct {
	Hosts   []*Host // by name
	LeftOut []Omission

	file *file
	only string // the virtual host that Read has got
}

// Host is a virtual host.
type Host struct {
	Name        string
	Definitions []amqp.Definition // policies, then exchanges, then queues, then bindings
	LeftOut     []Omission
	Warnings    []string

	defaultType string
	policies    amqp.FilePolicies
}

// Omission is something that an import does not carry over.
type Omission struct {
	VHost string `json:"vhost,omitempty"`
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	Why   string `json:"why"`
	Do    string `json:"do"`
}

// ChangesDelivery reports whether messages would flow differently without the thing.
func (o Omission) ChangesDelivery() bool {
	return !slices.Contains([]string{"user", "permission", "topic permission", "limit"}, o.Kind)
}

// Read reads an export. If vhost is not empty, it takes that virtual host from the export of a broker, or renames that of an export of one.
func Read(data []byte, vhost string) (*Broker, error) {
	f, err := parse(data)
	if err != nil {
		return nil, err
	}
	r := &reader{file: f, only: vhost, hosts: map[string]*Host{}}
	r.readHosts()
	r.readAccess()
	r.readPolicies()
	r.readParameters()
	r.readExchanges()
	r.readQueues()
	r.readBindings()
	names := slices.Sorted(maps.Keys(r.hosts))
	if r.err != nil {
		return nil, r.err
	} else if vhost != "" && r.hosts[vhost] == nil && len(names) > 0 {
		return nil, fmt.Errorf("the file has no virtual host %q; it has %q", vhost, names)
	}
	b := &Broker{LeftOut: r.leftOut, file: f, only: vhost}
	for _, name := range names {
		if vhost == "" || name == vhost {
			r.hosts[name].addDefaultType()
			r.hosts[name].warn()
			b.Hosts = append(b.Hosts, r.hosts[name])
		}
	}
	return b, nil
}

type reader struct {
	*file
	only    string
	hosts   map[string]*Host
	leftOut []Omission
	err     error // the first one
}

func (r *reader) failf(format string, args ...any) {
	r.err = cmp.Or(r.err, fmt.Errorf(format, args...))
}

// host returns the virtual host of an entry, and whether the import takes it.
func (r *reader) host(name string) (h *Host, taken bool) {
	if name = cmp.Or(name, r.only, r.Original); name == "" {
		r.err = cmp.Or(r.err, errors.New("the file does not say to which virtual host its definitions belong; name that with --vhost"))
	}
	if r.hosts[name] == nil {
		r.hosts[name] = &Host{Name: name, defaultType: defaultType(r.Metadata)}
	}
	return r.hosts[name], r.only == "" || r.only == name
}

func (h *Host) omit(kind, name, why, do string) {
	h.LeftOut = append(h.LeftOut, Omission{h.Name, kind, name, why, do})
}

func (r *reader) readHosts() {
	for i, v := range r.VHosts {
		if cmp.Or(v.Name, r.only, r.Original) == "" {
			r.failf("%s: entry %d of vhosts has no name; give it one, or remove it", r.placeOfHost(i), i+1)
			return
		}
		h, _ := r.host(v.Name)
		h.defaultType = cmp.Or(defaultType(v.Metadata), v.DefaultQueueType)
	}
}

func (r *reader) readAccess() {
	for _, u := range r.Users {
		r.leftOut = append(r.leftOut, Omission{Kind: "user", Name: u.Name, Why: withoutLogins, Do: askForLogins})
	}
	for _, p := range r.Permissions {
		h, _ := r.host(p.VHost)
		h.omit("permission", p.User, withoutLogins, askForLogins)
	}
	for _, p := range r.TopicPermissions {
		h, _ := r.host(p.VHost)
		h.omit("topic permission", p.User+" on "+p.Exchange, "Perdure has no permissions for routing keys",
			"give topics that need their own permissions a virtual host of their own")
	}
}

func (r *reader) readPolicies() {
	for i := range r.Policies {
		if h, taken := r.host(r.Policies[i].VHost); taken {
			r.add(h, &r.Policies[i], amqp.KindPolicy)
		}
	}
}

func (r *reader) readParameters() {
	for _, p := range r.Parameters {
		switch h, taken := r.host(p.VHost); {
		case !taken:
		case p.Component == "operator_policy":
			operator := new(policy)
			if err := decode(p.Value, operator); err != nil {
				r.failf("the value of operator policy %q: %w", p.Name, err)
			}
			operator.Name = p.Name
			r.add(h, operator, amqp.KindOperatorPolicy)
		case p.Component == "vhost-limits":
			h.omit("limit", p.Name, "a virtual host has no limits of its own on connections and queues", "limit its messages with byte_limit")
		case p.Component == "shovel":
			h.omit("shovel", p.Name, "Perdure has no shovels", "bind the exchanges to each other, or run a program that moves the messages")
		case strings.HasPrefix(p.Component, "federation"):
			h.omit("federation upstream", p.Name, "Perdure has no federation", "connect the programs to one realm, or run one that moves the messages")
		default:
			h.omit("parameter", p.Component+" "+p.Name, "Perdure has no plugins", "find out whether your programs need it")
		}
	}
}

// definition returns a queue or an exchange without its policy.
func (r *reader) definition(kind string, i int, x resource) amqp.Definition {
	args, err := table(x.Arguments)
	if err != nil {
		r.failf("%s %q: its arguments %w", kind, x.Name, err)
		args = map[string]any{}
	}
	if x.Name == "" && (kind == "queue" || x.Type != "direct") {
		r.failf("entry %d of %ss has no name", i+1, kind)
	}
	return amqp.Definition{
		Kind: kind, Name: x.Name, Type: x.Type, Durable: x.Durable == nil || *x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: args,
	}
}

func (r *reader) readExchanges() {
	for i, x := range r.Exchanges {
		// RabbitMQ makes the default exchange and those for its logs by itself. The import names the bindings of the latter.
		if h, taken := r.host(x.VHost); taken {
			if d := r.definition("exchange", i, x); d.Name != "" && !strings.HasPrefix(d.Name, "amq.rabbitmq.") {
				h.applyToExchange(&d)
				h.Definitions = append(h.Definitions, d)
			}
		}
	}
}

func (r *reader) readQueues() {
	for i, x := range r.Queues {
		if h, taken := r.host(x.VHost); taken {
			d := r.definition("queue", i, x)
			if kind, given := d.Arguments["x-queue-type"]; given {
				d.Type, _ = kind.(string)
			} else {
				d.Type = h.queueType(&d)
				if d.Type != "classic" || h.defaultType == "quorum" {
					d.Arguments["x-queue-type"] = d.Type
				}
			}
			h.applyToQueue(&d)
			h.Definitions = append(h.Definitions, d)
		}
	}
}

// queueType returns the type of a queue without x-queue-type. Some versions export the name of its module, such as rabbit_quorum_queue.
func (h *Host) queueType(d *amqp.Definition) string {
	if d.Type != "" {
		return strings.TrimSuffix(strings.TrimPrefix(d.Type, "rabbit_"), "_queue")
	}
	if d.Durable && !d.AutoDelete && (h.defaultType == "quorum" || h.defaultType == "stream") {
		return h.defaultType
	}
	return "classic"
}

func (r *reader) readBindings() {
	for i, b := range r.Bindings {
		h, taken := r.host(b.VHost)
		args, err := table(b.Arguments)
		switch {
		case !taken:
		case err != nil:
			r.failf("entry %d of bindings: its arguments %w", i+1, err)
		case b.Destination == "" || b.DestinationType != "queue" && b.DestinationType != "exchange":
			r.failf("entry %d of bindings needs a destination, and the destination_type queue or exchange", i+1)
		case b.Source != "" || b.Key != b.Destination: // each queue has its binding from the default exchange
			h.Definitions = append(h.Definitions,
				amqp.Definition{Kind: "binding", Source: b.Source, Key: b.Key, Name: b.Destination, Type: b.DestinationType, Arguments: args})
		}
	}
}

// warn names what the import carries over only in part.
func (h *Host) warn() {
	for _, name := range h.missingExchanges() {
		h.Warnings = append(h.Warnings, fmt.Sprintf("the file uses the exchange %q, and does not define it; "+
			"rabbitmqctl exports no internal exchanges, and the management UI does", name))
	}
	if slices.ContainsFunc(h.Definitions, func(d amqp.Definition) bool {
		return d.Kind == "queue" && d.Type == "quorum" && d.Arguments["x-delivery-limit"] == nil && d.Policy["x-delivery-limit"] == nil
	}) {
		h.Warnings = append(h.Warnings, "a quorum queue without a delivery limit gets RabbitMQ's 20 only with a dead letter exchange, "+
			"in a new virtual host or with quorum_defaults: rabbitmq; a policy with delivery-limit can set one")
	}
	slices.Sort(h.Warnings)
	h.Warnings = slices.Compact(h.Warnings)
}

// missingExchanges returns the exchanges that the definitions name and lack. The gateway would drop dead letters and unroutable messages for them.
func (h *Host) missingExchanges() []string {
	used := map[string]bool{}
	use := func(v any) {
		if name, _ := v.(string); name != "" && !strings.HasPrefix(name, queuename.ReservedPrefix) {
			used[name] = true
		}
	}
	for _, d := range h.Definitions {
		if use(d.Source); d.Kind != "binding" {
			key := map[string]string{"queue": "x-" + deadExchange, "exchange": alternateExchange}[d.Kind]
			use(d.Arguments[key])
			use(d.Policy[key])
		}
	}
	for _, d := range h.Definitions {
		if d.Kind == "exchange" {
			delete(used, d.Name)
		}
	}
	return slices.Collect(maps.Keys(used))
}
