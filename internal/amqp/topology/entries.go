package topology

import (
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// Gateway is the entry of a gateway, which may own consumers and exclusive queues. It loses them with its entry, and then takes a new id.
type Gateway struct {
	ID, Server string
	Answers    bool // it answers the questions of [Editor.Ask]; a gateway of release 0.4.0 does not
}

// Owner is a connection. The zero Owner stands for none.
type Owner struct {
	Gateway    string
	Connection int64
}

// Exchange is an exchange. Those that always exist have no ID.
type Exchange struct {
	ID, Name, Type                string
	Durable, AutoDelete, Internal bool
	Args                          wire.Table
	Policy                        wire.Table // as for a queue. Only the values of an import are stored
	Effect                        Effect     // follows from the policies
	Abandoned                     bool       // it has auto-delete, and its last binding was lost with a gateway
}

// Queue is a queue. Nobody changes the values that a Topology returns.
type Queue struct {
	ID, Name            string
	Durable, AutoDelete bool
	Owner               Owner // of an exclusive queue
	Args                wire.Table
	Policy              wire.Table // arguments from policies or an import. They come before Args, and no declaration must repeat them
	Governed            bool       // Policy follows the policies, and no longer an import
	Inherited           wire.Table // while Governed: the values of an import that no policy has replaced
	Effect              Effect     // of the policies that a gateway has applied last
	Hindrance           string     // why Policy lacks a part of that effect
	Uses                int64      // rises whenever x-expires begins again
	Gone                bool
	Unless              int64 // if above 0: the queue is to be deleted, unless its durable has ever got this many messages
	Asked               int64 // see ExclusiveConflict
	Abandoned           bool  // it has auto-delete, and its last consumer was lost with a gateway
	DroppedLetters      int64 // how many of its dead letters had no route, and were deleted
	Settings                  // from Policy and Args
}

// Consumer is a consumer of a queue.
type Consumer struct {
	ID, Queue        string // ids
	Owner            Owner
	Name             string // of the connection
	Channel          int64
	Tag              string
	Exclusive, NoAck bool
	Prefetch         int64
	Turn             int64 // of a queue's consumers, the one with the lowest turn is the single active one
	Asked            int64 // see ExclusiveConflict
}

// entryField is a field of an entry. at points to a string, a bool, an int64 or a wire.Table.
type entryField struct {
	name string
	at   any
}

func (g *Gateway) fields() []entryField {
	return []entryField{{"server", &g.Server}, {"answers", &g.Answers}}
}

func (x *Exchange) fields() []entryField {
	imported := &x.Policy
	if x.Effect != (Effect{}) {
		imported = new(wire.Table)
	}
	return []entryField{
		{"name", &x.Name}, {"type", &x.Type}, {"durable", &x.Durable}, {"auto-delete", &x.AutoDelete}, {"internal", &x.Internal},
		{"args", &x.Args}, {"policy", imported}, {"abandoned", &x.Abandoned},
	}
}

func (q *Queue) fields() []entryField {
	return []entryField{
		{"name", &q.Name}, {"durable", &q.Durable}, {"auto-delete", &q.AutoDelete}, {"door", &q.Owner.Gateway}, {"connection", &q.Owner.Connection},
		{"args", &q.Args}, {"policy", &q.Policy}, {"uses", &q.Uses}, {"gone", &q.Gone}, {"unless", &q.Unless},
		{"asked", &q.Asked}, {"abandoned", &q.Abandoned}, {"dropped", &q.DroppedLetters},
		{"governed", &q.Governed}, {"policy-name", &q.Effect.Policy}, {"operator-policy", &q.Effect.OperatorPolicy},
		{"definition", &q.Effect.Definition}, {"hindrance", &q.Hindrance}, {"inherited", &q.Inherited},
	}
}

func bindingFields(b *routing.Binding) []entryField {
	return []entryField{{"source", &b.Source}, {"target", &b.Target.Name}, {"to-exchange", &b.Target.Exchange}, {"key", &b.Key}, {"args", &b.Args}}
}

func (c *Consumer) fields() []entryField {
	return []entryField{
		{"queue", &c.Queue}, {"door", &c.Owner.Gateway}, {"connection", &c.Owner.Connection}, {"name", &c.Name}, {"channel", &c.Channel}, {"tag", &c.Tag},
		{"exclusive", &c.Exclusive}, {"no-ack", &c.NoAck}, {"prefetch", &c.Prefetch}, {"turn", &c.Turn}, {"asked", &c.Asked},
	}
}

// encode returns the value of an entry. It has the first field always, so it is never empty.
func encode(fields []entryField) string {
	table := make([]wire.Field, 0, len(fields))
	for i, f := range fields {
		var v wire.Value
		var zero bool
		switch at := f.at.(type) {
		case *string:
			v, zero = wire.String(*at), *at == ""
		case *bool:
			v, zero = wire.Bool(*at), !*at
		case *int64:
			v, zero = wire.Int(*at), *at == 0
		case *wire.Table:
			v, zero = wire.Nested(*at), *at == ""
		}
		if i == 0 || !zero {
			table = append(table, wire.Field{Name: f.name, Value: v})
		}
	}
	return string(wire.NewTable(table...))
}

func decode(value string, fields []entryField) {
	for _, f := range fields {
		switch v := wire.Table(value).Get(f.name); at := f.at.(type) {
		case *string:
			*at, _ = v.Text()
		case *bool:
			*at = v.True()
		case *int64:
			*at, _ = v.Int()
		case *wire.Table:
			*at = v.Table()
		}
	}
}

// DecodeQueue reads the entry of a queue. It accepts any bytes, because a client may have written them.
// A field is zero if it is missing, has another type, or follows a malformed field.
func DecodeQueue(id, value string) *Queue {
	q := &Queue{ID: id}
	decode(value, q.fields())
	q.Settings = settingsOf(q.Policy + q.Args)
	return q
}

// DurableName returns the name of the queue's durable.
func (q *Queue) DurableName() string { return queuename.Durable(q.Name, q.ID) }

// QueueFor returns the queue of a durable, also if that is gone. A recovery after a promotion may bring the name of a durable
// that this site never had. It stands for the queue that has its queue's name now.
func (t *Topology) QueueFor(durable string) *Queue {
	id := queuename.IDOf(durable)
	if q := t.QueueByID(id); q != nil || id == "" {
		return q
	}
	if q := t.named[queuename.StemOf(durable)]; q != nil { // the name of a queue may look like an escaped one
		return q
	}
	name, _ := queuename.Split(durable)
	return t.named[name]
}
