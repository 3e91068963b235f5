package storename

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// The stores of the virtual host /. The names of another virtual host add one suffix to all three.
const (
	Messages = "amqp"
	Topology = Messages + "-topology"
	Letters  = Messages + "-letters"
)

const (
	// Separator begins the suffix.
	Separator = "."
	// maxSuffix bounds what the names of stores have of the name of their virtual host.
	maxSuffix = 200
)

// Of returns the names of the stores of a virtual host.
func Of(virtualHost string) (messages, topology, letters string) {
	suffix := Separator + virtualHost
	if virtualHost == "/" {
		suffix = ""
	} else if len(suffix) > maxSuffix {
		sum := sha256.Sum256([]byte(virtualHost))
		suffix = fmt.Sprintf("%s~%x", strings.ToValidUTF8(suffix[:maxSuffix], ""), sum[:8])
	}
	return Messages + suffix, Topology + suffix, Letters + suffix
}

// MayBeVirtual reports whether a store may belong to a virtual host. For most other stores, it saves the caller a look at the realm.
func MayBeVirtual(store string) bool { return strings.HasPrefix(store, Messages) }

// MayHaveQueues reports whether a store has the name of a virtual host's store of messages.
func MayHaveQueues(store string) bool {
	return store == Messages || strings.HasPrefix(store, Messages+Separator)
}

// WithoutInner returns a copy of a list of stores or endpoints, without those that keep the topology and the letters of a virtual host.
// It knows a virtual host by its three names.
func WithoutInner[T any](list []T, nameOf func(T) string) []T {
	listed, inner := map[string]bool{}, map[string]bool{}
	for _, item := range list {
		listed[nameOf(item)] = true
	}
	for name := range listed {
		if suffix, ok := strings.CutPrefix(name, Topology); ok && listed[Messages+suffix] && listed[Letters+suffix] {
			inner[name], inner[Letters+suffix] = true, true
		}
	}
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return inner[nameOf(item)] })
}

// Outer is WithoutInner for names.
func Outer(names []string) []string {
	return WithoutInner(names, func(name string) string { return name })
}
