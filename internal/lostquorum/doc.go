// Package lostquorum decides whether a cluster can have a leader again, and from which replica it is formed
// again if it cannot. A wrong decision loses confirmed messages. The package is a core: it knows only the
// seats of the cluster, and what their servers have said at one moment.
//
// Package server/repairplan acts on its answers.
package lostquorum
