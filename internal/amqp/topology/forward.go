package topology

import "github.com/perdure/perdure/internal/amqp/queuename"

// QueueOf returns the id in the name of a queue's durable, and the gateway that has made it. Both are "" for another durable.
func QueueOf(durable string) (id, gateway string) {
	id = queuename.IDOf(durable)
	return id, queuename.GatewayOf(id)
}

// NameIn returns the name of a queue, as far as its durable has it.
func NameIn(durable string) string {
	name, _ := queuename.Split(durable)
	return name
}
