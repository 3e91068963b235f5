package lazy

import "sync"

// Only the initialization of packages uses these, so they need no lock.
var (
	waiting []func()
	eager   bool
)

// Value is [sync.OnceValue] for a variable of a package.
func Value[T any](build func() T) func() T {
	get := sync.OnceValue(build)
	if eager {
		get()
	} else {
		waiting = append(waiting, func() { get() })
	}
	return get
}

// MakeAll makes every value now, and each later one when its package is initialized. Call it from an init function.
func MakeAll() {
	eager = true
	for _, get := range waiting {
		get()
	}
}
