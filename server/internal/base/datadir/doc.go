// Package datadir keeps what a server's data directory holds: the identity of the server, the log engines
// with the copies of its replicas, and the seats that new replicas have taken over.
//
// This package is not offered to users, and may change in any version.
//
// It records each copy and seat before anything uses it. So an empty directory, or an empty engine, never
// takes the place of one that held data.
package datadir
