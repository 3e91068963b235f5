// Package hook connects package client with package unstable.
//
// Each exported name of package client is a promise to users, so the calls for gateways are unexported there. This package
// passes them on. It cannot import client, so it holds them without their types.
//
// The invariant: client sets each function once, in its init, and unstable asserts each type when the program starts. For example,
// a new parameter on only one side makes every test of the AMQP gateway panic at once.
package hook
