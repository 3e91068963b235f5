// Package vhost keeps one virtual host in its three stores, through a client.
//
// A [Host] follows the map of the topology, and has a cache of it. Each change is one transaction, which also sets the key "head" to a new
// value, on the condition that this key has not changed. [Host.Await] reads that key, and waits until the cache has it. So a caller
// sees every change that any gateway had confirmed before.
//
// The cluster deletes keys after it has stored the values of a transaction. So each transaction also lists its deleted keys under the key "removed",
// and the cache takes a whole transaction when it sees the head.
//
// Gateways that compete for the head commit in the order of a waitlist, whose keys begin with "waiting/".
//
// The gateways of a virtual host form a group. Its active member sweeps, and moves dead letters. The group only detects failures:
// each step of the sweeper is a change of the topology, so a wrong suspicion closes connections, and breaks no rule.
//
// A copy is a stored message for some queues. A letter is a dead letter. The stored entries call a gateway "door".
//
// # Files
//
//	host.go, cache.go      open the virtual host, and follow its topology; version.go refuses one of a newer release
//	change*.go             change the topology
//	routes_revision.go     the condition of an optimistic publish
//	queue*.go              declare, count, purge and delete queues; durables.go describes many at once
//	queue_arguments.go     turns the arguments of a queue into the rules of its durable
//	exclusive_owner.go     finds out whether the owner of an exclusive queue or consumer still lives
//	policy*.go             apply policies to existing queues
//	message*.go            convert between AMQP messages and stored ones
//	deadletter.go          x-death, and the route of a dead letter
//	deadletter_worker.go   the loop that receives dead letters; read it first
//	deadletter_move.go     decides whether a dead letter moves now, waits in a buffer, or is dropped
//	deadletter_retry.go    decides when a waiting one moves
//	deadletter_buffers.go  creates, finds and deletes the buffers; deadletter_counts.go counts their letters
//	delayed.go             the messages of delayed exchanges
//	sweep*.go              remove expired queues, and the entries of dead gateways
package vhost
