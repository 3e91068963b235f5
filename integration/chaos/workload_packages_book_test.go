package chaos

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// book judges the workload packages. All workers append their events to one file, so the order of its lines is that of
// cause and effect, however slow the machine is.
type book struct {
	*run
	shared, chores *ledger

	mu      sync.Mutex
	workers map[string]*worker // by life
	orders  []*errand
	lines   int
	tasks   map[taskName]*task
	running map[string]map[*task]int // by life, with the failed deliveries
}

// event is a line of that file. A worker writes "ready" first, and "stored", "unknown" or "refused" after each order. A handler
// writes "begins", and then "done" or "crashes" as its last act.
type event struct {
	Life, Event   string
	Order         int
	IDs           []json.Number
	Durable, Body string
	Failed        int
	Reason        string
	Retryable     bool
}

// errand is an order to a worker.
type errand struct {
	g        *ledger
	messages []*message.Message
	outcome  chan error
}

type taskName struct{ durable, body string }

// task is what the handlers of one durable have done with a job.
type task struct {
	began, done int          // the line of the log in which a handler has first begun it, and finished it; 0 if none has
	times       int          // that it was done
	crashes     map[int]bool // its failed deliveries when a poison job crashed its process
}

// mostRepeats is how often a job may be done. Each repeat needs a fault between the end of a handler and its acknowledgement.
const mostRepeats = 12

func newBook(r *run) *book {
	return &book{
		run: r, shared: r.ledger("packages"), chores: r.ledger("chores"),
		workers: map[string]*worker{}, tasks: map[taskName]*task{}, running: map[string]map[*task]int{},
	}
}

// kindOf returns the second word of a body.
func kindOf(body string) string { return keyOf(strings.TrimPrefix(body, keyOf(body)+" ")) }

func (b *book) task(durable, body string) *task {
	name := taskName{durable, body}
	if b.tasks[name] == nil {
		b.tasks[name] = &task{crashes: map[int]bool{}}
	}
	return b.tasks[name]
}

// enter records an event.
func (b *book) enter(e event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines++
	id := func(i int) message.ID {
		if i >= len(e.IDs) {
			return 0
		}
		n, _ := strconv.ParseUint(string(e.IDs[i]), 10, 64) // 0 stands for an unknown id
		return message.ID(n)
	}
	answer := func(err error) {
		o := b.orders[e.Order]
		for i, m := range o.messages {
			_ = o.g.end(m, id(i), err) // returns err
		}
		o.outcome <- err
	}
	switch w := b.workers[e.Life]; e.Event {
	case "ready":
		if b.count("worker processes"); w != nil {
			w.ready = true
		}
	case "stored":
		answer(nil)
	case "unknown":
		answer(client.ErrOutcomeUnknown)
	case "refused":
		answer(&client.Error{Reason: e.Reason, Message: e.Life + " gets " + e.Body, Retryable: e.Retryable})
	case "begins":
		g, t := b.chores, b.task(e.Durable, e.Body)
		if e.Durable == "work" {
			g = b.shared
		}
		if g.saw(id(0), []byte(e.Body)); t.began == 0 {
			t.began = b.lines
		}
		if b.running[e.Life] == nil {
			b.running[e.Life] = map[*task]int{}
		}
		b.running[e.Life][t] = e.Failed
		b.count("jobs begun: " + kindOf(e.Body))
	case "done":
		t := b.task(e.Durable, e.Body)
		if delete(b.running[e.Life], t); t.done == 0 {
			t.done = b.lines
		}
		if t.times++; t.times == mostRepeats+1 {
			b.violate(workEnds, "%s has done %q of durable %s, which was done %d times before", e.Life, e.Body, e.Durable, mostRepeats)
		}
		if w != nil {
			w.step()
		}
	case "crashes":
		for t, failed := range b.running[e.Life] {
			t.crashes[failed] = true
		}
		delete(b.running, e.Life)
	}
}

// quickAreDone reports whether the quick jobs of a batch are done in each durable of their store.
func (b *book) quickAreDone(g *ledger, batch []*message.Message) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	durables := doors
	if g == b.shared {
		durables = []string{"work"}
	}
	for _, m := range batch {
		for _, durable := range durables {
			if body := string(m.Body); kindOf(body) == "quick" && b.task(durable, body).done == 0 {
				return false
			}
		}
	}
	return true
}

// judge compares the events with the stores, after the backlogs have drained.
func (b *book) judge(a *audit, shared, chores []stored, letters []letter, results []stored) {
	dead, outcomes := map[string]bool{}, map[string]int{}
	for _, l := range letters {
		dead[l.body] = true
		outcomes[l.body]++
	}
	for _, m := range results {
		outcomes[m.body]++
	}
	for _, m := range shared {
		if n := outcomes[m.body]; n > 1 || n == 0 && kindOf(m.body) == "result" {
			a.violate(exactlyOnce, "job %q has %d results and dead letters", m.body, n)
		}
		if len(b.task("work", m.body).crashes) > 0 && !dead[m.body] {
			b.count("jobs that outlived a crash")
		}
	}
	b.judgeOrder(a, "work", shared, dead)
	for _, durable := range doors {
		b.judgeOrder(a, durable, chores, nil)
	}
	b.judgeLetters(a, letters)
}

// judgeOrder checks that each job is done or dead, and that it began only after the earlier jobs of its key were done.
func (b *book) judgeOrder(a *audit, durable string, jobs []stored, dead map[string]bool) {
	previous := map[string]string{}
	for _, m := range jobs {
		t, key := b.task(durable, m.body), keyOf(m.body)
		if before, ok := previous[key]; ok && t.began != 0 && t.began < b.task(durable, before).done {
			a.violate(keyOrder, "durable %s: %q began in line %d of packages.log, before %q was done", durable, m.body, t.began, before)
		}
		switch {
		case dead[m.body]:
		case t.done == 0:
			a.violate(doneOrDead, "durable %s: %v %q is neither done nor dead", durable, m.id, m.body)
		default:
			previous[key] = m.body
		}
	}
}

// judgeLetters checks that only hopeless jobs are dead, and that the letters of poison jobs say that a lease ended.
//
// A healthy job fails if its worker is killed while it has no other one, or if a pause ends its lease. So faults excuse its letter,
// unless each of its failures came with the crash of another job.
func (b *book) judgeLetters(a *audit, letters []letter) {
	var poisons int
	var silent []string
	for _, l := range letters {
		kind := kindOf(l.body)
		b.count("dead letters: " + kind)
		sent := sentAt(strings.TrimPrefix(l.body, keyOf(l.body)+" "))
		o := occasion{span: span{sent, stampedAt(sent, l.stamp)}, of: onlyPoisonDies, unless: unhealthy | timeStood | clocksWrong, who: []string{sharedRole}}
		switch {
		case kind == "poison":
			if poisons++; !strings.Contains(l.why, "the lease ended") {
				silent = append(silent, l.why)
			}
		case kind == "hangs":
		case len(b.task("work", l.body).crashes) >= packagesDeliveries:
			o.unless, o.breach = 0, fmt.Sprintf("%q is a dead letter, and a poison job crashed its worker at each failure", l.body)
		default:
			o.breach = fmt.Sprintf("%q is a dead letter: %s", l.body, l.why)
		}
		b.docket.record(o)
	}
	if len(silent) > max(1, poisons/2) { // a change of leader can lose the text
		a.violate(letterSaysWhy, "of %d letters of poison jobs, these do not say that a lease ended: %q", poisons, silent)
	}
}

// bookScene lets a test play the workers of the shared durable.
type bookScene struct {
	*book
	jobs, results []stored
	letters       []letter
}

// does lets a worker write events about a job, such as "begins done".
func (s *bookScene) does(events string, job, failed int) {
	for name := range strings.FieldsSeq(events) {
		s.enter(event{Life: "worker", Event: name, Durable: "work", Body: s.jobs[job].body, Failed: failed})
	}
}

func (s *bookScene) dies(job int, why string) {
	s.letters = append(s.letters, letter{s.jobs[job].body, why, time.Now()})
}

func TestChecksOfPackages(t *testing.T) {
	with := func(jobs string, act func(*bookScene)) func(*scene) {
		return func(s *scene) {
			b := &bookScene{book: newBook(s.run)}
			for job := range strings.SplitSeq(jobs, ", ") {
				b.jobs = append(b.jobs, stored{body: string(b.shared.begin(s.life, fmt.Sprint(job, " ", time.Now().UnixNano())).Body)})
			}
			act(b)
			b.judge(&audit{run: s.run}, b.jobs, nil, b.letters, b.results)
		}
	}
	neighbour := func(crashes int, excused bool) func(*scene) {
		return with("p poison, a slow", func(s *bookScene) {
			for failed := range crashes {
				s.does("begins", 1, failed)
				s.does("begins crashes", 0, failed)
			}
			if excused {
				s.docket.excuse(cutOff, sharedRole+"node.1", time.Now())
			}
			s.dies(0, "the lease ended")
			s.dies(1, "the lease ended")
		})
	}
	results := func(n int) func(*scene) {
		return with("k result", func(s *bookScene) {
			for s.does("begins done", 0, 0); len(s.results) < n; {
				s.results = append(s.results, s.jobs[0])
			}
		})
	}
	playScenes(t, []script{
		{"a key in order", "", with("k quick, k quick", func(s *bookScene) { s.does("begins done", 0, 0); s.does("begins done", 1, 0) })},
		{"a job overtakes", keyOrder, with("k quick, k quick", func(s *bookScene) { s.does("begins", 0, 0); s.does("begins done", 1, 0); s.does("done", 0, 0) })},
		{"a job follows a dead one", "", with("h hangs, h quick", func(s *bookScene) { s.dies(0, ""); s.does("begins done", 1, 0) })},
		{"a job vanishes", doneOrDead, with("k quick", func(s *bookScene) { s.does("begins", 0, 0) })},
		{"a job repeats", workEnds, with("k blocks", func(s *bookScene) { s.does(strings.Repeat("begins done ", mostRepeats+1), 0, 0) })},
		{"no result", exactlyOnce, results(0)},
		{"one result", "", results(1)},
		{"two results", exactlyOnce, results(2)},
		{"a healthy job dies", onlyPoisonDies, neighbour(1, false)},
		{"a healthy job dies of faults", "", neighbour(1, true)},
		{"a healthy job dies of crashes", onlyPoisonDies, neighbour(packagesDeliveries, true)},
		{"letters without a text", letterSaysWhy, with("p poison, q poison", func(s *bookScene) { s.dies(0, ""); s.dies(1, "") })},
	})
}
