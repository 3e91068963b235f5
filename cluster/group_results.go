package cluster

// Only this file knows the type of a machine's results. Replica and Group have no type parameter, because Go compiles
// all methods of a generic type again in each package that sees it. Most packages of the server see a Group.

// Waiter gets the outcome of a proposal. [Then] makes one.
type Waiter interface {
	// tell gets a pointer to the result, which is valid during the call, or nil.
	tell(result any, err error)
}

// Then returns a Waiter that calls f. R must be the result of the group's [Machine].
func Then[R any](f func(R, error)) Waiter { return typed[R](f) }

type typed[R any] func(R, error)

func (f typed[R]) tell(result any, err error) {
	if result == nil {
		result = new(R)
	}
	f(*result.(*R), err)
}

// applier applies entries to a machine, and keeps the results of the last one.
type applier interface {
	state() State
	apply(Entry) (results int, err error)
	result(i int) any // as Waiter gets it
}

func applierOf[R any](m Machine[R]) applier { return &results[R]{machine: m} }

type results[R any] struct {
	machine Machine[R]
	last    []R
}

func (a *results[R]) state() State { return a.machine }

func (a *results[R]) apply(e Entry) (n int, err error) {
	a.last, err = a.machine.Apply(e, a.last[:0])
	return len(a.last), err
}

func (a *results[R]) result(i int) any { return &a.last[i] }
