package topcmd

import (
	"cmp"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/storename"
)

// outerStores returns the stores without the inner ones of virtual hosts. An inner store stays if the user has asked for it alone.
func outerStores(all []client.StoreStats) []client.StoreStats {
	return storename.WithoutInner(all, func(s client.StoreStats) string { return s.Name })
}

// forPeople returns the name and the type under which a terminal shows a durable.
func forPeople(store, durable, kind string) (string, string) {
	if !storename.MayHaveQueues(store) {
		return durable, kind
	}
	if queue, id := queuename.Split(durable); id != "" {
		return queue, "queue"
	}
	if durable == deadletter.DelayedName {
		return durable, "delayed"
	}
	if t, ok := deadletter.Parse(durable); ok {
		return t.From + " -> " + cmp.Or(t.To, "(no route)"), "dead letters"
	}
	return durable, kind
}
