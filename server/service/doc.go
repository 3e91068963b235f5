// Package service is one persistence service: the state machine of a cluster's
// replica and, while that replica leads, the dispatch of its durables, as one
// deterministic object.
//
// This package is not offered to users, and may change in any version.
//
// It implements [cluster.Machine] and [cluster.Leading]. Applying an entry changes
// the stores, tells the dispatchers which messages were added or settled, and
// answers the clients that wait for a settlement. All of this happens in turns of the
// group. Turns run one at a time, so they may read the pending sets without a lock.
// But a turn need not run on the group's own goroutine: a client's stream or a peer
// connection can run it too.
//
// The state of the machine is replicated. The state of the dispatch (subscribers,
// their credit, unsettled deliveries) is volatile: losing it loses no message and
// acknowledges none.
//
// Each field belongs to the struct that lasts as long as the field must. Each struct
// contains the next one:
//
//	Core             service.go         as long as the replica
//	termState        state_term.go      one term as leader
//	dispatchState    state_dispatch.go  until a load replaces stores
//	durableDispatch  state_durable.go   until its durable is deleted, rewound or otherwise restarted
//
// The service first answers the callers that wait in a struct, and then discards it whole.
//
// A service does not read bodies, write to sockets, or know a clock. It passes
// deliveries to each subscription's Deliver function, which must not block. Package
// server reads the bodies from the log and sends them.
//
// An [Image] is a service's state at one entry. Another goroutine can read and save
// it while the service continues.
package service
