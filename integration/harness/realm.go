package harness

import (
	"fmt"
	"strings"
	"time"
)

// Cluster describes a cluster for a definition. It has a store and an endpoint with the
// name of the cluster.
type Cluster struct {
	Name       string
	Durability string   // sync if empty
	Servers    []string // the servers of its services; s1, s2 and s3 if nil
	Weight     int      // weight of the first service, the others have 1; 0: all are equal
	Stores     []string // additional stores, each with an endpoint of the same name

	ElectionTimeout time.Duration // the default if 0
}

// The durables of each store, and the subscriber name that maps to Shared.
const (
	Standard = "audit"
	Shared   = "work"
	Worker   = "worker"
)

// Definition returns the definition of a realm with some clusters.
func Definition(clusters ...Cluster) string {
	var b, endpoints strings.Builder
	b.WriteString("realm: tests\nclusters:\n")
	endpoints.WriteString("endpoints:\n")
	for _, c := range clusters {
		if c.Durability == "" {
			c.Durability = "sync"
		}
		if c.Servers == nil {
			c.Servers = []string{"s1", "s2", "s3"}
		}
		fmt.Fprintf(&b, "  - name: %s\n    durability: %s\n", c.Name, c.Durability)
		if c.ElectionTimeout > 0 {
			fmt.Fprintf(&b, "    election_timeout: %dms\n", c.ElectionTimeout.Milliseconds())
		}
		b.WriteString("    services:\n")
		for i, server := range c.Servers {
			weight := ""
			if i > 0 && c.Weight > 0 {
				weight = ", weight: 1"
			} else if c.Weight > 0 {
				weight = fmt.Sprintf(", weight: %d", c.Weight)
			}
			fmt.Fprintf(&b, "      - {name: %s-%d, server: %s%s}\n", c.Name, i+1, server, weight)
		}
		b.WriteString("    stores:\n")
		for _, store := range append([]string{c.Name}, c.Stores...) {
			fmt.Fprintf(&b, "      - name: %s\n        durables:\n          - {name: %s, type: standard}\n          - {name: %s, type: shared}\n",
				store, Standard, Shared)
			fmt.Fprintf(&endpoints, "  - {name: %s, store: %s, templates: [ftl.standard.template, ftl.shared.template], default_durable: %s, subscribers: {%s: %s}}\n",
				store, store, Standard, Worker, Shared)
		}
	}
	return b.String() + endpoints.String()
}
