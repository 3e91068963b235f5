// Package sim runs whole clusters in one goroutine, from one seed, with faults of
// the network, the processes, the disks and the clocks.
//
// This package is not offered to users, and may change in any version.
//
// All decisions are made by real code: [cluster.Replica] with Raft inside,
// [service.Core] with the state machine, sessions and dispatch, messages and
// matchers, and [flow.Credit] in each subscriber. These parts are simulated: the shell around a replica (shell.go does
// what cluster.Group does, in the same order), the network between servers, disks
// (clustertest.MemLog, which knows what would survive which crash), clocks, and
// clients. The clients follow the protocol: publishers with sessions and windows,
// subscribers with acknowledgements and reconnects.
//
// Time is virtual. A run consists of steps. Each step lets a little time pass, runs
// the events that are due, and then performs one action of a client or one fault.
// The seed decides which faults there are, and how often, so that some runs have
// few and some have all (swarm testing). At the end all faults are healed. Then the
// cluster must come to rest with all messages delivered.
//
// Some runs lose the data of a majority at once. Then the cluster begins its next epoch,
// by itself or because an operator forces a quorum (epoch.go, members.go). The new
// replicas load what the most advanced old one had (inherit.go), and continue with higher
// ids (fork.go). A new judge is told the entries of that replica (told.go), so it expects
// exactly that state, and knows nothing of entries that were lost. The real package
// repairplan decides, also when a resize ends. Its server may fail after it has ended the old replicas.
//
// Some clusters have read replicas (reader.go), and readers ask random replicas to confirm
// that they have everything (read.go).
//
// In some clusters the messages of one durable expire, and wait after a failed delivery, and
// another durable may have only so many.
//
// All that is the workload [Streams]. The workload [Kinds] has other clients, with the same
// replicas and faults: ordering by key, dead letters, replays, transactions, publish keys, last values and a map.
// In two of three seeds, its workers keep their messages from one stream to the next (kinds_holder.go).
// In every other seed, some take messages under leases instead (kinds_taker.go).
// Its files begin with "kinds". The workload [Groups] builds on it, with a lock, groups and standbys.
// The workload [Queues] adds priorities, expiry and limits to it, and changes these rules. Its files begin with "queues".
//
// The workload [Defaults] takes its rules from a document that names no deletion, as package realm completes it.
// It checks that each confirmed message is acknowledged, pending, retained or a dead letter. Its files begin with "defaults".
//
// The workload [Links] has several clusters, and links between their stores. It runs the real state machines and
// [forward.Sender], but no Raft: a cluster is its committed log and its leader. Streams break, commands come late,
// and deposed leaders continue to send. Stores are moved, restored, purged and made again, and clusters lose their
// last entries. Its files begin with "links", and it has a judge of its own.
//
// The workload [Sites] has one cluster in two sites, with real replicas, state machines and [promotion.Decide].
// An operator switches, releases and promotes, while servers crash and the WAN is cut. The realm group and the
// servers' decisions are simulated. Its files begin with "sites", and it has a judge of its own too.
//
// Package model checks the run while it happens. The same seed gives the same run,
// to the last event; compare [Result.Hash] to see that. A failed run prints the
// command that repeats it.
//
// The simulation does not test the real disk engines (cluster/clustertest and
// cluster/raftlog do), the real shell around a replica, or anything that depends on
// goroutines.
package sim
