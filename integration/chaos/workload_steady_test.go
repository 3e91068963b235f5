package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// steady has the clients that notice maintenance only as a pause. Handlers hold messages for up to two seconds,
// and give some back with a delay. No message goes to another subscriber meanwhile, no key is in two handlers,
// only nacks count as failed deliveries, and no delay is cut short. Locks and places in groups stay with
// their holders. The other parts of this workload are in workload_steady_*_test.go. All share one part of
// the cluster, and so one leader.
var steady = workload{
	name: "steady",
	stores: []store{
		{name: "steady", keys: "durables: [{name: ordered, type: shared, key_order: true, prefetch: 4}, {name: loose, type: shared, prefetch: 4}]"},
		{name: "steady-marks", keys: "durables: []"},
		{name: "fragile", keys: "durables: [{name: work, type: shared, prefetch: 8, max_deliveries: 2, dead_letter: fragile-dead}]"},
		{name: "fragile-dead", keys: "retention: {time: 720h}"},
		{name: "perishable", keys: "durables: [{name: work, type: shared, prefetch: 100}]"},
		{name: "stuck", keys: "durables: [{name: work, type: shared, key_order: true}]"},
	},
	drains: []string{"steady/ordered", "steady/loose", "fragile/work"},
	proves: []invariant{staysWithHolder, keyInOneHandler, noFailedDelivery, locksAreKept},
	start: func(r *run) checks {
		r.watchLeader("steady")
		g := r.ledger("steady")
		r.sources("steady-publisher", 1, g.publisher(200*time.Millisecond, func(l *life) *message.Message {
			key := fmt.Sprint("k", l.rng.IntN(6))
			m := g.begin(l, fmt.Sprint(key, " ", time.Now().UnixNano()))
			m.Key = key
			return m
		}))
		for _, durable := range []string{"ordered", "loose"} {
			c := &crew{g: g, durable: durable, jobs: map[message.ID]*job{}, busy: map[string]*custody{}}
			r.rivals("steady-"+durable, 2, c.work)
		}
		r.rivals("steady-lock", 2, holdLock)
		r.rivals("steady-member", 2, holdPlace)
		r.sources("steady-sleeper", 1, oversleep)
		r.sources("steady-stuck", 1, passStuckKey())
		return startFragile(r)
	},
}

// sentAt returns the time in the second word of a body.
func sentAt(body string) time.Time {
	var first string
	var nanos int64
	_, _ = fmt.Sscan(body, &first, &nanos) // the ledger reports a body that no client has sent
	return time.Unix(0, nanos)
}

// crew is the subscribers of one shared durable.
type crew struct {
	g       *ledger
	durable string

	mu   sync.Mutex
	jobs map[message.ID]*job
	busy map[string]*custody // by key
}

// job is what the handlers have done with a message.
type job struct {
	first    time.Time
	handlers []string
	nacks    int
	last     *custody
}

// custody is the time of a message in one handler.
type custody struct {
	*job
	by     string
	over   bool
	nacked time.Time // zero unless the handler gave the message back
	delay  time.Duration
}

// work runs two handlers.
func (c *crew) work(l *life) error {
	s, err := l.c.Subscribe(l.ctx, "steady", client.Durable(c.durable))
	if err != nil {
		return err
	}
	var handlers sync.WaitGroup
	for i := range 2 {
		h := *l
		h.rng = l.run.rng(fmt.Sprint(l.name, i))
		handlers.Go(func() {
			var err error
			for err == nil {
				var d client.Delivery
				if d, err = s.Receive(l.ctx); err == nil {
					err = except(c.handle(&h, d), unsettled...)
				}
			}
			l.judge(err)
			l.end()
		})
	}
	handlers.Wait()
	return nil
}

func (c *crew) handle(l *life, d client.Delivery) error {
	c.g.saw(d.ID(), d.Body())
	l.step()
	key, mine := keyOf(string(d.Body())), c.begin(l, d)
	if l.rng.IntN(10) == 0 {
		sleep(l.ctx, time.Second)
		l.every(500 * time.Millisecond)
	}
	c.mu.Lock()
	if mine.over = true; c.busy[key] == mine && (c.durable != "ordered" || !l.breaks(keyInOneHandler)) {
		delete(c.busy, key)
	}
	nack := l.rng.IntN(12) == 0
	if nack {
		mine.nacks++
		mine.nacked, mine.delay = time.Now(), time.Duration(l.rng.Int64N(int64(3*time.Second)))
	}
	delay := mine.delay
	if nack && l.breaks(delayInFull) {
		mine.delay = time.Hour
	}
	c.mu.Unlock()
	switch {
	case l.ctx.Err() != nil:
		return l.ctx.Err()
	case nack:
		return d.NackAfter(delay)
	case l.breaks(noFailedDelivery):
		return d.Nack()
	case l.breaks(staysWithHolder): // the client ends without a fault
		l.end()
		return nil
	}
	return d.Ack()
}

// begin records a delivery, and the occasions that it ends.
func (c *crew) begin(l *life, d client.Delivery) *custody {
	c.mu.Lock()
	defer c.mu.Unlock()
	j, key := c.jobs[d.ID()], keyOf(string(d.Body()))
	if j == nil {
		j = &job{first: time.Now()}
		c.jobs[d.ID()] = j
	}
	before, mine := j.last, &custody{job: j, by: l.name}
	j.last, j.handlers = mine, append(j.handlers, l.name)
	expect := func(kept bool, of invariant, from time.Time, who []string, format string, args ...any) {
		o := occasion{span: span{from: from}, of: of, unless: unhealthy, who: slices.Clone(who)}
		if !kept {
			o.breach = fmt.Sprintf("%s gets %v ", l.name, d.ID()) + fmt.Sprintf(format, args...)
		}
		l.docket.record(o)
	}
	// The delivery may have failed in the queue of any subscriber.
	expect(d.FailedDeliveries() <= j.nacks, noFailedDelivery, sentAt(string(d.Body())), []string{"steady-" + c.durable + "-"},
		"after %d failed deliveries and %d nacks", d.FailedDeliveries(), j.nacks)
	switch {
	case before == nil:
		expect(true, staysWithHolder, j.first, j.handlers, "")
	case !before.nacked.IsZero():
		waited := time.Since(before.nacked)
		expect(waited > before.delay-unsure, delayInFull, j.first, j.handlers, "%v after a nack with a delay of %v", waited, before.delay)
	case before.by != l.name:
		expect(false, staysWithHolder, j.first, j.handlers, "although %s has not given it back; its handler has ended: %v", before.by, before.over)
	default:
		l.expect(before.over, noCopies, newHistory, j.first, "gets %v, which it still has", d.ID())
	}
	if c.durable == "ordered" {
		other := cmp.Or(c.busy[key], mine)
		expect(other == mine, keyInOneHandler, slices.MinFunc([]time.Time{j.first, other.first}, time.Time.Compare),
			slices.Concat(j.handlers, other.handlers), "while %s handles key %s", other.by, key)
	}
	c.busy[key] = mine
	return mine
}

// lease is so long that a client keeps its lock through a pause that is shorter than longPause.
const lease = clientTimeout + longPause

func holdLock(l *life) error {
	p, err := l.c.Publisher(l.ctx, "steady-marks")
	for err == nil && l.every(50*time.Millisecond) {
		asked := time.Now()
		var lock *client.Lock
		if lock, err = l.c.Lock(l.ctx, "steady-marks", "steady", client.Lease(lease)); err != nil {
			break
		}
		if l.breaks(locksAreKept) {
			_ = lock.Return(l.ctx) // the next write shows it
		}
		err = hold(l, p, lock.Fence(), asked, lock.Err)
		_ = lock.Return(l.ctx) // a lock that is not returned ends with its lease
	}
	return err
}

func holdPlace(l *life) error {
	p, err := l.c.Publisher(l.ctx, "steady-marks")
	for err == nil && l.every(50*time.Millisecond) {
		asked := time.Now()
		var group *client.Group
		if group, err = l.c.Group(l.ctx, "steady-marks", "steady", client.Lease(lease)); err != nil {
			break
		}
		var fence client.Fence
		if fence, err = group.AwaitActive(l.ctx); err == nil {
			err = hold(l, p, fence, asked, func() error { return nil })
		}
		_ = group.Leave(l.ctx) // a member that does not leave ends with its lease
	}
	return err
}

// hold writes with a token, briefly or for seconds. Neither the cluster nor the client may say that it is lost.
func hold(l *life, p *client.Publisher, f client.Fence, asked time.Time, lost func() error) (err error) {
	for n := pick(l.rng, []int{1, 1, 5, 15}); n > 0 && err == nil && l.every(150*time.Millisecond); n-- {
		if _, err = p.PublishFenced(l.ctx, f, &message.Message{}); err == nil {
			l.step()
			err = lost()
		}
	}
	if l.ctx.Err() == nil {
		l.expect(!errors.Is(err, client.ErrFenced), locksAreKept, unhealthy, asked, "has lost %+v: %v", f, err)
	}
	return except(err, client.ErrFenced)
}
