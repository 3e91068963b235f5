//go:build clients && linux

package clients

import (
	"context"
	"strings"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
)

// The scenarios that only the AMQP door has. Its other cells play the common ones, at the queue perdure:jobs/DURABLE.

const (
	amqpDoor  = "AMQP"
	amqpStore = "amqp" // has the queues of the virtual host /
)

// What AMQP cannot say

// cannotExtend also shows that the time of a prefetched message runs, because the program's library has it.
func cannotExtend(s *stage) {
	s.publish("a1", "b1", "c1")
	s.consume(s.common, order{Workers: 1, Prefetch: 4})
	s.do(s.next(), doExtend)
	s.finish("a1", "b1", "c1")
	s.expect("", "begin a1/0, extend a1")
}

// finishInVain settles a message whose connection the server has closed.
func finishInVain(s *stage) {
	p := s.start(s.token)
	first := beginOne(s, p, order{Lease: s.short()})
	s.send(p, syscall.SIGSTOP)
	s.await("the end of the hold", func() bool { return s.describe(s.durables[0]).Unacked == 0 })
	s.send(p, syscall.SIGCONT)
	s.do(first, doReturn)
	s.finish()
	s.expect("", "begin a1/0, return a1, begin a1/1, return a1")
}

// loseConnection shows that the messages come again in the order of their keys, and that no delivery has failed.
func loseConnection(s *stage) {
	s.publish("a1", "b1", "a2")
	s.consume(s.common, order{Workers: 2, Lease: s.short()})
	held := s.take("a1", "b1")
	s.ready()
	s.wait(s.act.struck)
	s.returnAll(held)
	s.wait(s.act.healed)
	s.finish()
	s.expect("a", handled("a1", "a1", "a2"))
	s.expect("b", handled("b1", "b1"))
}

// AMQP's own queues

// useQueue lets the name of the first durable stand for a queue of AMQP. The stage publishes at another server than the driver uses.
func (s *stage) useQueue() {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	c, err := dialAMQP(ctx, []string{s.fleet.Nodes[0].AMQP}, s.token, time.Hour)
	s.must(err)
	context.AfterFunc(s.ctx, func() { _ = c.CloseDeadline(time.Now()) }) // that also ends a wait for the server
	s.channel, err = c.Channel()
	s.must(err)
}

func (s *stage) publishToQueue(queue string, bodies []string) {
	for _, body := range bodies {
		s.must(publishConfirmed(s.channel, subjectsExchange, queue+"."+body[:1], amqp.Publishing{Body: []byte(body), Priority: body[1] - '0'}))
	}
}

// describeQueue returns the durable of a queue, or nil.
func (s *stage) describeQueue(queue string) *client.DurableInfo {
	for d, err := range s.client.Admin().Durables(s.ctx, amqpStore, "") {
		if s.must(err); strings.HasPrefix(d.Name, queue+"#") {
			return &d
		}
	}
	return nil
}

func addBinding(s *stage) {
	s.useQueue()
	addPattern(s, func(order) {}) // a declaration names no patterns, so it cannot differ in them
}

// giveArguments needs two queues, because a quorum queue has no x-max-priority. The one with priorities takes the letters of the other.
func giveArguments(s *stage) {
	s.useQueue()
	name, letters := s.durables[0], s.durables[0]+"-letters"
	create := func(r rules, answer ...string) {
		s.call(order{Call: callCreate, Subjects: s.subjects("*"), Rules: &r}, answer...)
	}
	create(rules{Priorities: 257}, "PRECONDITION_FAILED", "x-max-priority")
	create(rules{MaxDeliveries: 2, DeadLetter: strings.Repeat("x", 256)}, "PRECONDITION_FAILED", "x-dead-letter-routing-key")
	if d := s.describeQueue(name); d != nil {
		s.fail("bad arguments have created the durable %s", d.Name)
	}
	_, err := s.channel.QueueDeclare(letters, true, false, false, false, (&rules{Priorities: 3}).arguments())
	s.must(err)
	create(rules{MaxDeliveries: 2, DeadLetter: letters}, "OK")
	create(rules{MaxDeliveries: 2, DeadLetter: letters}, "OK")
	create(rules{MaxDeliveries: 3, DeadLetter: letters}, "PRECONDITION_FAILED", "x-delivery-limit")

	s.publish("a0", "b1")
	s.consume(s.common, order{Workers: 1, Lease: forever})
	s.serve(func(c call) { s.do(c, doFail) })
	s.expect("a", "begin a0/0, fail a0, begin a0/1, fail a0")
	s.expect("b", "begin b1/0, fail b1, begin b1/1, fail b1")
	s.await("both letters", func() bool { return s.describe(letters).Pending == 2 })
	for _, want := range []string{"b1", "a0"} {
		letter, _, err := s.channel.Get(letters, true)
		if s.must(err); string(letter.Body) != want || letter.Headers["x-first-death-reason"] != "delivery_limit" {
			s.fail("got the letter %q with the headers %v, want %s with the reason delivery_limit", letter.Body, letter.Headers, want)
		}
	}
}

// fillBoth shows that a full queue refuses a publisher, and that a full durable makes it wait.
func fillBoth(s *stage) {
	s.useQueue()
	s.call(order{Call: callCreate, Subjects: s.subjects("*"), Rules: &rules{MessageLimit: 2}}, "OK")
	fillUntil(s, "basic.nack")

	s.channel = nil
	s.publish("e1", "f1")
	s.order(order{Call: callPublish, Body: "g1"})
	if s.pause(s.lease / 2); s.answer() != "" {
		s.fail("the publish to a full durable has the answer %q", s.answer())
	}
	s.rival()
	s.await("the confirmation", func() bool {
		s.each(func(c call) { s.do(c, doReturn) })
		return s.answer() != ""
	})
	if s.finish(); s.answer() != "OK" {
		s.fail("the publish that has waited has the answer %q", s.answer())
	}
	s.expectOnce("e1", "f1", "g1")
}
