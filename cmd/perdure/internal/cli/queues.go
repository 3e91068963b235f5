package cli

import (
	"cmp"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/storename"
)

// PlainDurable returns the name under which people know a durable of a virtual host, and what it holds: "queue", "dead letters" or "delayed".
// For any other durable, it returns the durable's own name and "".
func PlainDurable(store, durable string) (name, kind string) {
	if !storename.MayHaveQueues(store) {
		return durable, ""
	}
	if queue, id := queuename.Split(durable); id != "" {
		return queue, "queue"
	}
	if durable == deadletter.DelayedName {
		return durable, "delayed"
	}
	if b, ok := deadletter.Parse(durable); ok {
		return b.From + " -> " + cmp.Or(b.To, "(no route)"), "dead letters"
	}
	return durable, ""
}
