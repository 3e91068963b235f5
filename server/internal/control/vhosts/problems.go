package vhosts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// lettersLate is how long a dead letter may wait before it needs attention. A queue is often full for a moment.
	lettersLate = 30 * time.Second
	// mostProblems bounds the problems of a virtual host that a status names. It counts the others.
	mostProblems = 10
	// mostExamined bounds the entries of a virtual host that one status reads from the log. The next status continues.
	mostExamined = 2000
)

// Problems describes the damage and the waiting dead letters of the virtual hosts that this server leads.
func (hs *Hosts) Problems(ctx context.Context) (problems []findings.Finding) {
	known, sound := *hs.sound.Load(), map[string]bool{}
	for _, h := range hs.current().all {
		t, err := hs.finder.StreamTarget(h.messages, 0)
		if err != nil || h.moves(t) {
			continue
		}
		e := &examination{host: h, target: t, known: known}
		if t.Service.Group.Do(ctx, e.look) != nil {
			continue
		}
		e.readSuspects()
		for _, durable := range e.sound {
			sound[durable] = true
		}
		problems = append(problems, e.problems...)
		if e.more > 0 {
			problems = append(problems, h.problem("it has "+usertext.Count(e.more, "more problem"), "remedy the others to see them"))
		}
	}
	hs.sound.Store(&sound)
	return problems
}

// moves reports whether a part of the virtual host may be in another cluster.
func (h *host) moves(t *route.Target) bool {
	st := t.Cluster.StoreByName(h.topology)
	return st == nil || st.Moving || t.Store.Moving
}

// examination is one look at a virtual host.
//
// A durable without dead_letter is right unless its queue has a dead letter exchange. Only the entry says that, and entries are on the disk.
// So the server reads each one once, and then remembers the durable as sound. No call can make it unsound again.
type examination struct {
	*host
	target   *route.Target
	known    map[string]bool // the sound durables of the last examination
	sound    []string
	suspects []durableInfo
	problems []findings.Finding
	more     int
}

// report adds a problem. It calls text only for those that the status names.
func (e *examination) report(text func() (what, advice string)) {
	if len(e.problems) == mostProblems {
		e.more++
		return
	}
	e.problems = append(e.problems, e.problem(text()))
}

func (h *host) problem(what, advice string) findings.Finding {
	text := strings.ToValidUTF8("virtual host "+h.name+": "+what, "?")
	return findings.Finding{Kind: findings.VirtualHost, Text: text, Advice: strings.ToValidUTF8(advice, "?"), Problem: true}
}

// look runs in a turn of the group.
func (e *examination) look(now cluster.Now) {
	svc := e.target.Service.Core
	entries, ok := e.topologyIn(svc.Machine)
	if !ok {
		return
	}
	if headOf(entries).ID == 0 && len(entries.Values(nil, topology.QueuePrefix, "", 1)) > 0 {
		e.report(func() (what, advice string) {
			return "its topology has lost the key head, so no server can read it", "add that with " +
				command("map put", e.topology, realm.TopologyDurable, topology.HeadKey, "restored", "--if-revision", "0")
		})
	}
	late := func(d store.Durable) bool {
		st, _ := svc.Store(d.Store())
		return d.Pending().Len() > 0 && time.Duration(svc.FlowOf(st, d, now).OldestAge) >= lettersLate
	}
	if st, ok := svc.StoreByName(e.letters); ok {
		if d, ok := svc.DurableByName(st.ID(), realm.LettersDurable); ok && (d.Paused() || late(d)) {
			e.report(func() (what, advice string) { return e.unmovedText(d) })
		}
	}
	var pairs []deadletter.Buffer // each gateway that was active may have left a dead-letter buffer for the same two queues
	buffers := map[deadletter.Buffer][]store.Durable{}
	svc.Durables(e.target.Store.ID, func(d store.Durable) bool {
		if b, ok := deadletter.Parse(d.Name()); !ok {
			e.lookAtQueue(svc, entries, d)
		} else if b == deadletter.Delayed() {
			e.lookAtDelayed(svc, d, now)
		} else if d.Pending().Len() > 0 {
			b.ID = ""
			if buffers[b] == nil {
				pairs = append(pairs, b)
			}
			buffers[b] = append(buffers[b], d)
		}
		return true
	})
	for _, b := range pairs {
		if slices.ContainsFunc(buffers[b], late) {
			e.report(func() (what, advice string) { return e.bufferText(b, buffers[b]) })
		}
	}
}

// lookAtDelayed reports delayed messages that no gateway moves. Their age says nothing until they are due.
func (e *examination) lookAtDelayed(svc *service.Core, d store.Durable, now cluster.Now) {
	st, _ := svc.Store(d.Store())
	if d.Pending().Len() > 0 && time.Duration(svc.FlowOf(st, d, now).OldestDue) >= lettersLate {
		e.report(func() (what, advice string) {
			return fmt.Sprintf("its delayed messages are over %v late", lettersLate),
				"check that a server has --listen-amqp and that the store is writable, or count them with " + e.command("delayed ls")
		})
	}
}

func (e *examination) lookAtQueue(svc *service.Core, entries, d store.Durable) {
	queue, id := queuename.Split(d.Name())
	if id == "" {
		return
	}
	listed := func() bool { return valueOf(entries, topology.QueuePrefix+id).ID != 0 }
	if d.Pending().Len() > 0 && !listed() {
		e.report(func() (what, advice string) { return e.orphanText(queue, d) })
		return
	}
	if d.Matcher() != queuename.Matcher(id) && listed() {
		e.report(func() (what, advice string) {
			return fmt.Sprintf("queue %q does not follow its bindings, because its durable has another matcher", queue),
				"connect it again with " + command("durable change", e.messages, d.Name(), "--match", queuename.Matcher(id))
		})
	}
	rules := d.Rules()
	usual := rules.GetSpareHeld() && rules.GetDurableTtl() == 0
	switch {
	case usual && rules.GetDeadLetter() != 0 && d.Letters(store.Expired):
	case usual && e.known[d.Name()]:
		e.sound = append(e.sound, d.Name())
	case (!usual || len(e.suspects) < mostExamined) && listed():
		e.suspects = append(e.suspects, describeOne(d, e.target.Rules(svc, d), entries))
	}
}

// readSuspects compares the rules of the suspects with their entries.
func (e *examination) readSuspects() {
	if readEntries(e.target, e.suspects) != nil {
		return // an entry has just changed, or the status names the damage of the log
	}
	for _, d := range e.suspects {
		if !d.listed() || d.queue.Gone || d.queue.Changing() {
			continue
		}
		if d.rules.SpareHeld && d.rules.DurableTTL == 0 && !d.queue.DeadLetters {
			e.sound = append(e.sound, d.durable)
			continue
		}
		arguments, has := []string{e.messages, d.durable}, boundRules(d.rules)
		for i, rule := range e.needed(&d.queue, d.rules) {
			if rule != has[i] {
				arguments = append(arguments, "--rule", rule.key+"="+rule.value)
			}
		}
		if d.queue.DeadLetters && d.rules.DiscardFailed {
			arguments = append(arguments, "--rule", "discard_failed=")
		}
		e.report(func() (what, advice string) {
			return fmt.Sprintf("queue %q can lose messages, because the rules of its durable were changed", d.queue.Name),
				"compare its limits and times with its arguments in " + e.command("queues") + ", and restore the other rules with " +
					command("durable change", arguments...)
		})
	}
}

func (h *host) unmovedText(d store.Durable) (what, advice string) {
	if d.Paused() {
		return "its dead letters and delayed messages are paused", "let them move with " + command("durable resume", h.letters, d.Name())
	}
	return fmt.Sprintf("it has %s on the way, the oldest for over %v", usertext.Count(d.Pending().Len(), "dead letter"), lettersLate),
		"check that a server has --listen-amqp and that the next queues exist and have room, or read the dead letters with " +
			command("durable browse", h.letters, d.Name())
}

func (h *host) bufferText(b deadletter.Buffer, buffers []store.Durable) (what, advice string) {
	var waiting uint64
	for _, d := range buffers {
		waiting += d.Pending().Len()
	}
	if b.HasDelayed() {
		return h.blockedText(b, waiting)
	}
	letters, purged := usertext.Count(waiting, "dead letter"), "the dead letters"
	if len(buffers) > 1 {
		purged = fmt.Sprintf("%d of them", buffers[0].Pending().Len())
	}
	purge := purged + " with " + command("durable purge", h.messages, buffers[0].Name())
	if b.ToID == "" {
		return fmt.Sprintf("queue %q has %s without a route", b.From, letters),
			"bind a queue to its dead letter exchange, or delete " + purge
	}
	return fmt.Sprintf("queue %q has %s waiting for queue %q", b.From, letters, b.To),
		"make room there with a consumer or " + h.command("move", b.To) + ", declare that queue if it is missing, or delete " + purge
}

// blockedText is bufferText for delayed messages that are due.
func (h *host) blockedText(b deadletter.Buffer, waiting uint64) (what, advice string) {
	messages := usertext.Count(waiting, "delayed message")
	if b.ToID == "" {
		return fmt.Sprintf("it keeps %s without a route", messages),
			"declare the exchanges and their bindings again, which you find with " + h.command("delayed browse")
	}
	return fmt.Sprintf("it has %s waiting for queue %q", messages, b.To),
		"declare that queue if it is missing, or make room there with a consumer or " + h.command("move", b.To)
}

func (h *host) orphanText(queue string, d store.Durable) (what, advice string) {
	if len(queue) >= queuename.MaxStem || strings.HasPrefix(queue, queuename.ReservedPrefix) { // nobody can declare that name
		queue = "QUEUE"
	}
	return fmt.Sprintf("durable %s has %s, but its queue was lost", d.Name(), usertext.Count(d.Pending().Len(), "message")),
		"declare the queue again with its bindings, and get the messages back with " + h.command("move", d.Name(), queue)
}
