// Package health judges whether a realm needs attention, and says what to do. The commands perdure cluster
// health and perdure status --check use it, and so does GET /health of the HTTP API.
//
// A cluster is healthy if it has a leader, all its services run and are up to date, and it is not suspended
// and reports no problem, such as a full disk. A realm is healthy if its clusters are, every server that it
// needs answers, every core server helps to keep the definition, and no durable has stuck keys.
//
// New dead letters are a [Notice], and so is a backlog that is stuck, paused or without a subscriber. The servers
// do their job then, so the realm stays healthy, and maintenance can continue. The console is green only without
// notices. [Backlog.State] judges a durable, and also a queue of AMQP.
//
// [Examine] judges the whole realm. [Check] judges only clusters, and can wait until they are healthy: call
// it between the steps of a rolling restart. [Judge] and [Attention] serve programs that also show the
// status, which they get from [Status].
//
// Under load a service always lacks the newest entries. It counts as behind only if it lacks entries that
// were committed half a second earlier. So a judgement can take two requests for the status.
//
// The keys of the results in JSON are stable. Their texts are for people and may change.
package health
