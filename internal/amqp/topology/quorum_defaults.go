package topology

import "github.com/perdure/perdure/internal/amqp/wire"

// A quorum queue gets RabbitMQ's defaults when it is created, or never: its entry and the rules of its durable must agree.
// An argument records that.
const (
	rabbitDefaults      = "x-perdure-rabbitmq-defaults"
	quorumLevels        = 2
	quorumDeliveryLimit = 20
)

// WithDefaults returns the declaration for a virtual host that gives RabbitMQ's defaults, or none.
func (d Declaration) WithDefaults(rabbit bool) *Declaration {
	if d.Args.Get(rabbitDefaults).Kind != 0 { // only the virtual host decides
		d.Args = d.Args.Without(rabbitDefaults)
	}
	if rabbit && queueType(d.Args) == quorum {
		d.Args = d.Args.With(wire.Field{Name: rabbitDefaults, Value: wire.Bool(true)})
	}
	return &d
}

// Recent reports whether a release after 0.4.0 has made the first change of the topology. Only such a virtual host gets RabbitMQ's
// defaults without a key in its definition. The definition cannot tell: a restore applies the same text as a new realm does.
func (t *Topology) Recent() bool { return t.entries[recentKey] != "" }

// MarkRecent belongs into the first change of a topology.
func (e *Editor) MarkRecent() { e.put(recentKey, encode([]entryField{{"recent", new(true)}})) }
