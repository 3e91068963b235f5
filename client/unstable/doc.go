// Package unstable has two options and two calls of the client that only the AMQP gateway needs.
//
// This package is not offered to users, and may change in any version.
//
// Add what a gateway needs here, as an argument or a result. Do not export it from package client, or pass it in a context.
package unstable
