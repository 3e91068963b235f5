// Package delay puts distance between servers on one machine. A server listens behind a
// proxy, and the other servers dial the proxy, which holds all bytes for half a round trip
// in each direction. That needs no privileges, and works for every protocol over TCP.
//
// A proxy never delivers early. It delivers late by the time that its process takes to
// wake up, which grows when all processors are busy. It runs in the process that makes
// the load, so its processor time is not part of the servers' figure.
//
// It does not limit bandwidth, lose bytes or delay the opening of a connection.
package delay
