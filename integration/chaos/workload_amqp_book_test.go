package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// doorBook records what the actors of the workload amqp have done, and judges the queues.
type doorBook struct {
	*run
	messages *ledger                        // for the exchange routes; a body begins with its routing key
	jobs     *ledger                        // a body begins with its kind
	acked    *guarded[map[string]bool]      // bodies of the queue plain
	unused   *guarded[map[string]time.Time] // until when a queue with auto-delete may have had no consumer; zero while that lasts

	mu       sync.Mutex
	keys     []string              // in the order of their first binding
	bindings map[string][]standing // by key
	sent     map[string]span       // by body: from before its publish until its confirmation
	judged   map[string]int        // cases in the audit of the realm
}

// standing is a period in which a binding surely exists, or surely does not: from the answer to one change until the next one begins.
type standing struct {
	span
	bound bool
}

func (s span) contains(o span) bool {
	return !o.from.Before(s.from) && (s.to.IsZero() || !o.to.IsZero() && !o.to.After(s.to))
}

func newDoorBook(r *run) *doorBook {
	return &doorBook{
		run: r, messages: r.ledger("amqp (routes)"), jobs: r.ledger("amqp (jobs)"), acked: guard(map[string]bool{}),
		unused:   guard(map[string]time.Time{}),
		bindings: map[string][]standing{}, sent: map[string]span{}, judged: map[string]int{},
	}
}

func firstWord(body string) string {
	word, _, _ := strings.Cut(body, " ")
	return word
}

// change records a change of a binding. After an error, the caller must never change that binding again.
func (b *doorBook) change(key string, bound bool, do func() error) error {
	b.mu.Lock()
	if list := b.bindings[key]; list != nil {
		list[len(list)-1].to = time.Now()
	}
	b.mu.Unlock()
	if err := do(); err != nil {
		return err
	}
	b.count("amqp bindings changed")
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bindings[key] == nil {
		b.keys = append(b.keys, key)
	}
	b.bindings[key] = append(b.bindings[key], standing{span{from: time.Now()}, bound})
	return nil
}

// recentKey returns one of the n newest keys.
func (b *doorBook) recentKey(rng *rand.Rand, n int) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.keys) == 0 {
		return "none"
	}
	return pick(rng, b.keys[max(0, len(b.keys)-n):])
}

// routed begins a message for the exchange routes.
func (b *doorBook) routed(l *life, key string) post {
	body := string(b.messages.begin(l, key).Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent[body] = span{from: time.Now()}
	return post{routes, key, body}
}

// job begins a job for a queue.
func (b *doorBook) job(l *life, queue, kind string) post {
	return post{"", queue, string(b.jobs.begin(l, kind).Body)}
}

// confirmedAt returns the function that records the confirmations of a door.
func (b *doorBook) confirmedAt(v *visit) func(post) {
	return func(p post) {
		b.count("amqp confirmed by " + v.server.Name)
		b.confirmed(p)
	}
}

func (b *doorBook) confirmed(p post) {
	g := b.jobs
	if p.exchange == routes {
		g = b.messages
		b.mu.Lock()
		b.sent[p.body] = span{b.sent[p.body].from, time.Now()}
		b.mu.Unlock()
	}
	_ = g.end(&message.Message{Body: []byte(p.body)}, 0, nil) // returns nil
}

// audit publishes through each door, and judges the durables of all queues. The doors must then deliver the same messages.
func (b *doorBook) audit(a *audit) {
	var durables map[string]string
	if err := a.await(func(ctx context.Context) (err error) {
		durables, err = b.rests(ctx, a.c, a.before, "short")
		return err
	}); err != nil {
		a.violate(drains, "%v", err)
		return
	}
	probes := b.probe(a)
	queues := map[string][]stored{}
	for _, name := range lastingQueues {
		if durables[name] == "" {
			a.violate(noLoss, "queue %s has no durable", name)
			return
		}
		queues[name] = a.browse(virtualStore, client.OfDurable(durables[name]))
		for i, m := range queues[name] {
			if isProbe(m.body) {
				queues[name][i].id = 0 // in a backup, it may have the id of a later message of the realm
			}
		}
	}
	for _, p := range probes {
		if !slices.ContainsFunc(queues["all"], func(m stored) bool { return m.body == p.body }) {
			a.violate(noLoss, "queue all lacks %q, which the audit has published", p.body)
		}
	}
	b.judgeRoutes(a, queues)
	b.judgeJobs(a, queues)
	for i, name := range lastingQueues {
		if a.err == nil && len(queues[name]) > 0 {
			a.err = a.undisturbed(a.ctx, a.servers[i%len(a.servers)], func(v *visit) error { return readQueue(a, v, name, queues[name]) })
		}
	}
}

// probe publishes through each door, with the keys whose bindings have not changed since the audited state. It returns the confirmed messages.
func (b *doorBook) probe(a *audit) (confirmed []post) {
	keys := []string{"none"}
	b.mu.Lock()
	for _, key := range b.keys {
		if last := b.bindings[key][len(b.bindings[key])-1]; last.to.IsZero() && last.from.Before(a.before) {
			keys = append(keys, key)
		}
	}
	b.mu.Unlock()
	for i, n := range a.servers {
		a.err = cmp.Or(a.err, a.await(func(ctx context.Context) error {
			return a.undisturbed(ctx, n, func(v *visit) error {
				var posts []post
				for j, l := i, auditorAt(n); j < max(len(keys), len(a.servers)); j += len(a.servers) {
					posts = append(posts, b.routed(l, keys[j%len(keys)]))
				}
				if err := v.Confirm(false); err != nil {
					return err
				}
				return v.confirm(func(p post) { confirmed = append(confirmed, p) }, posts...)
			})
		}))
	}
	return confirmed
}

func auditorAt(n *harness.Node) *life {
	return &life{name: fmt.Sprintf("auditor-%s.%d", n.Name, time.Now().UnixNano())}
}

func isProbe(body string) bool { return strings.Contains(body, " auditor-") }

// judgeRoutes judges the queues of the exchange routes. A message is in all its queues or in none, so all says which ones were stored.
func (b *doorBook) judgeRoutes(a *audit, queues map[string][]stored) {
	a.compare(b.messages, queues["all"])
	for _, m := range slices.Concat(queues["plain"], queues["flips"]) {
		b.messages.saw(m.id, []byte(m.body))
	}
	all, plain, flips := copiesIn(queues["all"]), copiesIn(queues["plain"]), copiesIn(queues["flips"])
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range queues["flips"] {
		if all[m.body] == 0 {
			a.violate(allOrNothing, "%q is in queue flips, and not in queue all", m.body)
		}
	}
	for _, m := range queues["all"] {
		if plain[m.body] == 0 && !b.acked.value[m.body] {
			a.violate(noLoss, "%q has left queue plain without an acknowledgement", m.body)
		}
		list, sent := b.bindings[firstWord(m.body)], b.sent[m.body]
		at := slices.IndexFunc(list, func(s standing) bool { return s.contains(sent) })
		if at < 0 {
			continue
		}
		s := list[at]
		change := map[bool]string{true: "bind", false: "unbind"}[s.bound]
		if b.tally(a, "routes after "+change); s.bound != (flips[m.body] > 0) {
			a.violate(routeIsCurrent, "queue flips has %d copies of %q, which began at %s; the last change was the %s that was confirmed at %s",
				flips[m.body], m.body, sent.from.Format("15:04:05.000"), change, s.from.Format("15:04:05.000"))
		}
	}
}

// judgeJobs checks that each job is in one place. The queues left and right are one place.
func (b *doorBook) judgeJobs(a *audit, queues map[string][]stored) {
	found := places{}
	for _, name := range []string{"work", "short", "left", "right", "dead"} {
		for _, m := range queues[name] {
			b.jobs.saw(0, []byte(m.body))
			found[m.body] = append(found[m.body], name)
		}
	}
	if text := lacking(b.jobs.confirmed(a.before), func(w write) bool { return found[w.body] != nil }); text != "" {
		a.violate(noLoss, "the queues of jobs lack %s", text)
	}
	allowed := map[string][]string{"move": {"work", "left right"}, "pair": {"left right"}, "rejected": {"work", "dead"}, "expired": {"short", "dead"}}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, body := range slices.Sorted(maps.Keys(found)) {
		kind, where := firstWord(body), strings.Join(found[body], " ")
		switch {
		case allowed[kind] == nil: // the ledger has reported it
		case slices.Contains(allowed[kind], where):
			b.tally(a, fmt.Sprintf("jobs (%s) in %s", kind, where))
		case where == "left" || where == "right":
			a.violate(allOrNothing, "%q is only in queue %s", body, where)
		default:
			a.violate(exactlyOnce, "%q is in the queues %s", body, where)
		}
	}
}

// tally counts a case that an audit has judged. The caller holds the lock.
func (b *doorBook) tally(a *audit, what string) {
	if a.restored {
		b.count("amqp judged in backups")
		return
	}
	b.judged[what]++
	b.count("amqp judged " + what)
}

// final reports the cases that the run has never judged.
func (b *doorBook) final() {
	for _, what := range []string{
		"routes after bind", "routes after unbind", "jobs (move) in left right", "jobs (pair) in left right", "jobs (rejected) in dead", "jobs (expired) in dead",
	} {
		if b.judged[what] == 0 {
			b.violate(judged, "the workload amqp has judged no %s", what)
		}
	}
}

func copiesIn(list []stored) map[string]int {
	copies := map[string]int{}
	for _, m := range list {
		copies[m.body]++
	}
	return copies
}

var errAllRead = errors.New("the queue has delivered all its messages")

// readQueue consumes a queue until it has delivered the messages of its durable. Each dead letter must say why it has died, and that it has died once.
func readQueue(a *audit, v *visit, name string, list []stored) error {
	has, missing := copiesIn(list), copiesIn(list)
	err := v.consume(name, 500, 1<<30, func(d amqp.Delivery) error {
		body := string(d.Body)
		if delete(missing, body); has[body] == 0 && !isProbe(body) { // a probe without an answer may come late
			a.violate(notInvented, "queue %s delivers %q, which its durable lacks", name, body)
		}
		if deaths, _ := d.Headers["x-death"].([]any); name == "dead" && (len(deaths) != 1 || d.Headers["x-first-death-reason"] != firstWord(body)) {
			a.violate(letterSaysWhy, "the dead letter %q has the headers %v", body, d.Headers)
		}
		if len(missing) == 0 {
			return errAllRead
		}
		return d.Ack(false)
	})
	if errors.Is(err, errAllRead) {
		return nil
	}
	return fmt.Errorf("queue %s does not deliver %d of its %d messages: %w", name, len(missing), len(list), err)
}
