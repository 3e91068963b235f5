package topology

import (
	"errors"
	"strings"

	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// ErrAgain says that an operation has made only a part of its changes, because the Editor is full. Store them, and repeat the operation.
var ErrAgain = errors.New("the change needs a further step")

// NativePrefix begins the names of exchanges and queues that stand for an endpoint or a durable.
const NativePrefix = "perdure:"

// Reserved reports whether no client may create a queue or an exchange with a name.
func Reserved(name string) bool {
	return name == "" || strings.HasPrefix(name, queuename.ReservedPrefix) || strings.HasPrefix(name, NativePrefix)
}

// Editor tries changes on a topology. Each operation sees those before it. An operation that fails has changed nothing, except with [ErrAgain].
// All other errors are of type *wire.Error, [ExclusiveConflict] or [Undecided].
type Editor struct {
	*Topology
	// Self is the id of the gateway that makes the changes.
	Self string
	// Abandons says that clients do not leave on purpose: their gateway stops, or is lost.
	Abandons    bool
	newID       func() string
	undo        Changes
	size, edits int
}

// Edit begins changes in the name of a gateway. newID returns an id that no entry ever had. Nothing else may use the topology until Finish.
func (t *Topology) Edit(self string, newID func() string) *Editor {
	return &Editor{Topology: t, Self: self, newID: newID, undo: Changes{}}
}

// Finish returns the changes, and gives the topology its former state again.
func (e *Editor) Finish() Changes {
	changes := Changes{}
	for key, old := range e.undo {
		if now := e.entries[key]; now != old {
			changes[key] = now
		}
	}
	e.Apply(e.undo)
	return changes
}

// Edits returns how many entries the operations have set or deleted.
func (e *Editor) Edits() int { return e.edits }

// Full reports whether further operations must wait for the next Editor.
func (e *Editor) Full() bool { return len(e.undo) >= stepKeys || e.size >= stepBytes }

func (e *Editor) put(key, value string) {
	if _, ok := e.undo[key]; !ok {
		e.undo[key] = e.entries[key]
	}
	e.size, e.edits = e.size+len(value), e.edits+1
	e.set(key, value)
}

// room returns an error unless one more entry with these arguments fits.
func (t *Topology) room(args wire.Table) error {
	if len(args) > MaxArguments {
		return wire.Errorf(wire.PreconditionFailed, "the arguments have %d bytes, and may have %d", len(args), MaxArguments)
	}
	if t.bytes >= MaxBytes {
		return wire.Errorf(wire.PreconditionFailed, "the queues, exchanges, bindings and consumers of vhost '%s' take %d MiB, which is the limit; "+
			"delete some, or use more virtual hosts", t.name, MaxBytes>>20)
	}
	return nil
}

// describe names a queue or an exchange as RabbitMQ's errors do. Some frameworks look for these words.
func (t *Topology) describe(kind, name string) string {
	return kind + " '" + name + "' in vhost '" + t.name + "'"
}

// Missing returns the error for a "queue" or an "exchange" that does not exist.
func (t *Topology) Missing(kind, name string) error {
	return wire.Errorf(wire.NotFound, "no %s", t.describe(kind, name))
}

// AddGateway gives the editor's gateway its entry.
func (e *Editor) AddGateway(server string) {
	e.put(GatewayPrefix+e.Self, encode((&Gateway{Server: server, Answers: true}).fields()))
}
