// Package inproc lets a gateway be a client of its own server. A gateway translates another protocol into calls of
// package client. It asks a [Host] who the sender of a request is, and connects within the process in that user's name.
//
// This package is not offered to users, and may change in any version.
//
// The server guards, records and relays these calls like those of every client. No other part knows a gateway.
//
// [Host.Meter] admits the connections and requests of all gateways, so a gateway has no limits of a server of its own.
package inproc
