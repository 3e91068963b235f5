// Package placement decides which service should lead a cluster: the one that the realm
// definition prefers, or one that spreads the leaders evenly over the servers. Everything
// here is a function of what the servers report, and of the time that the caller gives.
//
// This package is not offered to users, and may change in any version.
//
//	leader of a cluster  ── Sight ──▶ Return.See ──▶ hand over now?
//	leader of the realm  ── Report of every server ──▶ Spread ──▶ Move
//	leader on a slow disk ── DiskReport of the voters ──▶ Disk.Quicker ──▶ heirs
//
// The server asks and acts: see server/internal/control/leaders/spread.go.
package placement
