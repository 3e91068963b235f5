//go:build clients && linux

package clients

import (
	"slices"
	"strings"
	"syscall"
	"time"
)

// A promise is a row of the table in docs/internals/guarantees.md. The text of a cell chooses the scenario for its door. So a door fails
// if it keeps less than its cell says, and also if it keeps more.
//
// No scenario asks how fast anything was. Each waits for the events that must come, lets time pass in which others must not
// come, and compares its ledger. The first letter of a body is the key of its message,
// and the end of its subject. The digit after it is its priority. A message with the key t has the short lease as its time to live.
type promise struct {
	name, text string
	rules      string // of its durables. LEASE stands for the short lease
	fault      *fault
	scenarios  map[string]func(*stage)
}

const (
	standard = "type: standard"
	shared   = "type: shared"
	once     = ", max_deliveries: 1, dead_letter: failed" // so the first failed delivery shows
	twice    = ", max_deliveries: 2, dead_letter: failed"
	timed    = shared + ", ack_timeout: LEASE"
	keyed    = shared + ", key_order: true"
	ranked   = shared + ", priorities: 4"
	buried   = shared + ", dead_letter: failed"
	single   = ", prefetch: 1"
	dynamic  = "" // the scenario creates its durable
	backoff  = 2 * time.Second
)

func yes(scenario func(*stage)) map[string]func(*stage) {
	return map[string]func(*stage){"yes": scenario}
}

var promises = []promise{
	{"order", "A standard durable keeps its order, with one worker", standard, nil, yes(inOrder(1))},
	{"workers", "The same with several workers", standard, nil, map[string]func(*stage){"yes": inOrder(4), "no": outOfOrder}},
	{"keys", "`key_order` holds, also through failures", keyed, nil, yes(keysInOrder)},
	{"failures", "`backoff` and `max_deliveries` hold; the letter has the error", shared + twice + ", backoff: [" + backoff.String() + "]", nil,
		map[string]func(*stage){"yes": failTwice(complaint), "without the error": failTwice("")}},
	{"reject", "A rejection makes a dead letter at once", shared + twice, nil,
		map[string]func(*stage){"yes": reject(complaint), "without a reason": reject("rejected")}},
	{"slow", "Without `ack_timeout`, a slow handler keeps its message", shared, nil,
		map[string]func(*stage){"yes": slowKeeps, "if it extends": slowLoses}},
	{"hung", "`ack_timeout` frees the key of a hung handler", timed + twice + ", key_order: true", nil, yes(hang)},
	{"told", "That handler is told", timed + once, nil, map[string]func(*stage){"yes": told, "no": notTold}},
	{"extend", "A handler can extend its time; no message behind it fails", timed + once, nil,
		map[string]func(*stage){"yes": extend, "no": cannotExtend}},
	{"crash", "The message of a crashed program comes again", shared, nil,
		map[string]func(*stage){"at once": crashAtOnce, "after its lease": loseLease(syscall.SIGKILL)}},
	{"poison", "A message that crashes programs fails no others", shared + once, nil, yes(poison)},
	{"frozen", "The message of a frozen program comes again", shared, nil,
		map[string]func(*stage){
			"after `client_timeout`": freeze, "after its lease": loseLease(syscall.SIGSTOP), "after two heartbeats": loseLease(syscall.SIGSTOP),
		}},
	{"late", "Its late work counts, unless another has the message", shared, nil, map[string]func(*stage){"yes": finishLate, "no": finishInVain}},
	{"stop", "A clean stop finishes the handlers, and fails nothing", shared + once, nil, yes(stopCleanly)},
	{"credentials", "Handlers keep their messages while tokens are renewed", keyed + once, nil, yes(renewTokens)},
	{"move", "The same while the leader moves", keyed + once, leaderMoves, yes(outlastFault)},
	{"kill", "The same while the leader dies", keyed + once, leaderDies, map[string]func(*stage){"yes": outlastFault, "at another server": outlastFault}},
	{"suspension", "The same during a suspension that outlasts a lease", keyed + once, suspension, yes(outlastFault)},
	{"outage", "The same while all servers are down for as long", keyed + once, outage, map[string]func(*stage){"yes": outlastFault, "no": loseConnection}},
	{"priorities", "A backlog comes by priority, and each level in order", ranked, nil, yes(byPriority)},
	{"urgent", "An urgent message passes the backlog, also if the leader dies", ranked + single, leaderDies, yes(overtake)},
	{"pattern", "A program adds a pattern; no message is lost or doubled", dynamic, nil,
		map[string]func(*stage){"yes": changeMatcher, "as a binding": addBinding}},
	{"rules", "A program gives its durable rules; bad ones create nothing", dynamic, nil,
		map[string]func(*stage){"yes": giveRules, "as arguments": giveArguments}},
	{"expired", "An expired message becomes a letter, unless its holder finishes it", buried + ", dead_letter_expired: true", nil, yes(expire)},
	{"discarded", "The same for a message beyond a limit", buried + single + ", message_limit: 2, dead_letter_discarded: true", nil, yes(discard)},
	{"spared", "With `spare_held`, a purge spares a held message", shared + single + ", spare_held: true", nil, yes(purge)},
	{"full", "A full durable refuses the publisher", shared + ", message_limit: 2, discard: refuse", nil,
		map[string]func(*stage){"yes": fill, "only a queue": fillBoth}},
	{"limit", "A limit on held messages can fall and rise", shared + once, nil, map[string]func(*stage){"yes": changeLimit, "if it counts": holdWhatItAsks}},
	{"pool", "Several consumers share one limit", shared + once, nil, map[string]func(*stage){"yes": shareLimit, "if it counts": holdWhatItAsks}},
}

// Order

func inOrder(workers int) func(*stage) {
	return func(s *stage) {
		bodies := []string{"a1", "b1", "c1", "d1", "e1", "f1"}
		s.publish(bodies...)
		s.consume(s.common, order{Workers: workers, Lease: forever})
		first := s.next()
		s.pause(s.lease / 3)
		s.do(first, doReturn)
		s.finish()
		s.expect("", handled(bodies...))
	}
}

func outOfOrder(s *stage) {
	s.publish("a1", "b1")
	s.consume(s.common, order{Workers: 4, Lease: forever})
	s.take("a1", "b1") // both handlers run
}

func keysInOrder(s *stage) {
	s.consume(s.common, order{Workers: 2, Lease: forever})
	s.consume(s.common, order{Workers: 2, Lease: forever})
	s.publish("a1", "a2", "b1", "b2", "a3", "b3")
	first := s.take("a1", "b1")
	s.do(first[1], doReturn)
	s.do(s.take("b2")[0], doFail)
	s.do(s.take("b2")[0], doReturn)
	s.do(s.take("b3")[0], doReturn)
	s.do(first[0], doFail)
	s.finish()
	s.expect("a", "begin a1/0, fail a1, begin a1/1, return a1, "+handled("a2", "a3"))
	s.expect("b", handled("b1")+", begin b2/0, fail b2, begin b2/1, return b2, "+handled("b3"))
}

// Dead letters

// failTwice expects a letter with this error, or with none.
func failTwice(why string) func(*stage) {
	return func(s *stage) {
		s.publish("a1")
		s.consume(s.common, order{Workers: 1, Lease: forever})
		first, failed := s.next(), time.Now()
		s.do(first, doFail)
		s.do(s.next(), doFail)
		s.notBefore(failed, backoff)
		letter := s.finish("a1")[0]
		s.expect("", "begin a1/0, fail a1, begin a1/1, fail a1")
		s.header(letter, "reason", "max_deliveries")
		s.header(letter, "deliveries", "2")
		s.header(letter, "error", why)
	}
}

func reject(reason string) func(*stage) {
	return func(s *stage) {
		s.publish("a1")
		s.consume(s.common, order{Workers: 1, Lease: forever})
		s.do(s.next(), doReject)
		s.header(s.finish("a1")[0], "reason", reason)
		s.expect("", "begin a1/0, reject a1")
	}
}

// Slow and hung handlers

// beginOne lets a driver begin the only message.
func beginOne(s *stage, by *puppet, o order) call {
	s.publish("a1")
	o.Workers = 1
	s.consume(by, o)
	return s.next()
}

func slowKeeps(s *stage) {
	first := beginOne(s, s.common, order{Lease: s.short()})
	s.rival()
	s.pause(2 * s.lease)
	s.do(first, doReturn)
	s.finish()
	s.expect("", handled("a1"))
}

// slowLoses does not extend. The scenarios with faults show that extensions keep a message.
func slowLoses(s *stage) {
	beginOne(s, s.common, order{Lease: s.short()})
	comesAgain(s, "begin a1/1")
	s.notBefore(s.published, s.lease)
}

// comesAgain lets a rival finish the only message.
func comesAgain(s *stage, how string) {
	s.rival()
	s.finish()
	s.expect("", "begin a1/0, "+how+", return a1")
}

func hang(s *stage) {
	s.publish("a1", "a2")
	s.consume(s.common, order{Workers: 3})
	s.take("a1")
	s.take("a1")
	s.notBefore(s.published, s.lease)
	s.finish("a1")
	s.expect("", "begin a1/0, begin a1/1, "+handled("a2"))
}

func told(s *stage) {
	s.do(beginOne(s, s.common, order{}), doWatch)
	s.await("the report of the loss", func() bool { return strings.Contains(s.ledger(""), "lost") })
	s.finish("a1")
	s.expect("", "begin a1/0, watch a1, lost a1")
}

func notTold(s *stage) {
	s.do(beginOne(s, s.common, order{}), doWatch)
	s.finish("a1")
	s.pause(s.lease / 3)
	s.expect("", "begin a1/0, watch a1")
}

func extend(s *stage) {
	s.publish("a1", "b1", "c1")
	s.consume(s.common, order{Workers: 1, Prefetch: 4})
	first := s.next()
	s.do(first, doExtend)
	s.pause(2 * s.lease)
	s.do(first, doReturn)
	s.finish()
	s.expect("a", "begin a1/0, extend a1, return a1")
	s.expectOnce("b1", "c1")
}

// Crashes

func crashAtOnce(s *stage) {
	p := s.start(s.token)
	beginOne(s, p, order{Lease: forever})
	p.signal(syscall.SIGKILL)
	comesAgain(s, "begin a1/1") // after client_timeout, the delivery would not have failed
}

func freeze(s *stage) {
	p := s.start(s.token)
	beginOne(s, p, order{Lease: forever})
	s.send(p, syscall.SIGSTOP)
	comesAgain(s, "begin a1/0")
	s.notBefore(s.published, s.lease)
}

func loseLease(signal syscall.Signal) func(*stage) {
	return func(s *stage) {
		p := s.start(s.token)
		beginOne(s, p, order{Lease: s.short(), Renew: true})
		s.send(p, signal)
		comesAgain(s, "begin a1/1")
		s.notBefore(s.published, s.lease)
	}
}

func finishLate(s *stage) {
	p := s.start(s.token)
	first := beginOne(s, p, order{Lease: s.short(), Renew: true})
	s.send(p, syscall.SIGSTOP)
	s.await("the end of the hold", func() bool { return s.describe(s.durables[0]).Unacked == 0 })
	s.send(p, syscall.SIGCONT)
	s.pause(s.lease / 2) // the door can notice the loss
	s.do(first, doReturn)
	s.finish()
	s.expect("", handled("a1"))
}

// poison crashes a program whenever it begins the message x1. At first it also has good messages, in two durables.
func poison(s *stage) {
	const maxCrashes = 6 // three or four suffice, unless the leader changes
	s.publish("a1", "x1", "b1")
	s.publishTo(s.durables[1], "c1")
	o := order{Consume: s.durables, Workers: 4, Lease: s.short(), Renew: true}
	p := s.start(s.token)
	s.consume(p, o)
	s.take("a1", "x1", "b1", "c1")
	crash := func() {
		if len(s.own) > maxCrashes {
			s.fail("x1 has crashed %d programs", len(s.own))
		}
		p.signal(syscall.SIGKILL)
		p = s.start(s.token)
		s.consume(p, o)
	}
	crash()
	s.serve(func(c call) {
		switch {
		case c.by != p:
		case c.Text == "x1":
			crash()
		default:
			s.do(c, doReturn)
		}
	}, "x1")
	// The count of AMQP includes crashes. There, the proof is that no other message has become a letter.
	if s.door.name != amqpDoor && strings.Contains(s.ledger(""), "/1") {
		s.fail("a message came again after a failed delivery")
	}
}

func stopCleanly(s *stage) {
	bodies := []string{"a1", "b1", "c1", "d1", "e1", "f1"}
	s.publish(bodies...)
	p := s.start(s.token)
	s.consume(p, order{Workers: 2, Prefetch: 2, Lease: forever, Wait: 1000})
	running := []call{s.next(), s.next()}
	s.send(p, syscall.SIGTERM)
	if s.pause(s.lease / 2); !p.running() {
		s.fail("the program has ended before its handlers")
	}
	for _, c := range running {
		s.do(c, doReturn)
	}
	s.await("the end of the program", func() bool {
		s.each(func(c call) { s.do(c, doReturn) }) // the signal may have been slow
		return !p.running()
	})
	if !p.cmd.ProcessState.Success() {
		s.fail("the program has ended with %v", p.cmd.ProcessState)
	}
	s.rival()
	s.finish()
	s.expectOnce(bodies...)
}

// Healthy programs

// outlast has two handlers and a rival. One handler ends in the middle of a disturbance, and the other one when a hold
// that was lost would have shown. Then the same consumer must get a new message.
func outlast(s *stage, by *puppet, begin, end func()) {
	s.publish("a1", "b1", "a2")
	// A receive ends before its token, as it does with a real issuer.
	s.consume(by, order{Workers: 2, Lease: s.short(), Renew: true, Wait: s.short()})
	held := s.take("a1", "b1")
	begin()
	s.do(held[1], doReturn)
	end()
	s.publish("c1")
	s.do(s.take("c1")[0], doReturn)
	s.rival()
	s.pause(s.clientTimeout() + time.Second)
	s.do(held[0], doReturn)
	s.finish()
	s.expect("a", handled("a1", "a2"))
	s.expectOnce("b1", "c1")
}

func outlastFault(s *stage) {
	outlast(s, s.common, func() {
		s.ready()
		s.wait(s.act.struck)
	}, func() { s.wait(s.act.healed) })
}

func renewTokens(s *stage) {
	outlast(s, s.start(s.briefToken), func() { s.pause(s.tokenLife()) }, func() { s.pause(s.lease / 3) })
}

// handled returns the ledger of messages that are handled one after the other, each at its first delivery.
func handled(bodies ...string) string {
	lines := slices.Clone(bodies)
	for i, body := range bodies {
		lines[i] = "begin " + body + "/0, return " + body
	}
	return strings.Join(lines, ", ")
}
