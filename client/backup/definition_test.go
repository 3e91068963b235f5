package backup

import (
	"fmt"
	"strings"
)

// withStores returns a definition whose cluster main has these stores. Each is a name, followed by
// further keys. A store without further durables has one for messages and one for last values.
func withStores(stores ...string) string {
	var list, endpoints []string
	for _, s := range stores {
		name, _, _ := strings.Cut(s, ",")
		if !strings.Contains(s, "durables") {
			s += ", durables: [{name: keep, type: standard}, {name: latest, type: last-value}]"
		}
		list, endpoints = append(list, "{name: "+s+"}"), append(endpoints, fmt.Sprintf("{name: %s, store: %[1]s}", name))
	}
	return fmt.Sprintf("realm: r\nendpoints: [%s]\nclusters:\n  - {name: main, durability: async, services: [{name: m1, server: s1}], stores: [%s]}\n",
		strings.Join(endpoints, ", "), strings.Join(list, ", "))
}
