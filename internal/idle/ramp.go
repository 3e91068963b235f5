package idle

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Ramp paces the idle subscriptions that have lost their streams. If thousands of them looked for the leader at once, their
// tries would time out behind each other, and take the processor from the election.
//
// At most RampWidth subscriptions of one endpoint have a place to search. The others wait in the order of their arrival, and send nothing.
// So the leader's answers set the pace. A subscription that keeps failing lets the others pass, because the fault may be its own.
//
// For example, a leader with 15,000 idle subscriptions dies. 64 of them ask who leads. Each one that has its stream makes room for the next.
//
// The zero value is ready for use.
type Ramp struct {
	mu        sync.Mutex
	endpoints map[string]*searches
}

const (
	// RampWidth keeps a near leader busy, and lets 500 subscriptions a second return to one that is 60 ms away.
	RampWidth = 64
	// rampPatience is how long a subscription keeps its place while its tries fail. An ordinary election is shorter.
	rampPatience = 2 * time.Second
	// A subscription that has waited for one to three times rampWait makes one try without a place.
	rampWait = 15 * time.Second
)

// searches are those for one endpoint.
type searches struct {
	places chan struct{}
	users  int // with those that wait; the lock of the ramp guards it
}

// Pass runs search when it has a place, when it has waited for too long, or when ctx has ended.
// search calls failed between two tries, and may wait there for its next turn.
func (r *Ramp) Pass(ctx context.Context, endpoint string, search func(failed func(error)) error) error {
	places := r.use(endpoint, 1)
	defer r.use(endpoint, -1)
	var since time.Time // zero without a place
	enter := func() {
		select {
		case places <- struct{}{}:
			since = time.Now()
		case <-time.After(rampWait + rand.N(2*rampWait)):
		case <-ctx.Done():
		}
	}
	leave := func() {
		if !since.IsZero() {
			since = time.Time{}
			<-places
		}
	}
	enter()
	defer leave()
	return search(func(error) {
		if time.Since(since) >= rampPatience {
			leave()
			enter()
		}
	})
}

// use changes the number of an endpoint's searches, and returns their places.
func (r *Ramp) use(endpoint string, change int) chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.endpoints[endpoint]
	if s == nil {
		s = &searches{places: make(chan struct{}, RampWidth)}
		if r.endpoints == nil {
			r.endpoints = map[string]*searches{}
		}
		r.endpoints[endpoint] = s
	}
	s.users += change
	if s.users == 0 {
		delete(r.endpoints, endpoint)
	}
	return s.places
}
