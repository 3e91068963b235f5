// Package admin has the handlers with which operators manage stores, durables, dead letters, clusters,
// saved states, clients and this server. It keeps no state of its own. A request about a cluster with
// several parts goes to the leader of each: see classes.go.
//
// This package is not offered to users, and may change in any version.
package admin
