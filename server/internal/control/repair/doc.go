// Package repair brings the replicas of clusters to what the definition says. It gets new replicas for
// those that may have forgotten something, changes the members of a cluster, and forms a cluster again
// that has lost its majority. It deletes copies that no service has any more, and first sets their
// messages aside if the realm may have lost them.
//
// This package is not offered to users, and may change in any version.
//
// Package repairplan has the decisions, and this package is its shell. The reconciler calls [Repairer.Pass] once in each of its passes.
// Work that waits for other servers runs in the background.
package repair
