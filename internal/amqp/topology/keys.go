package topology

// The key of an entry is one of these prefixes and an id. Each prefix is a letter and a slash, because readers ignore all other keys.
const (
	GatewayPrefix  = "d/"
	PolicyPrefix   = "p/"
	ExchangePrefix = "x/"
	QueuePrefix    = "q/"
	BindingPrefix  = "b/"
	ConsumerPrefix = "c/"
)

// order has the prefixes. An entry refers only to those with an earlier prefix.
const order = GatewayPrefix + PolicyPrefix + ExchangePrefix + QueuePrefix + BindingPrefix + ConsumerPrefix

// These entries describe the whole virtual host.
const (
	// VersionKey is the key of the entry that has the version.
	VersionKey = "v/format"
	// PoliciesKey gets a new value with each change of a policy. So one condition covers all policies.
	PoliciesKey = "v/policies"
	// QueueTypeKey has the default queue type.
	QueueTypeKey = "v/queue-type"
	// recentKey has the mark that [Topology.Recent] reads.
	recentKey = "v/recent"
)

// These keys coordinate the writers of the map, and are not entries. Package vhost of the gateway explains their protocols.
const (
	// HeadKey gets a new value with each change of the entries. Each change has a condition on it.
	HeadKey = "head"
	// RaisedHeadKey replaces HeadKey from version 2 on.
	RaisedHeadKey = "head2"
	// RemovedKey lists the keys that a transaction deletes. So a reader has the whole change when it sees the head.
	RemovedKey = "removed"
	// RoutesKey keeps its revision only while no route changes. An optimistic publish has a condition on it.
	RoutesKey = "routes"
	// KnowsRoutesKey never exists. With a condition on it, a writer tells the leader that it maintains RoutesKey. Earlier leaders accept that too.
	KnowsRoutesKey = "knows-routes"
	// WaitlistPrefix begins the key of a writer that waits to change the entries. Such a key expires.
	WaitlistPrefix = "waiting/"
)

// IsHeadKey reports whether a key is that of the head, in any version.
func IsHeadKey(key string) bool { return key == HeadKey || key == RaisedHeadKey }

func isEntryKey(key string) bool { return len(key) > 2 && key[1] == '/' }

// splitKey returns the two parts of the key of an entry.
func splitKey(key string) (prefix, id string) { return key[:2], key[2:] }
