//go:build integration

package storm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// The store timers has one message at a time, which nobody consumes. No durable wants the probes.
const (
	timers     = "timers"
	timerStore = `{name: timers, endpoint: true, durables: [{name: waits, type: standard, matcher: '{"timer":true}'}]}`
)

func (s *storm) wallClock() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) }

// stepClocks sets the clocks of all servers, and corrects them after a while. It takes effect if a message gets a stamp of the wrong clocks.
func stepClocks(u *turn) bool {
	by := pick(u.rng, []time.Duration{-1, 1}) * pick(u.rng, []time.Duration{10 * time.Second, time.Hour, 365 * 24 * time.Hour})
	u.say("by %v", by)
	began := time.Now()
	u.ahead.Store(int64(by))
	u.sleep(2*time.Second + u.upTo(6*time.Second))
	u.ahead.Store(0)
	for m, err := range u.operator.Browse(u.ctx, stores[0]) {
		if err == nil && m.Stamp().Sub(began.Add(by)).Abs() < 2*time.Second {
			return true
		}
	}
	return false
}

const (
	probeEvery = 200 * time.Millisecond
	// grain is how late a duration may end without any fault.
	grain = 500 * time.Millisecond
	// perOutage is the time with a leader that an outage may take along: no entry had it yet.
	perOutage = time.Second
)

// watchTimers publishes messages with a delay and a time to live, and watches both end. Neither may end early. Neither may be later than
// the time without a leader allows.
func (s *storm) watchTimers(c *client.Client, rng *rand.Rand, last <-chan struct{}) error {
	p, err := c.Publisher(s.ctx, timers)
	for err == nil {
		select {
		case <-last:
			return nil
		default:
		}
		delay := time.Second + time.Duration(rng.Int64N(int64(6*time.Second)))
		err = s.watchTimer(c, p, delay, delay+time.Second+time.Duration(rng.Int64N(int64(4*time.Second))))
	}
	return err
}

// watchTimer watches one message until it has expired. Two confirmations in quick succession prove a time with a leader.
func (s *storm) watchTimer(c *client.Client, p *client.Publisher, delay, ttl time.Duration) error {
	began := time.Now()
	r, err := p.Publish(s.ctx, (&message.Message{DeliverAfter: delay, TTL: ttl}).SetBool("timer", true))
	var served time.Duration // at least so long, the cluster has had a leader and was not suspended
	for confirmed, resumed := time.Now(), s.resumed.Load(); err == nil; {
		s.sleep(probeEvery)
		if _, err = p.Publish(s.ctx, &message.Message{}); err != nil {
			break
		}
		if gap := time.Since(confirmed); gap < probeEvery+probeEvery/2 && s.resumed.Load() == resumed {
			served += gap
		} else {
			served -= perOutage
		}
		confirmed, resumed = time.Now(), s.resumed.Load()
		d, err := c.Admin().Durable(s.ctx, timers, "waits")
		passed, risky := time.Since(began), false
		s.ledger.with(timers, func(b *book) {
			risky = slices.ContainsFunc(b.risks, func(r *risk) bool { return r.to.IsZero() || !r.to.Before(began) })
		})
		switch {
		case err != nil:
		case risky && d.Pending == 0: // the message may be lost, or the time with it
			return nil
		case risky:
		case d.Pending == 0 && passed < ttl:
			return fmt.Errorf("message %v lives for %v, and is gone after %v", r.ID, ttl, passed)
		case d.Pending == 0:
			s.count("a timer")
			return nil
		case d.Delayed == 0 && passed < delay:
			return fmt.Errorf("message %v has a delay of %v, and is due after %v", r.ID, delay, passed)
		case d.Delayed > 0 && served > delay+grain, served > ttl+grain:
			return fmt.Errorf("message %v has a delay of %v and lives for %v; after %v with a leader, its durable is %+v", r.ID, delay, ttl, served, d)
		}
	}
	return err
}
