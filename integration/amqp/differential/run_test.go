//go:build amqp && linux

package differential

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A step is a method on a channel. The method reconnect closes the channel's connection, and dials with the step's fields as options.
type step struct {
	channel int
	method  string
	fields  table
}

func (st step) String() string {
	if len(st.fields) == 0 {
		return fmt.Sprint(st.channel, " ", st.method)
	}
	fields, _ := json.Marshal(st.fields) // a table holds only values of JSON
	return fmt.Sprint(st.channel, " ", st.method, " ", string(fields))
}

// parse reads steps. It skips lines that begin with #.
func parse(lines string) (steps []step, err error) {
	for line := range strings.Lines(lines) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		channel, rest, _ := strings.Cut(line, " ")
		method, fields, _ := strings.Cut(rest, " ")
		st := step{method: method}
		st.channel, _ = strconv.Atoi(channel)
		if _, known := layouts[method]; !known && method != "reconnect" || st.channel < 1 || st.channel > channels {
			return nil, fmt.Errorf("%s: want a channel from 1 to %d, and a method", line, channels)
		}
		if err := json.Unmarshal([]byte(cmp.Or(fields, "{}")), &st.fields); err != nil {
			return nil, fmt.Errorf("%s: %w", line, err)
		}
		steps = append(steps, st)
	}
	return steps, nil
}

// with returns a copy of a table that has one more field.
func with(t table, name string, value any) table {
	c := table{}
	maps.Copy(c, t)
	c[name] = value
	return c
}

func without(t table, name string) table {
	c := maps.Clone(t)
	delete(c, name)
	return c
}

// decided reports whether a step has a meaning now, and whether its outcome is free of races within one broker.
func (s *session) decided(st step) bool {
	c := &s.channels[st.channel]
	for _, v := range st.fields {
		if symbol, _ := v.(string); strings.HasPrefix(symbol, "%") && s.names.generated[symbol] == "" {
			return false
		}
	}
	switch st.method {
	case "basic.ack", "basic.nack", "basic.reject":
		byTag := number(st.fields, "tag") > 0 || number(st.fields, "held") > 0 && bit(st.fields, "multiple")
		if number(st.fields, "held") > len(c.held) || c.mixed && byTag {
			return false
		}
	}
	// The dead letters of two queues have no order. Those of one step keep the order of their queue at the door, and of their tags at RabbitMQ.
	if st.method == "tx.commit" || st.method == "basic.nack" && bit(st.fields, "multiple") && !bit(st.fields, "requeue") {
		letters := slices.DeleteFunc(slices.Concat(c.uncommitted, c.held), func(h held) bool { return h.queue.argument("x-dead-letter-exchange") == nil })
		for i := 1; i < len(letters); i++ {
			a, b := letters[i-1], letters[i]
			if a.queue != b.queue || b.again || b.tag < a.tag || b.queue.argument("x-max-priority") != nil {
				return false
			}
		}
	}
	// The channels of a connection close in any order, so one may still get the messages of the other.
	_, repeated := c.consumers[text(st.fields, "consumer")]
	if st.method == "reconnect" || st.method == "basic.consume" && repeated || unimplemented(st) {
		first := 2*connectionOf(st.channel) + 1
		return !s.channels[first].busy() || !s.channels[first+1].busy()
	}
	return true
}

// unimplemented reports whether a step ends its connection with 540.
func unimplemented(st step) bool {
	return bit(st.fields, "immediate") || number(st.fields, "size") > 0 || st.method == "channel.flow" && !bit(st.fields, "active") ||
		strings.HasPrefix(st.method, "basic.recover") && !bit(st.fields, "requeue")
}

// A pair is the addresses of two brokers.
type pair struct{ rabbit, door string }

// A script yields steps. It may look at the session with RabbitMQ to choose the next one.
type script func(*session) iter.Seq[step]

func fixed(steps []step) script {
	return func(*session) iter.Seq[step] { return slices.Values(steps) }
}

// An outcome describes a sequence up to its first difference.
type outcome struct {
	steps   []step
	agreed  [][]answer // for each step before the difference
	kind    string     // of the difference; "" if there is none
	excuse  string     // why the difference is allowed
	rabbit  []answer
	door    []answer
	session *session // with RabbitMQ; it is closed
}

func (o outcome) last() step   { return o.steps[len(o.steps)-1] }
func (o outcome) failed() bool { return o.kind != "" && o.excuse == "" }

func (o outcome) String() string {
	var b strings.Builder
	list := func(who string, answers []answer) {
		for _, a := range answers {
			fmt.Fprintf(&b, "#     %s%v\n", who, a)
		}
	}
	for i, st := range o.steps {
		fmt.Fprintln(&b, st)
		if i < len(o.agreed) {
			list("", slices.DeleteFunc(slices.Clone(o.agreed[i]), func(a answer) bool {
				return a.name == "queue" || strings.HasSuffix(a.name, "-ok") && a.name != "basic.get-ok"
			}))
		}
	}
	list("RabbitMQ: ", o.rabbit)
	list("door:     ", o.door)
	return b.String()
}

const (
	choice = "the brokers have chosen different consumers"
	race   = "dead letters and returned messages have raced to one queue"
)

// isLetter reports whether an answer is the first delivery of a dead letter.
func isLetter(a answer) bool {
	return a.fields["headers.x-last-death-queue"] != "" && a.fields["redelivered"] == ""
}

// overtaken reports whether one broker delivers a new dead letter first, and the other a returned message.
func overtaken(a, b []answer) bool {
	for i := range min(len(a), len(b)) {
		if x, y := a[i], b[i]; !equal(x, y) {
			return isLetter(x) && y.fields["redelivered"] != "" || isLetter(y) && x.fields["redelivered"] != ""
		}
	}
	return false
}

// run plays a script at both brokers, step by step. A slow run gives them time after each step.
func (p pair) run(sc script, slow bool) (o outcome) {
	rabbit, door := newSession(p.rabbit), newSession(p.door)
	o.session = rabbit
	defer rabbit.close()
	defer door.close()
	for st := range sc(rabbit) {
		if !rabbit.decided(st) {
			continue
		}
		o.steps = append(o.steps, st)
		rabbit.play(st)
		door.play(st)
		if !still(st) || !same(rabbit.seen(), door.seen()) || !rabbit.channels[st.channel].open {
			settle(rabbit, door, slow)
		}
		if want, got := rabbit.seen(), door.seen(); !same(want, got) {
			o.rabbit, o.door, o.kind = want, got, st.method+": "+firstDifference(want, got)
			if rabbit.hasQueue((*queue).quorum) {
				o.kind += ", beside a quorum queue"
			}
			if o.excuse = excuse(o); choseDifferently(want, got) {
				o.excuse = choice
			} else if o.excuse == "" && givesBack(o) && overtaken(want, got) {
				o.excuse = race
			}
			return o
		}
		o.agreed = append(o.agreed, rabbit.seen())
		rabbit.finish()
		door.finish()
	}
	return o
}

// still reports whether a step that succeeds moves no message.
func still(st step) bool {
	return strings.HasPrefix(st.method, "exchange.") || strings.HasSuffix(st.method, "bind") || strings.HasSuffix(st.method, ".select") ||
		st.method == "queue.declare"
}

// pause waits between questions. A broker gives no sign when it has finished its work in the background.
func pause(d time.Duration) { <-time.After(d) }

// settle returns when RabbitMQ is quiet and the door agrees with it, or when it is too late for that.
func settle(rabbit, door *session, slow bool) {
	limit := *patience
	if slow {
		limit *= 2
		pause(30 * time.Millisecond)
	}
	deadline := time.Now().Add(limit)
	for wait := time.Millisecond; ; wait = min(2*wait, 200*time.Millisecond) {
		late := time.Now().After(deadline)
		rabbit.round()
		door.round()
		before := rabbit.seen()
		owes := rabbit.round()
		want, got := rabbit.seen(), door.seen()
		quiet := !owes && same(before, want)
		if late || quiet && (same(want, got) || choseDifferently(want, got) || repliedDifferently(want, got)) {
			return
		}
		pause(wait)
	}
}

func equal(a, b answer) bool {
	return a.channel == b.channel && a.name == b.name && maps.Equal(a.fields, b.fields)
}

func same(a, b []answer) bool { return slices.EqualFunc(a, b, equal) }

func isState(a answer) bool { return strings.HasSuffix(a.name, "queue") }

// repliedDifferently reports whether the first methods of one channel differ. Waiting cannot mend that.
func repliedDifferently(a, b []answer) bool {
	reply := func(list []answer) bool {
		return len(list) > 0 && !isState(list[0]) && list[0].name != "basic.deliver" && list[0].name != "basic.cancel"
	}
	return reply(a) && reply(b) && !equal(a[0], b[0])
}

// choseDifferently reports whether the brokers have made equally many deliveries with a choice, but not the same ones.
// Their other methods must be equal.
func choseDifferently(a, b []answer) bool {
	split := func(list []answer) (chosen []string, others []answer) {
		for _, a := range list {
			if a.chosen {
				chosen = append(chosen, fmt.Sprint(a.channel, a.fields["consumer"], " ", a.fields["body"]))
			} else if !isState(a) {
				others = append(others, a)
			}
		}
		return chosen, others
	}
	chosenA, othersA := split(a)
	chosenB, othersB := split(b)
	return len(chosenA) == len(chosenB) && !slices.Equal(chosenA, chosenB) && same(othersA, othersB)
}

// agreeing counts the answers before the first difference.
func agreeing(a, b []answer) (n int) {
	for n < min(len(a), len(b)) && equal(a[n], b[n]) {
		n++
	}
	return n
}

// firstDifference describes a difference without its details, so that failures of one kind get one text.
func firstDifference(want, got []answer) string {
	i := agreeing(want, got)
	title := func(list []answer) string {
		if i == len(list) || list[i].name == "queue" {
			return "nothing"
		}
		return strings.TrimSpace(list[i].name + " " + list[i].fields["code"])
	}
	if title(want) != title(got) || i == len(want) || i == len(got) {
		return fmt.Sprintf("RabbitMQ has %s, the door has %s", title(want), title(got))
	}
	a, b := want[i], got[i]
	for _, name := range slices.Concat([]string{"body"}, sorted(a.fields), sorted(b.fields)) {
		x, inA := a.fields[name]
		if y, inB := b.fields[name]; x != y || inA != inB {
			return fmt.Sprintf("%s differs in %s", a.name, name)
		}
	}
	return a.name + " differs in its channel"
}

// steady reports whether two slow repetitions fail as an outcome does.
func (p pair) steady(o outcome) bool {
	for range 2 {
		if again := p.run(fixed(o.steps), true); !again.failed() || again.kind != o.kind {
			return false
		}
	}
	return true
}

// shrink removes steps and fields while the kind of the difference stays, until the deadline.
func (p pair) shrink(o outcome, deadline time.Time) outcome {
	best := o
	try := func(steps []step) bool {
		if time.Now().After(deadline) {
			return false
		}
		next := p.run(fixed(steps), false)
		kind := func(o outcome) string { return strings.TrimSuffix(o.kind, ", beside a quorum queue") }
		if !next.failed() || kind(next) != kind(o) {
			return false
		}
		best = next
		return true
	}
	for _, size := range []int{8, 3, 1, 1} {
		for end := len(best.steps) - 1; end >= size; end = min(end-size, len(best.steps)-1) {
			try(slices.Delete(slices.Clone(best.steps), end-size, end))
		}
	}
	for i := 0; i < len(best.steps); i++ {
		change := func(fields table) bool {
			steps := slices.Clone(best.steps)
			steps[i].fields = fields
			return try(steps) && i >= len(best.steps)
		}
		ended := false
		for _, name := range sorted(best.steps[i].fields) {
			// An empty name has a meaning of its own, and a body identifies its message.
			if !ended && !slices.Contains([]string{"queue", "exchange", "source", "destination", "routing-key", "consumer", "body", "held"}, name) {
				ended = change(without(best.steps[i].fields, name))
			}
		}
		if ended {
			break
		}
		if arguments := inner(best.steps[i].fields, "arguments"); len(arguments) > 1 {
			for _, name := range sorted(arguments) {
				if f := best.steps[i].fields; change(with(f, "arguments", without(inner(f, "arguments"), name))) {
					break
				}
			}
		}
	}
	if !p.steady(best) {
		return o
	}
	return best
}
