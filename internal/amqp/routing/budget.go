package routing

// The work of a route is a product: of exchanges, routing keys, their words, and the words of patterns. Each factor has a limit,
// but the product can take hours. Meanwhile the topology cannot change, and all publishers wait behind a change.
//
// So a route counts its steps, and gives up beyond MaxSteps. The outcome depends only on the bindings and the message, so all servers agree.
//
// For example, the key a.b.c takes fewer than 100 steps among 400,000 patterns such as a.*.c that differ in their first word.
// 60 keys of 125 words take more than MaxSteps among 25 patterns that repeat #.* 50 times.

const (
	// MaxSteps bounds a route. A step compares one word or one header.
	MaxSteps = 4_000_000
	// lookupSteps is what the search for a key or a word counts.
	lookupSteps = 4
	// bytesOfStep is how many bytes a hash exchange reads in one step.
	bytesOfStep = 8
)

// Budget counts the steps of one route, or of several that run under one lock. The zero Budget has MaxSteps left.
type Budget struct{ steps int }

// Exceeded reports whether a route has given up.
func (b *Budget) Exceeded() bool { return b.steps > MaxSteps }

// spend counts steps, and reports whether the route may take them.
func (b *Budget) spend(steps int) bool {
	b.steps = min(b.steps+steps, MaxSteps+1)
	return !b.Exceeded()
}
