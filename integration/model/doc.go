// Package model judges what a cluster did. It knows the rules of the system in
// their plainest form (a map for a pending set, a list for the log) and nothing
// of the code that it judges: it imports none of it.
//
// This package is not offered to users, and may change in any version.
//
// A [Judge] gets every event as it happens, and keeps the first violation of a rule. It
// has four parts, each with its own rules:
//
//   - the log: one leader per term, one content per index, no step backwards;
//   - the [Machine]: the state that follows from the log, computed from its beginning;
//   - publishing: the answers to publishers agree with the log;
//   - delivery: which subscriber may hold a message, the order, and the counts.
//
// Numbers name everything: replicas, stores, durables, subscriptions. A message
// is known by a number that its publisher drew, unique in a run, and by the sum
// of its content.
//
// A Judge is not safe for concurrent use.
package model
