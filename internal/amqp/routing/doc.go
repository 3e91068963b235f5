// Package routing finds the queues that get a message. A [Router] is a value: it does no I/O, and equal calls give equal answers.
//
// The cost of a route follows the bindings that match, and not all that exist. Only an exchange of the type Headers or Hash compares a message
// with each of its bindings. A [Budget] bounds that cost.
package routing
