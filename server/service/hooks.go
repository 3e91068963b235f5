package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// Hooks are the calls from a service to its server. They run in turns of the group, and must not block.
// [New] gives them defaults, which the server may replace before it starts the group.
type Hooks struct {
	// OnLead runs when the service begins to lead.
	OnLead func()
	// OnSuspend runs when this replica learns that the cluster was suspended or resumed.
	OnSuspend func(suspended bool)
	// OnReadOnly runs when this replica learns which stores are read-only since an entry.
	OnReadOnly func(entry uint64, stores []store.ReadOnlyStore)
	// OnApplied runs after the machine has applied an entry. It gets the result of each command, and must
	// keep neither argument.
	OnApplied func(e cluster.Entry, results []store.Result)
	// OnThin runs on the leader for each new batch that is [store.Thin]. The batch begins at offset in the
	// entry at index. OnThin must not keep the batch.
	OnThin func(index uint64, offset uint32, batch []byte)
	// OnUnused runs on the leader for each durable that its durable_ttl has deleted.
	OnUnused func(store.Unused)

	// OnUnread runs when there is work for NextUnread.
	OnUnread func()
	// OnReplay runs when the service leads and durables were rewound.
	OnReplay func()
	// OnFailed runs when there are failed messages for NextFailures.
	OnFailed func()
	// OnPinned runs when there is work for NextSparse.
	OnPinned func()

	// Patience returns the cluster's client_timeout in nanoseconds.
	Patience func() int64

	// Hasty plants a bug for a simulation; see [dispatch.Rules].
	Hasty bool
	// Disorderly plants another one: under a new leader, later messages always pass the withheld ones.
	Disorderly bool
}

// defaultHooks are those of a service that has no server around it.
var defaultHooks = Hooks{
	OnLead:     func() {},
	OnSuspend:  func(bool) {},
	OnReadOnly: func(uint64, []store.ReadOnlyStore) {},
	OnApplied:  func(cluster.Entry, []store.Result) {},
	OnThin:     func(uint64, uint32, []byte) {},
	OnUnused:   func(store.Unused) {},
	OnUnread:   func() {},
	OnReplay:   func() {},
	OnFailed:   func() {},
	OnPinned:   func() {},
	Patience:   func() int64 { return defaultPatience },
}
