// Package vhosts decides what a call means in a virtual host of AMQP, and finds the damage that calls of release 0.4.0 have left there.
//
// A virtual host is made of ordinary stores and durables, so every call can name them. But they only work together. For example, a queue is an entry in
// the topology and a durable. If a call deletes only the durable, publishers still get confirmations for messages that the queue never has.
//
// The invariant: no call of a client separates a queue from its messages, or stores or drops a dead letter without the gateways.
// A call acts on the queue, or its refusal names the command that does.
// The keeper is the identity of the gateways, and may do all but send outdated rules.
//
// The three stores share one log. So the server reads the topology from its own state machine, and needs no gateway for a decision.
//
// The package prevents accidents, and is not a permission. perdure amqp import and delete change the topology from outside, as a gateway does.
// An administrator's own program can do the same.
package vhosts
