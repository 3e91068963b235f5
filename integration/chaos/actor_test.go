package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm/catalog"
)

// workload is a set of clients with the promises that they rely on.
type workload struct {
	name   string
	stores []store       // each has an endpoint of its name
	apart  bool          // each store may move alone; otherwise they change their class and their cluster together
	links  []string      // of the definition
	drains []string      // STORE/DURABLE: these have no backlog in the end
	proves []invariant   // the run must judge these during maintenance
	level  catalog.Level // a realm that begins below it runs without the workload
	start  func(*run) checks
}

type store struct {
	name     string
	keys     string // of the definition, beside the name
	mayLimit bool   // an operator may give it a message_limit for a while
	reach    string // the key durables of its endpoint; empty: the endpoint is not confined
	subjects string // the key subjects of its endpoint
	template string // the only one of its endpoint; empty: ftl.pubsub.template
	second   bool   // it begins in the second cluster
	apart    bool   // it moves alone, although the other stores of its workload move together
	virtual  bool   // the virtual host / brings it, so the definition does not list it
}

// checks judge a workload. Each may be nil.
type checks struct {
	drained func(context.Context, *client.Client) error // nil when the sinks have caught up
	audit   func(*audit)                                // reads the stores, also those of a restored backup
	final   func()                                      // judges what the actors have recorded
}

// cast has the actors. An actor is a program that is started again whenever it ends.
type cast struct {
	auditor  *client.Client
	ctx      context.Context
	end      context.CancelFunc
	actors   sync.WaitGroup
	draining atomic.Bool
	// connecting lets few actors connect at once. On a busy machine all would time out together, again and again.
	connecting chan struct{}

	mu      sync.Mutex
	steps   map[string]*atomic.Int64 // by role
	sources map[string]bool          // that have not ended
	lives   map[string]*life         // by actor
	hidden  map[string]int           // addresses that clients cannot reach
}

// life is one process of an actor. Its context ends when a fault kills or closes it.
type life struct {
	*run
	ctx    context.Context
	end    context.CancelFunc
	name   string
	c      *client.Client
	rng    *rand.Rand
	wire   *wire
	steps  *atomic.Int64
	source bool
	writes int
}

func (c *cast) open(r *run) {
	c.auditor, c.connecting = r.connect(r.fleet), make(chan struct{}, 4)
	c.ctx, c.end = context.WithCancel(r.ctx)
	c.steps, c.sources, c.lives, c.hidden = map[string]*atomic.Int64{}, map[string]bool{}, map[string]*life{}, map[string]int{}
}

func (c *cast) close() {
	c.end()
	c.actors.Wait()
}

// sources starts n actors that make work. They end before the backlogs drain.
func (r *run) sources(role string, n int, act func(*life) error) {
	for i := range n {
		name := fmt.Sprintf("%s-%d", role, i+1)
		r.actor(name, name, true, act)
	}
}

// sinks starts n actors that run until the backlogs have drained.
func (r *run) sinks(role string, n int, act func(*life) error) {
	for i := range n {
		name := fmt.Sprintf("%s-%d", role, i+1)
		r.actor(name, name, false, act)
	}
}

// rivals is sinks for actors that take turns. Only one of them must make progress.
func (r *run) rivals(role string, n int, act func(*life) error) {
	for i := range n {
		r.actor(fmt.Sprintf("%s-%d", role, i+1), role, false, act)
	}
}

func (r *run) actor(name, role string, source bool, act func(*life) error) {
	c := &r.cast
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.steps[role] == nil {
		c.steps[role] = new(atomic.Int64)
	}
	if source {
		c.sources[name] = true
	}
	steps, rng := c.steps[role], r.rng(name)
	c.actors.Go(func() {
		for n := 1; sleep(c.ctx, 100*time.Millisecond) && (!source || !c.draining.Load()); n++ {
			l := &life{run: r, name: fmt.Sprintf("%s.%d", name, n), rng: rng, wire: &wire{cast: c}, steps: steps, source: source}
			l.ctx, l.end = context.WithCancel(c.ctx)
			c.mu.Lock()
			c.lives[name] = l
			c.mu.Unlock()
			l.live(act)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.sources, name)
	})
}

func (l *life) live(act func(*life) error) {
	defer l.wire.cut()
	defer l.end()
	var err error
	l.cast.connecting <- struct{}{}
	l.c, err = client.Connect(l.ctx, l.fleet.Connect(), append(l.security.options(tokenLife), client.WithName(l.name), client.WithDialer(l.wire.dial))...)
	<-l.cast.connecting
	if err != nil {
		l.note("%s does not connect: %v", l.name, err)
		return
	}
	l.judge(act(l))
	l.end()
	_ = l.c.Close(l.ctx) // the ledgers know the outcomes
}

// judge reports an error that a healthy client should not get.
func (l *life) judge(err error) {
	switch {
	case err == nil || l.ctx.Err() != nil:
	case errors.Is(err, client.ErrAlreadySubscribed):
		l.violate(noOwnRival, "%s gets: %v", l.name, err)
	case errors.Is(err, client.ErrUnauthenticated) && l.secure:
		l.violate(tokensAreRenewed, "%s gets: %v", l.name, err)
	case temporary(err):
		l.note("%s gets: %s", l.name, strings.ReplaceAll(err.Error(), "\n", "; "))
	default:
		l.violate(clientsContinue, "%s: %v", l.name, err)
	}
}

// temporary reports whether an error tells the program to try again.
func temporary(err error) bool {
	var e *client.Error
	return errors.As(err, &e) && e.Retryable ||
		is(err, client.ErrOutcomeUnknown, client.ErrTimeout, client.ErrUnavailable, client.ErrLoading, context.DeadlineExceeded)
}

func is(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// except returns nil if err is one of the expected errors.
func except(err error, expected ...error) error {
	if is(err, expected...) {
		return nil
	}
	return err
}

// step records that the actor has done a piece of its work.
func (l *life) step() { l.steps.Add(1) }

// beat is the interval at which the actors wake, all at once. Their calls then race each other, and share log entries
// and system calls. With calls that come one by one, a run spends most of its processor time on waking processes.
const beat = 100 * time.Millisecond

// beats returns the time until the n-th beat from now. It is not positive if n is 0.
func beats(n int) time.Duration {
	return time.Duration(n)*beat - time.Duration(time.Now().UnixNano())%beat
}

// paced returns a pause as -pace makes it. Short pauses cause the load. Long ones would only delay the proof of
// progress after each fault, and let the leases of sinks end.
func (l *life) paced(d time.Duration) time.Duration {
	most := 2 * beat
	if l.source {
		most = time.Second
	}
	return max(d, min(d*time.Duration(l.pace), most))
}

// every waits for d on average, and reports whether the actor shall continue. It returns at once, or at a beat.
func (l *life) every(d time.Duration) bool {
	n := (l.rng.Int64N(int64(2*l.stretch(l.paced(d)))) + l.rng.Int64N(int64(beat))) / int64(beat)
	return sleep(l.ctx, beats(int(n))) && (!l.source || !l.cast.draining.Load())
}

// roles returns how many roles must make progress.
func (c *cast) roles() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.steps)
}

// progressFromNow returns a check that passes when every role has made a step.
func (c *cast) progressFromNow() func(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	steps, before := maps.Clone(c.steps), map[string]int64{}
	for role, n := range steps {
		before[role] = n.Load()
	}
	return func(context.Context) error {
		maps.DeleteFunc(before, func(role string, n int64) bool { return steps[role].Load() > n })
		if len(before) > 0 {
			return fmt.Errorf("these actors make no progress: %v", slices.Sorted(maps.Keys(before)))
		}
		return nil
	}
}

// stopSources asks the sources to end, and returns nil if they have.
func (c *cast) stopSources() error {
	c.draining.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.sources) > 0 {
		return fmt.Errorf("these actors do not finish their work: %v", slices.Sorted(maps.Keys(c.sources)))
	}
	return nil
}

// anyLife returns the process of a random actor whose name has a prefix.
func (c *cast) anyLife(rng *rand.Rand, prefix string) *life {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lives[pick(rng, slices.DeleteFunc(slices.Sorted(maps.Keys(c.lives)), func(name string) bool { return !strings.HasPrefix(name, prefix) }))]
}

// guarded is a value that several actors use.
type guarded[T any] struct {
	mu    sync.Mutex
	value T
}

func guard[T any](value T) *guarded[T] { return &guarded[T]{value: value} }

func (g *guarded[T]) with(f func(T)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f(g.value)
}
