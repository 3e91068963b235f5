// Package memory keeps a server from running out of memory.
//
// All replicas of a cluster hold the same state. So a backlog that outgrows the memory would kill them together, and
// again at each start. A [Guard] compares the live heap with the limit, and derives a [Stage]. Servers tell each other
// their stage as they tell of full disks, and leaders refuse messages before they propose them.
//
// The guard never changes what a replica applies, and never refuses a request that frees memory. Only measurements decide the
// stage. The estimates of stores decide which stores refuse first.
//
// For example, a server has 1000 MiB, and a durable of store orders has lost its subscriber. At 400 MiB the status names
// the durable. At 500 MiB orders refuses messages, and small stores continue. Below 450 MiB orders takes messages again.
package memory
