package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// fault is something that happens to the realm. do returns when the cause has ended, and the
// servers run. An error of do is not a violation: an operator's command may fail in a storm.
type fault struct {
	name    string
	kind    kind
	routine bool // maintenance, which healthy clients shall notice only as a pause
	inside  bool // needs servers that are the test binary
	notOld  bool // it needs servers of this version
	early   bool // its deck deals it first, so that short runs have it, too
	// A run with -sites has other faults than one without. A rehearsal has both kinds.
	onlySites, notSites bool
	do                  func(*turn) error
}

type kind int

const (
	crash     kind = iota // two at a time, in a storm
	ofClients             // one at a time, in a storm
	operation             // one at a time, in a storm
	alone                 // between storms, in a healthy realm
	last                  // after all checks; it may lose confirmed writes
)

// errNotNow says that a fault did not happen, because the state of the realm does not allow it.
var errNotNow = errors.New("not now")

// turn is one occurrence of a fault.
type turn struct {
	*run
	name    string
	rng     *rand.Rand
	storm   context.Context // ends when no further fault of the storm begins
	undo    []func()        // called at the end of the turn, the last one first
	cut     bool            // it has cut a way between servers
	mayFail bool            // the fault has taken effect, and the product may refuse the command that follows
}

// The totals count a fault that has returned an error under its name with one of these endings.
const hasFailed, rightlyRefused = " (failed)", " (refused)"

// say writes what the fault does into run.log.
func (u *turn) say(format string, args ...any) {
	u.note("%s: %s", u.name, fmt.Sprintf(format, args...))
}

// lasts waits for a random time up to most.
func (u *turn) lasts(most time.Duration) { sleep(u.ctx, time.Duration(u.rng.Int64N(int64(most)))) }

// call returns the context of one command of the operator.
func (u *turn) call() context.Context { return u.callFor(u.stretch(15 * time.Second)) }

// callFor is call with another timeout.
func (u *turn) callFor(timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(u.ctx, timeout)
	u.undo = append(u.undo, cancel)
	return ctx
}

// deck deals the faults of one kind, each once before any comes again. Early faults also come before the first round.
type deck struct {
	*run
	rng       *rand.Rand
	all, left []fault
}

func (r *run) deck(k kind, name string) *deck {
	return r.deckOf(name, func(f fault) bool { return f.kind == k })
}

func (r *run) deckOf(name string, has func(fault) bool) *deck {
	all := slices.DeleteFunc(slices.Clone(r.faults), func(f fault) bool { return !has(f) })
	early := slices.DeleteFunc(slices.Clone(all), func(f fault) bool { return !f.early })
	return &deck{run: r, rng: r.rng(fmt.Sprint(name, " ", r.hazards.mixed)), all: all, left: early}
}

// routineDecks returns the sources of a storm with only routine faults: one server at a time ends, the operator
// works, and leaders move. No fault excuses anything there.
func (r *run) routineDecks(name string) []*deck {
	return slices.DeleteFunc([]*deck{
		r.deckOf(name+" crash", func(f fault) bool { return f.routine && f.kind == crash }),
		r.deckOf(name+" operator", func(f fault) bool { return f.routine && f.kind == operation && f.name != lead.name }),
		r.deckOf(name+" lead", func(f fault) bool { return f.name == lead.name }),
	}, func(d *deck) bool { return len(d.all) == 0 })
}

// next lets the next fault happen that is possible now.
func (d *deck) next(storm context.Context) {
	if d.rehearsal {
		d.left = d.rarestFirst()
	}
	for range d.all {
		if len(d.left) == 0 {
			d.left = shuffled(d.rng, d.all)
		}
		f := d.left[0]
		d.left = d.left[1:]
		u := &turn{run: d.run, name: f.name, storm: storm, rng: rand.New(rand.NewPCG(d.rng.Uint64(), 0))}
		if f.inside && d.program != "" || (f.notOld || f.inside) && d.hazards.mixed {
			continue
		}
		if u.happen(f) {
			return
		}
	}
}

// finish ends the turn.
func (u *turn) finish() {
	for _, undo := range slices.Backward(u.undo) {
		undo()
	}
}

// happen reports whether the fault was possible.
func (u *turn) happen(f fault) bool {
	defer u.finish()
	began := time.Now()
	switch err := f.do(u); {
	case errors.Is(err, errNotNow):
		return false
	case err != nil && u.mayFail:
		u.say("refused: %v", err)
		u.count(f.name + rightlyRefused)
	case err != nil:
		u.say("failed: %v", err)
		u.count(f.name + hasFailed)
		if f.kind >= alone {
			u.t.Logf("%s failed: %v", f.name, err)
		}
	default:
		if f.kind != ofClients {
			u.say("over")
		}
		if u.count(f.name); f.routine && f.name != raiseLevel.name && f.name != changeCore.name { // these two leave the cluster's leader alone
			u.docket.maintained(began)
		}
	}
	return true
}

const shortestStorm = 5 * time.Second

// rounds lets storms and single faults happen until the time is over. It reports whether the realm works.
func (r *run) rounds(total time.Duration) bool {
	rng, single := r.rng(fmt.Sprint("rounds ", r.hazards.mixed)), r.deck(alone, "alone")
	sources := []*deck{r.deck(crash, "crash 1"), r.deck(crash, "crash 2"), r.deck(operation, "operator"), r.deck(ofClients, "clients")}
	sources = slices.DeleteFunc(sources, func(d *deck) bool { return len(d.all) == 0 })
	routine := r.routineDecks("routine")
	operations := r.deck(operation, "operator").all
	for round, began := 0, time.Now(); r.hasTime(time.Since(began), total) && !r.givesUp(); round++ {
		calm := min(10*time.Second+time.Duration(rng.Int64N(int64(10*time.Second))), total/3)
		works := true
		switch {
		case round%2 == 1 && r.owes(operations...):
			works = r.operate(round, min(2*longStorm, total), rng)
		case len(routine) > 0 && calm >= shortestStorm && !r.rolling():
			works = r.maintain(routine, calm, rng)
		}
		if !works {
			return false
		}
		length := min(10*time.Second+time.Duration(rng.Int64N(int64(15*time.Second))), max(shortestStorm, total-time.Since(began)))
		if r.owes(operations...) {
			length = min(longStorm, total)
		}
		if len(sources) > 0 {
			r.prepare(rng)
			if round%2 == 1 && r.owes(powerLossOfAll, restartAll, killMany, removeServer) && !r.strengthen(round) {
				return false
			}
			r.storm(sources, length, float64(time.Since(began)+length)/float64(total))
			if !r.recovers() {
				return false
			}
		}
		for i := 0; i < alonePerRound && len(single.all) > 0; i++ {
			if i > 0 && (!r.owes(single.all...) || r.givesUp()) {
				break
			}
			r.prepare(rng)
			single.next(r.ctx)
			if !r.recovers() {
				return false
			}
		}
	}
	return true
}

// maintain lets a storm of routine faults happen. It reports whether the realm works.
func (r *run) maintain(routine []*deck, length time.Duration, rng *rand.Rand) bool {
	r.prepare(rng)
	r.note("only routine faults follow")
	r.count("routine storms")
	r.storm(routine, length, 1)
	return r.recovers()
}

// proves adds routine storms until the run has judged each main promise to healthy clients during maintenance.
// A short run on a busy machine may need that. It reports whether the realm works.
func (r *run) proves() bool {
	var wanted []invariant
	for _, w := range r.workloads {
		wanted = append(wanted, w.proves...)
	}
	rng, routine := r.rng("proof"), r.routineDecks("proof")
	if r.old != "" || r.back != "" || !slices.ContainsFunc(r.faults, func(f fault) bool { return f.name == lead.name }) {
		return true // such a run has another purpose
	}
	for began := time.Now(); len(r.docket.unproven(wanted...)) > 0 && !r.violated(invariants...); {
		if time.Since(began) > r.patience {
			r.violate(judged, "all occasions of %v during maintenance had an excuse; see the long pauses in run.log", r.docket.unproven(wanted...))
		} else if !r.maintain(routine, shortestStorm, rng) {
			return false
		}
	}
	return true
}

// storm lets all sources act at once. share is the part of the run that is over afterwards.
func (r *run) storm(sources []*deck, length time.Duration, share float64) {
	r.note("a storm of %v begins; the weakest class is %v", length.Round(time.Second), r.hazards.weakest)
	r.count("storms")
	ctx, cancel := context.WithTimeout(r.ctx, length)
	defer cancel()
	var wg sync.WaitGroup
	for _, d := range sources {
		rest := 3 * time.Second
		if d.all[0].kind == ofClients {
			rest = r.seldom(time.Second)
		}
		wg.Go(func() {
			for sleep(ctx, time.Duration(d.rng.Int64N(int64(rest)))) {
				d.next(ctx)
			}
		})
	}
	wg.Go(func() { r.upgradeInStorm(ctx, min(share, 0.8)) })
	wg.Wait()
	r.note("the storm is over")
}

// lastFault lets one of the faults happen that may lose confirmed writes.
func (r *run) lastFault() {
	if d := r.deck(last, "last"); !r.givesUp() {
		d.next(r.ctx)
	}
}

// hazards keep overlapping faults from destroying more than the realm must survive.
type hazards struct {
	// These change only between storms.
	weakest realm.Durability // no store has a weaker class until the realm has healed
	mixed   bool             // servers of the previous release may run

	clockWrong atomic.Bool
	shunned    atomic.Pointer[site] // new AMQP connections avoid it
	volatile   atomic.Bool          // a read replica may be in memory

	mu       sync.Mutex
	taken    map[*harness.Node]bool // a fault controls the process
	frail    *harness.Node          // may lack its data
	upgraded []*harness.Node        // in their order; on the way back each comes a second time
}

// classes are the storage classes, the weakest first.
var classes = []realm.Durability{realm.Memory, realm.Async, realm.Sync}

// prepare decides which storage classes the next faults may use. Weak ones rule out some crashes.
func (r *run) prepare(rng *rand.Rand) {
	weakest := slices.Index(classes, r.home())
	if rng.IntN(2) == 0 || weakest == len(classes)-1 && rng.IntN(2) == 0 {
		weakest = rng.IntN(max(weakest, 1))
	}
	for _, part := range r.last.Load().Clusters {
		if len(part.Stores) > 0 || part.PartOf == "" {
			weakest = min(weakest, slices.IndexFunc(classes, func(d realm.Durability) bool { return d.String() == part.Durability }))
		}
	}
	r.hazards.weakest, r.hazards.frail = classes[weakest], nil
}

// allowed returns the storage classes that a fault may use.
func (u *turn) allowed() []realm.Durability {
	return slices.Clone(classes[slices.Index(classes, u.hazards.weakest):])
}

// take gives the turn control of the processes of servers. It reports false if another fault has one of them.
func (u *turn) take(servers ...*harness.Node) bool {
	h := &u.hazards
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.ContainsFunc(servers, func(n *harness.Node) bool { return h.taken[n] }) {
		return false
	}
	if h.taken == nil {
		h.taken = map[*harness.Node]bool{}
	}
	for _, n := range servers {
		h.taken[n] = true
	}
	u.undo = append(u.undo, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, n := range servers {
			delete(h.taken, n)
		}
	})
	return true
}

// victims returns all servers in a random order. Half of the time, a leader is the first.
func (u *turn) victims() []*harness.Node {
	list, parts := shuffled(u.rng, u.fleet.Nodes), u.last.Load().Clusters
	if draw := u.rng.IntN(60); draw%2 == 0 && len(parts) > 0 {
		leader := parts[draw/2%len(parts)].Leader
		if i := slices.IndexFunc(list, func(n *harness.Node) bool { return n.Name == leader }); i > 0 {
			list[0], list[i] = list[i], list[0]
		}
	}
	return list
}

// victim takes a server for a fault that only the classes from survives on survive. It returns nil if
// no server can be spared. Without survives, the fault destroys the data of all classes.
func (u *turn) victim(survives realm.Durability) *harness.Node {
	for _, n := range u.victims() {
		if u.spare(n, survives) {
			return n
		}
	}
	return nil
}

// spare is victim for one server. The turn may keep a server that cannot be spared.
func (u *turn) spare(n *harness.Node, survives realm.Durability) bool {
	if n == u.spared && survives != realm.Memory { // only a fault that leaves the memory leaves the process
		return false
	}
	if u.survives(survives) {
		return u.take(n)
	}
	h := &u.hazards
	h.mu.Lock()
	frail := h.frail
	h.mu.Unlock()
	if frail != nil && frail != n { // take it, so that it stays as it is found
		held := &turn{run: u.run}
		if !held.take(frail) {
			return false
		}
		defer held.undo[0]()
		if !u.hasReturned(frail) {
			return false
		}
	}
	if !u.take(n) {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.frail != frail {
		return false
	}
	h.frail = n
	return true
}

// survives reports whether all stores have at least that class.
func (u *turn) survives(class realm.Durability) bool {
	return class != 0 && slices.Index(classes, u.hazards.weakest) >= slices.Index(classes, class)
}

// hasReturned reports whether a server that lost data has all its votes again. While members change,
// a ready server may still lack a vote that it is about to give up.
func (u *turn) hasReturned(n *harness.Node) bool {
	ctx, cancel := context.WithTimeout(u.ctx, time.Second)
	defer cancel()
	if n.Readyz(ctx) != nil {
		return false
	}
	s, err := u.admin.Status(ctx)
	if err != nil {
		return false
	}
	for _, part := range s.Clusters {
		if part.Resizing || part.Leader == "" {
			return false
		}
	}
	core, err := u.admin.CoreServers(ctx)
	return err == nil && !core.Changing
}
