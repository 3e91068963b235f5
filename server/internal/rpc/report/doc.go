// Package report tells operators how a server is: its status, statistics, events, metrics, readiness and
// diagnosis. It reads the other parts, and changes nothing. /readyz and gRPC's health service report the
// same state.
//
// This package is not offered to users, and may change in any version.
package report
