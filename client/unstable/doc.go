// Package unstable has the options and calls of the client that only gateways need.
//
// This package is not offered to users, and may change in any version.
//
// Add what a gateway needs here, as an argument or a result. Do not export it from package client, or pass it in a context.
package unstable
