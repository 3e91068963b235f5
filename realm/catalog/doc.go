// Package catalog is the replicated state of the realm group: every revision of the
// definition, and the ids of everything that is defined.
//
// This package is not offered to users, and may change in any version.
//
// Clusters, stores, static durables, endpoints and servers have names in the
// definition and ids everywhere else. An id is assigned when a name first appears,
// and is never reused. If something is deleted and defined again, it gets a new id,
// so that old data cannot be mistaken for it. That also holds for a server that was removed,
// and for a realm group that is formed again from an old record: see [View.Succeed].
//
// Each service of a new cluster gets a replica id. The data directory of that
// replica claims the id with a random tag. If a directory has another tag, the old
// directory was wiped, and the new one must not act as the old replica.
//
// # Deterministic
//
// [Machine] is driven by the committed entries of the realm group's log, on every core
// server. Equal entries leave equal states and give equal results: nothing here reads a
// clock, starts a goroutine, draws a random number, does I/O or ranges over a map into
// state. [Apply.Encode] reads documents before they enter the log, and the command
// contains the resulting definition. So the parser is not a part of the machine, and
// may change with every version. The machine checks the definition again with
// realm.Validate, realm.CheckChange and realm.Diff. A rule there may be tightened only
// together with a new command.
//
// # Pages
//
// The state is a set of pages: one for each revision, cluster, endpoint and server, and
// one for everything else. Changed yields the pages to write to a disk, and LoadPage
// reads them back. The hash of the state is the sum of the hashes of its pages. From
// [LevelPack] on, the page of an older revision has only its difference from the next one.
//
// # Sites
//
// The definition lists the sites, but the state says in which of them a cluster is active. [SwitchSite]
// changes that in the log. [View.Promote] does it in the first state of a new realm group.
//
// # Views
//
// [Machine.View] is a snapshot that never changes and may be shared with other
// goroutines. Servers without a replica of the realm group get it in encoded form, and
// keep the last one.
//
// # What it does not do
//
// It does not know which servers are up or which replicas run. It assigns no ids to
// dynamic durables: the group of their store does. The ids of this package are all
// below [MaxID], so that they differ from those.
package catalog
