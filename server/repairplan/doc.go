// Package repairplan decides how a server repairs its clusters, and in which order. A wrong order loses confirmed messages.
//
// This package is not offered to users, and may change in any version.
//
// It is a core. Each repair is a struct with the realm's view of a cluster, and the facts that the server has gathered. Its method
// Next returns one [Action]. The shell carries that out, records what it has learned, and calls Next again, until the action is
// [Done] or [Wait]. A question to other servers is an action too, so no repair asks more than it needs.
//
//	Return    a service gets a new replica, or ends one that cannot work
//	Forming   a cluster without a majority begins its next epoch
//	Resize    a cluster gets other services, or moves its votes to another site
//	Copies    a server deletes the copies that no service has any more
//
// For example, a server has lost its disk. Return says AskForReplica, and the leader gives one. If no leader answers, it says
// AskMembers twice, and then Wait or FormAgain.
//
// Package server/internal/control/repair is the shell of a server. The simulator has its own.
package repairplan
