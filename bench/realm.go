package bench

import (
	"fmt"
	"strings"
)

// Names in the realm of a benchmark.
const (
	DefaultEndpoint = "bench"  // a store with one standard durable
	sharedEndpoint  = "shared" // a store with one shared durable

	standardDurable = "keep"
	sharedDurable   = "work"

	// prefetch is how many unacknowledged messages a subscriber may hold. That is more
	// than there are on the way between a server and a client on one machine.
	prefetch = 65536
	// matchedField is the field that the matchers compare.
	matchedField = "key"
)

// Realm describes the realm of a benchmark: clusters with a member on each server. The
// first cluster has two stores and endpoints, "bench" and "shared". Others have
// "bench-2" and so on, and their part of the queues.
type Realm struct {
	Durability string   // memory, async or sync
	Servers    int      // s1, s2 and so on
	On         []string // the servers of the clusters' members; all unless set
	Clusters   int      // at least one
	Durables   int      // standard ones of store bench: keep, keep-2 and so on; at least one
	Matchers   int      // if not 0, the store has this many durables with matchers instead: match-0 wants the messages with key 0, and so on
	Subjects   bool     // these durables have patterns: match-0 wants the subjects bench.0.*, and so on
	Queues     int      // stores with a shared durable, dealt to the clusters: shared, shared-2 and so on; at least one
	Map        bool     // the first cluster has a store with a map
	Fast       bool     // the profile with short election timeouts
}

// Document returns the realm as a definition.
func (r Realm) Document() []byte {
	var b strings.Builder
	b.WriteString("realm: bench\nclusters:\n")
	for i := range max(1, r.Clusters) {
		r.cluster(&b, i)
	}
	b.WriteString("endpoints:\n")
	for i := range max(1, r.Clusters) {
		name := numbered(DefaultEndpoint, i)
		if r.Matchers > 0 && i == 0 {
			fmt.Fprintf(&b, "  - {name: %s, store: %s}\n", name, name)
			continue
		}
		fmt.Fprintf(&b, "  - {name: %s, store: %s, default_durable: %s}\n", name, name, standardDurable)
	}
	for i := range max(1, r.Queues) {
		name := numbered(sharedEndpoint, i)
		fmt.Fprintf(&b, "  - {name: %s, store: %s, default_durable: %s}\n", name, name, sharedDurable)
	}
	if r.Map {
		fmt.Fprintf(&b, "  - {name: %s, store: %s, default_durable: %s}\n", mapEndpoint, mapEndpoint, mapDurable)
	}
	return []byte(b.String())
}

func (r Realm) cluster(b *strings.Builder, i int) {
	name := numbered(DefaultEndpoint, i)
	fmt.Fprintf(b, "  - name: %s\n    durability: %s\n", name, r.Durability)
	if r.Fast {
		b.WriteString("    profile: fast\n")
	}
	b.WriteString("    services:\n")
	servers := r.On
	if servers == nil {
		servers = serverNames(r.Servers)
	}
	for _, server := range servers {
		fmt.Fprintf(b, "      - {name: %s-%s, server: %s}\n", name, server, server)
	}
	fmt.Fprintf(b, "    stores:\n      - name: %s\n        durables:\n", name)
	if i > 0 {
		fmt.Fprintf(b, "          - {name: %s, type: standard, prefetch: %d}\n", standardDurable, prefetch)
		r.queues(b, i)
		return
	}
	for k := range r.Matchers {
		wants := fmt.Sprintf(`matcher: '{"%s":%d}'`, matchedField, k)
		if r.Subjects {
			wants = fmt.Sprintf("subjects: [bench.%d.*]", k)
		}
		fmt.Fprintf(b, "          - {name: match-%d, type: standard, prefetch: %d, %s}\n", k, prefetch, wants)
	}
	if r.Matchers == 0 {
		for k := range max(1, r.Durables) {
			fmt.Fprintf(b, "          - {name: %s, type: standard, prefetch: %d}\n", numbered(standardDurable, k), prefetch)
		}
	}
	r.queues(b, i)
	if r.Map {
		fmt.Fprintf(b, "      - name: %s\n        durables:\n          - {name: %s, type: map}\n", mapEndpoint, mapDurable)
	}
}

// queues writes the queues of cluster i.
func (r Realm) queues(b *strings.Builder, i int) {
	for k := i; k < max(1, r.Queues); k += max(1, r.Clusters) {
		fmt.Fprintf(b, "      - name: %s\n        durables:\n          - {name: %s, type: shared, prefetch: %d}\n",
			numbered(sharedEndpoint, k), sharedDurable, prefetch)
	}
}

// serverNames returns the names of the first n servers.
func serverNames(n int) []string {
	var names []string
	for i := range n {
		names = append(names, fmt.Sprintf("s%d", i+1))
	}
	return names
}

// numbered returns the name of the element at index i: x, x-2, x-3.
func numbered(name string, i int) string {
	if i == 0 {
		return name
	}
	return fmt.Sprintf("%s-%d", name, i+1)
}
