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
package vhost
