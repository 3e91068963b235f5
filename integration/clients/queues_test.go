//go:build clients && linux

package clients

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// The scenarios of the promises for work queues.

// Priorities

var backlog = []string{"a0", "b2", "c1", "d2", "e0", "f1"}

// byPriority also shows that no prefetch changes the order.
func byPriority(s *stage) {
	s.publish(backlog...)
	s.publish("g2", "h0", "i3")
	s.consume(s.common, order{Workers: 1, Prefetch: 4, Lease: forever})
	s.finish()
	s.expect("", handled("i3", "b2", "d2", "g2", "c1", "f1", "a0", "e0", "h0"))
}

func overtake(s *stage) {
	s.publish(backlog...)
	s.consume(s.common, order{Workers: 1, Lease: forever})
	first := s.next()
	s.publish("g3")
	s.ready()
	s.wait(s.act.healed)
	s.publish("h1", "i3")
	s.do(first, doReturn)
	s.finish()
	s.expect("", handled("b2", "g3", "i3", "d2", "c1", "f1", "h1", "a0", "e0"))
}

// Dynamic durables

func (s *stage) subjects(keys ...string) (patterns []string) {
	for _, key := range keys {
		patterns = append(patterns, s.durables[0]+"."+key)
	}
	return patterns
}

func changeMatcher(s *stage) {
	addPattern(s, func(o order) { s.call(o, "MATCHER_MISMATCH") })
}

// addPattern publishes pairs of messages before, during and after the change. The durable must get the first of each pair, and
// the second of each pair from one on that was published during the call. mismatch gets the orders that create the durable with other patterns than it has.
func addPattern(s *stage, mismatch func(order)) {
	const maxPairs = 50
	pairs := 0
	publish := func() {
		s.publish(fmt.Sprintf("a%03d", pairs), fmt.Sprintf("b%03d", pairs))
		pairs++
	}
	s.call(order{Call: callCreate, Subjects: s.subjects("a")}, "OK")
	publish()
	publish()
	s.consume(s.common, order{Workers: 1, Lease: forever})
	first := s.next()
	mismatch(order{Call: callCreate, Subjects: s.subjects("a", "b")})
	publish()

	before := pairs
	s.order(order{Call: callChange, Subjects: s.subjects("a", "b")})
	for s.answer() == "" && pairs < maxPairs {
		publish()
	}
	if s.await("the change", func() bool { return s.answer() != "" }); s.answer() != "OK" {
		s.fail("the change has the answer %q", s.answer())
	}
	after := pairs
	publish()
	s.do(first, doReturn)
	s.finish()

	var want []string
	for i, added := 0, false; i < pairs; i++ {
		b := fmt.Sprintf("b%03d", i)
		want = append(want, fmt.Sprintf("a%03d", i))
		if added = added || i == after || i >= before && s.ledger(b) != ""; added {
			want = append(want, b)
		}
	}
	s.expect("", handled(want...))
	mismatch(order{Call: callCreate, Subjects: s.subjects("a")})
}

func giveRules(s *stage) {
	create := func(change func(*rules), answer ...string) {
		r := rules{MaxDeliveries: 2, Backoff: backoff.Milliseconds(), DeadLetter: "failed", Priorities: 3}
		change(&r)
		s.call(order{Call: callCreate, Subjects: s.subjects("*"), Rules: &r}, answer...)
	}
	create(func(r *rules) { r.Priorities = 257 }, "INVALID_ARGUMENT", "rules.priorities")
	create(func(r *rules) { r.Backoff = -1000 }, "INVALID_ARGUMENT", "rules.backoff[0]")
	create(func(r *rules) { r.DeadLetter = "jobs" }, "rules.dead_letter")
	if _, err := s.client.Admin().Durable(s.ctx, jobsEndpoint, s.durables[0]); !errors.Is(err, client.ErrNoSuchDurable) {
		s.fail("after bad rules, the search for the durable gives %v", err)
	}
	create(func(*rules) {}, "OK")
	create(func(*rules) {}, "OK")
	create(func(r *rules) { r.MaxDeliveries = 3 }, "RULES_MISMATCH")

	s.publish("a0", "b1")
	s.consume(s.common, order{Workers: 1, Lease: forever})
	first, failed := s.take("b1")[0], time.Now()
	s.do(first, doFail)
	letter := s.serve(func(c call) {
		if c.Text == "a0" {
			s.do(c, doReturn)
			return
		}
		s.notBefore(failed, backoff)
		s.do(c, doFail)
	}, "b1")[0]
	s.expect("b", "begin b1/0, fail b1, begin b1/1, fail b1")
	s.expectOnce("a0")
	s.header(letter, "reason", "max_deliveries")
}

// Messages that leave

// expire has two messages in handlers. The third one is prefetched, if the door can do that.
func expire(s *stage) {
	s.publish("a1")
	s.consume(s.common, order{Workers: 2, Prefetch: 2, Lease: forever})
	s.do(s.next(), doReturn) // the consumer runs, so the time to live suffices
	s.publish("t1", "t2")
	held := s.take("t1", "t2")
	s.publish("t3")
	s.pause(s.lease + s.lease/3)
	s.await("the expiry", func() bool {
		d := s.describe(s.durables[0])
		return d.Unacked >= 2 && d.Unacked == d.Pending
	})
	s.do(held[0], doReturn)
	s.do(held[1], doFail)
	for _, letter := range s.finish("t2", "t3") {
		s.header(letter, "reason", "expired")
	}
	s.expectOnce("t1")
	s.expect("t2", "begin t2/0, fail t2")
	s.expect("t3", "")
}

func discard(s *stage) {
	first := beginOne(s, s.common, order{Lease: forever})
	s.publish("b1", "c1", "d1")
	s.await("the letter", func() bool { return s.describe(s.durables[0]).Pending == 3 })
	s.do(first, doReturn)
	s.header(s.finish("b1")[0], "reason", "discarded")
	s.expect("", handled("a1", "c1", "d1"))
}

func purge(s *stage) {
	first := beginOne(s, s.common, order{Lease: forever})
	s.publish("b1")
	_, err := admin.New(s.client).PurgeDurable(s.ctx, jobsEndpoint, s.durables[0], 0)
	s.must(err)
	s.do(first, doFail)
	s.finish()
	s.expect("", "begin a1/0, fail a1, begin a1/1, return a1")
}

func fill(s *stage) { fillUntil(s, "STORE_FULL") }

func fillUntil(s *stage, refusal string) {
	publish := func(body, want string) {
		s.await("a known outcome", func() bool { // a busy machine can use up the short time of the call
			answer := s.ask(order{Call: callPublish, Body: body})
			if !strings.Contains(answer, want) && !strings.Contains(answer, "OUTCOME_UNKNOWN") && !strings.Contains(answer, "TIMEOUT") {
				s.fail("the publish of %s has the answer %q, want %s", body, answer, want)
			}
			return strings.Contains(answer, want)
		})
	}
	s.publish("a1", "b1")
	s.consume(s.common, order{Workers: 1, Lease: forever})
	first := s.next()
	publish("c1", refusal)
	s.pause(s.lease / 2) // no attempt of that call is left
	s.do(first, doReturn)
	s.finish()
	s.expect("", handled("a1", "b1"))
	publish("d1", "OK")
	s.take("d1")
}

// Limits on held messages

// hold waits for further handlers. Then it checks that no others begin, and that the program holds no other message.
func (s *stage) hold(running []call, count int) []call {
	for len(running) < count {
		running = append(running, s.next())
	}
	s.pause(s.lease / 6)
	s.each(func(c call) { s.fail("%s has begun beside %d others", c.Text, count) })
	s.await(fmt.Sprint(count, " held messages"), func() bool {
		held := 0
		for _, durable := range s.durables {
			held += int(s.describe(durable).Unacked)
		}
		return held == count
	})
	return running
}

func (s *stage) returnAll(running []call) {
	for _, c := range running {
		s.do(c, doReturn)
	}
}

var firstJobs, secondJobs = []string{"a1", "b1", "c1", "d1", "e1", "f1", "g1", "h1"}, []string{"i1", "j1", "k1", "l1"}

func changeLimit(s *stage) {
	s.publish(firstJobs...)
	s.consume(s.common, order{Workers: 6, Prefetch: 2, Limit: 4, Lease: forever})
	running := s.hold(nil, 4)
	s.call(order{Call: callLimit, Limit: 1}, "OK")
	s.returnAll(running[:3])
	s.returnAll(s.hold(running[3:], 1))
	running = s.hold(nil, 1)
	s.call(order{Call: callLimit, Limit: 3}, "OK")
	s.returnAll(s.hold(running, 3))
	s.finish()
	s.expectOnce(firstJobs...)
}

// shareLimit lets one durable use the whole limit while the other is empty. Then both have messages.
func shareLimit(s *stage) {
	s.publish(firstJobs...)
	s.consume(s.common, order{Consume: s.durables, Workers: 4, Prefetch: 2, Limit: 3, Lease: forever, Wait: 1000})
	running := s.hold(nil, 3)
	s.publishTo(s.durables[1], secondJobs...)
	s.returnAll(s.hold(running, 3))
	s.returnAll(s.hold(nil, 3))
	s.finish()
	s.expectOnce(slices.Concat(firstJobs, secondJobs)...)
}

// holdWhatItAsks shows that a door without a limit holds only the messages for which the program has asked.
func holdWhatItAsks(s *stage) {
	s.publish(firstJobs...)
	s.publishTo(s.durables[1], secondJobs...)
	s.consume(s.common, order{Consume: s.durables, Workers: 2, Limit: 1, Lease: forever})
	s.returnAll(s.hold(nil, 4))
	s.finish()
	s.expectOnce(slices.Concat(firstJobs, secondJobs)...)
}
