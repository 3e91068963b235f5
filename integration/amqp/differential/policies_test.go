//go:build amqp && linux

package differential

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"os/exec"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/amqp/internal/broker"
)

// Each change starts rabbitmqctl, which takes about a second. So policies have a few sequences of their own.
var policySeeds = flag.Uint64("policy-seeds", 12, "the number of sequences that change policies")

// policyMaker changes the policies of one sequence at both brokers. They match the ends of names, because each session has its own prefix.
type policyMaker struct {
	t       *testing.T
	control func(...string) string
	door    *broker.Door
	rng     *rand.Rand
	stem    string
	exists  map[string]bool
}

func testPolicies(t *testing.T, pairs []pair, control func(...string) string, door *broker.Door) {
	for i := range min(*policySeeds, uint64(*seeds)) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &policyMaker{t, control, door, rand.New(rand.NewPCG(seed, 0)), fmt.Sprintf("policy%d-", seed), map[string]bool{}}
			if o := pairs[seed%uint64(len(pairs))].run(m.script, true); o.kind != "" {
				t.Errorf("%s\n%v", o.kind, o)
			}
		})
	}
}

// change sets or deletes one of two competing policies, or an operator policy.
func (m *policyMaker) change() {
	rank := m.rng.IntN(3)
	name, kind, applyTo := fmt.Sprint(m.stem, rank), "policy", "all"
	keys := fmt.Sprintf(`"max-length":%d`, 1+m.rng.IntN(6))
	if m.rng.IntN(2) == 0 { // no message reaches it; testLimits has those that do
		keys += fmt.Sprintf(`,"message-ttl":%d`, 600_000*(1+m.rng.IntN(3)))
	}
	if rank == 2 {
		kind, applyTo = "operator_policy", "queues"
	} else {
		for _, key := range []string{"dead-letter-exchange", "alternate-exchange"} {
			if m.rng.IntN(3) > 0 {
				keys += fmt.Sprintf(`,%q:"amq.fanout"`, key)
			}
		}
	}
	theirs, ours, rest := "clear_", "delete", []string{name}
	m.exists[name] = !m.exists[name] || m.rng.IntN(2) == 0
	if m.exists[name] {
		theirs, ours = "set_", "set"
		rest = append(rest, m.stem+"(q|x)$", "{"+keys+"}", "--priority", fmt.Sprint(rank), "--apply-to", applyTo)
	}
	m.t.Log(ours, kind, rest)
	m.control(append([]string{theirs + kind}, rest...)...)
	command := []string{"amqp", "policy", ours, "--yes", "--connect", m.door.Connect, "--timeout", "1m", fmt.Sprintf("--operator=%t", rank == 2)}
	if out, err := m.door.Perdure(append(command, rest...)...); err != nil {
		m.t.Fatalf("%v\n%s", err, out)
	}
}

// script declares its queue after the first policy. In the output, a basic.qos follows each change, and lets the brokers settle.
func (m *policyMaker) script(*session) iter.Seq[step] {
	return func(yield func(step) bool) {
		open := true
		do := func(format string, args ...any) {
			steps, err := parse(fmt.Sprintf(format, args...))
			if err != nil {
				m.t.Fatal(err)
			}
			open = open && yield(steps[0])
		}
		q, x, dead := "$"+m.stem+"q", "$"+m.stem+"x", "$"+m.stem+"dead"
		own := []string{"", `"x-max-length":3`, `"x-dead-letter-exchange":"amq.fanout"`}[m.rng.IntN(3)]
		do(`1 queue.declare {"queue":%q,"exclusive":true}`, dead)
		do(`1 queue.bind {"queue":%q,"exchange":"amq.fanout"}`, dead)
		for round := 0; round < 6 && open; round++ {
			m.change()
			do(`1 basic.qos`)
			do(`1 queue.declare {"queue":%q,"arguments":{%s}}`, q, own)
			do(`1 exchange.declare {"exchange":%q,"type":"direct"}`, x)
			do(`1 basic.publish {"exchange":%q,"mandatory":true,"body":"u%d"}`, x, round)
			for n := range 2 + m.rng.IntN(4) {
				do(`1 basic.publish {"routing-key":%q,"body":"m%d-%d"}`, q, round, n)
			}
			do(`1 basic.get {"queue":%q}`, q)
			do(`1 basic.reject {"held":1}`)
			for range 4 {
				do(`1 basic.get {"queue":%q,"no-ack":true}`, dead)
			}
		}
	}
}

// backlogChanges are policies for a queue that has 10 bodies of 100 bytes, which are older than a second. The queue then gets 10 more.
// Each case has the number of messages at both brokers. docs/rabbitmq/differences.md lists those that differ.
var backlogChanges = []struct {
	what, before, after string
	theirs, ours        int
}{
	{"a time to live that no message has reached", `{"max-length":99}`, `{"message-ttl":600000}`, 20, 20},
	{"a raised limit of bytes", `{"max-length-bytes":90000}`, `{"max-length-bytes":99000}`, 20, 20},
	{"a lowered limit of bytes", `{"max-length-bytes":90000}`, `{"max-length-bytes":1000}`, 10, 10},
	{"a removed limit of bytes", `{"max-length-bytes":90000}`, `{"max-length":15}`, 15, 15},
	{"the door also applies a time to live to older messages", `{"max-length":99}`, `{"message-ttl":1000}`, 20, 0},
	{"a first limit of bytes waits for an empty queue, under the old length limit", `{"max-length":12}`, `{"max-length-bytes":1500}`, 15, 12},
}

func testLimits(t *testing.T, p pair, control func(...string) string, door *broker.Door) {
	channels := [2]*amqp.Channel{channelAt(t, p.rabbit, "guest"), channelAt(t, p.door, "guest")}
	name := func(i int) string { return fmt.Sprint("backlog-", i) }
	set := func(i int, definition string) {
		control("set_policy", name(i), "^"+name(i)+"$", definition)
		out, err := door.Perdure("amqp", "policy", "set", name(i), "^"+name(i)+"$", definition, "--yes", "--connect", door.Connect)
		if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != 3) {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	fill := func(i int) {
		for _, ch := range channels {
			_, err := ch.QueueDeclare(name(i), true, false, false, false, nil)
			for range 10 {
				err = cmp.Or(err, publishTo(ch, "", name(i)))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, c := range backlogChanges {
		set(i, c.before)
		fill(i)
	}
	pause(time.Second)
	for i, c := range backlogChanges {
		set(i, c.after)
		fill(i)
	}
	for i, c := range backlogChanges {
		var got [2]int
		for late := time.Now().Add(10 * *patience); got != [2]int{c.theirs, c.ours} && time.Now().Before(late); pause(100 * time.Millisecond) {
			for side, ch := range channels {
				q, _ := ch.QueueDeclarePassive(name(i), true, false, false, false, nil) // a failure shows in the count
				got[side] = q.Messages
			}
		}
		if got != [2]int{c.theirs, c.ours} {
			t.Errorf("%s: RabbitMQ and the door have %v messages, want %d and %d", c.what, got, c.theirs, c.ours)
		}
	}
}
