package chaos

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

// packages has six processes that use the packages for Python and TypeScript: clients/*/test/chaos.*. Each runs consume, and
// publishes the orders that it reads from its input. Three of them share a durable with key_order. Each of the others has a
// standard durable of its own. The checks are in workload_packages_book_test.go.
//
// The body of a job begins with its key and its kind:
//
//	quick   the handler returns
//	slow    it returns after half a second
//	result  it publishes a result, and acknowledges the job, in a transaction
//	poison  it kills its process
//	hangs   it waits until consume takes the message from it, and fails a second later
//	blocks  it blocks the whole process for longer than the lease, and returns
//	stalls  it does that only at the first delivery
var packages = workload{
	name: "packages",
	stores: []store{
		{name: "packages", mayLimit: true, keys: fmt.Sprintf("durables: [%s, {name: work, type: shared, key_order: true, ack_timeout: 3s, "+
			"max_deliveries: %d, dead_letter: packages-dead}]", archive, packagesDeliveries)},
		{name: "packages-out", keys: "durables: [" + archive + "]"},
		{name: "packages-dead", mayLimit: true, keys: "retention: {time: 720h}"},
		{name: "chores", keys: "durables: [" + archive + ", {name: threads, type: standard}, {name: asyncio, type: standard}, {name: node, type: standard}]"},
	},
	drains: []string{"packages/work", "chores/threads", "chores/asyncio", "chores/node"},
	start: func(r *run) checks {
		b := newBook(r)
		events, errs := r.appendTo("packages.log"), r.appendTo("packages-errors.log")
		catchUp := b.follow(events.Name())
		for _, door := range doors {
			shared := settings{Door: door, Endpoint: "packages", Durable: "work", Workers: 4, Prefetch: 2, LeaseMS: 2000}
			own := settings{Door: door, Endpoint: "chores", Durable: door, Workers: 1, Prefetch: 2, LeaseMS: 1000}
			r.actor(sharedRole+door, sharedRole, false, func(l *life) error { return b.work(l, shared, events, errs) }) // they are rivals
			r.sinks(packageRole+"own-"+door, 1, func(l *life) error { return b.work(l, own, events, errs) })
		}
		r.sources("packages-publisher", 2, b.orderUsual(b.shared, 700*time.Millisecond, func(l *life) string {
			return fmt.Sprint("k", l.rng.IntN(4), " ", pick(l.rng, []string{"quick", "quick", "result", "result", "slow"}))
		}))
		r.sources("packages-troublemaker", 1, b.orderTrouble(b.shared, "p poison", "a slow", "b slow", "h hangs", "s stalls", "p quick", "h quick", "s quick"))
		r.sources("chores-publisher", 1, b.orderUsual(b.chores, time.Second, func(*life) string { return "line quick" }))
		r.sources("chores-troublemaker", 1, b.orderTrouble(b.chores, "line blocks", "line quick", "line quick"))
		return checks{audit: func(a *audit) {
			catchUp()
			shared, chores := a.archive(b.shared), a.archive(b.chores)
			if !a.restored {
				b.judge(a, shared, chores, lettersOf(a, "packages-dead"), a.browse("packages-out"))
			}
		}}
	},
}

// The names of the workers' lives begin with these.
const (
	packageRole = "worker-"
	sharedRole  = packageRole + "shared-"
)

// packagesDeliveries is max_deliveries of the shared durable.
const packagesDeliveries = 3

// doors are the ways to use the packages.
var doors = []string{"threads", "asyncio", "node"}

// killWorker kills a process of the workload packages.
var killWorker = fault{name: "kill-worker", kind: ofClients, early: true, do: func(u *turn) error {
	l := u.cast.anyLife(u.rng, packageRole)
	u.say("%s", l.name)
	defer u.docket.excuse(cutOff, l.name, time.Now())()
	l.end()
	return nil
}}

// installPackages returns a folder with both packages and their workers.
func installPackages(t *testing.T) string {
	dir, python, typescript := t.TempDir(), "../../clients/python/", "../../clients/typescript/"
	err := os.CopyFS(dir, os.DirFS(python+"src"))
	for _, file := range []string{python + "test/chaos.py", typescript + "test/chaos.js", typescript + "package.json"} {
		content, unread := os.ReadFile(file)
		err = errors.Join(err, unread, os.WriteFile(filepath.Join(dir, filepath.Base(file)), content, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	tsc := exec.Command(filepath.Join(os.Getenv("NODE_PATH"), ".bin", "tsc"), "-p", typescript, "--noCheck", "--outDir", filepath.Join(dir, "dist"))
	if out, err := tsc.CombinedOutput(); err != nil {
		t.Fatalf("-packages needs the tools of integration/clients/run; use make chaos-packages: %v\n%s", err, out)
	}
	return dir
}

// appendTo creates a file of the run, to which several processes may write.
func (r *run) appendTo(name string) *os.File {
	f, err := os.OpenFile(filepath.Join(r.dir, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = f.Close() })
	return f
}

// follow reads the events of the workers at each beat. It returns the function that reads the rest, after the actors have ended.
func (b *book) follow(name string) (catchUp func()) {
	f, err := os.Open(name)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = f.Close() })
	lines, line := bufio.NewReader(f), []byte(nil)
	catchUp = func() {
		for {
			more, err := lines.ReadBytes('\n')
			if line = append(line, more...); err != nil {
				return
			}
			var e event
			if err := json.Unmarshal(line, &e); err != nil {
				b.violate(clientsContinue, "a worker writes %q: %v", line, err)
			}
			b.enter(e)
			line = line[:0]
		}
	}
	b.cast.actors.Go(func() {
		for sleep(b.cast.ctx, beats(1)) {
			catchUp()
		}
	})
	return catchUp
}

// settings are the argument of a worker.
type settings struct {
	Life     string   `json:"life"`
	Door     string   `json:"door"`
	URLs     []string `json:"urls"`
	Endpoint string   `json:"endpoint"`
	Durable  string   `json:"durable"`
	Workers  int      `json:"workers"`
	Prefetch int      `json:"prefetch"`
	LeaseMS  int      `json:"lease_ms"`
}

// worker is a process of the workload.
type worker struct {
	*life
	orders io.Writer
	ready  bool
}

// work runs one process. Only a signal may end it.
func (b *book) work(l *life, s settings, events, errs *os.File) error {
	scheme, program := "http://", []string{"python", "chaos.py"}
	if l.secure {
		scheme = "https://"
	}
	if s.Life = l.name; s.Door == "node" {
		program = []string{"node", "chaos.js"}
	}
	for _, n := range shuffled(l.rng, l.fleet.Nodes) {
		s.URLs = append(s.URLs, scheme+n.HTTP)
	}
	argument, _ := json.Marshal(s) // it has only texts and numbers
	cmd := exec.CommandContext(l.ctx, program[0], program[1], string(argument))
	cmd.Dir, cmd.Stdout, cmd.Stderr = l.packages, events, errs
	cmd.Env = append(l.security.environ(), "PATH="+os.Getenv("PATH"))
	if l.secure {
		cmd.Env = append(cmd.Env, "NODE_EXTRA_CA_CERTS="+filepath.Join(l.dir, "ca.crt"))
	}
	orders, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	b.mu.Lock()
	b.workers[l.name] = &worker{life: l, orders: orders}
	b.mu.Unlock()
	if err = cmd.Run(); cmd.ProcessState != nil && strings.HasSuffix(cmd.ProcessState.String(), "killed") {
		return nil
	}
	return fmt.Errorf("the process ends with %v; see %s", err, errs.Name())
}

// slowOrder is the time of a publish after which its worker counts as cut off. A worker may lose a lease in such a pause.
const slowOrder = time.Second

// order lets a random worker publish a batch. It returns the messages if the store has confirmed them.
func (b *book) order(l *life, g *ledger, jobs ...string) ([]*message.Message, error) {
	b.mu.Lock()
	maps.DeleteFunc(b.workers, func(_ string, w *worker) bool { return w.ctx.Err() != nil })
	ready := slices.DeleteFunc(slices.Sorted(maps.Keys(b.workers)), func(name string) bool { return !b.workers[name].ready })
	if len(ready) == 0 {
		b.mu.Unlock()
		return nil, nil
	}
	w, o := b.workers[pick(l.rng, ready)], &errand{g: g, outcome: make(chan error, 1)}
	var texts []string
	for _, job := range jobs {
		m := g.begin(l, fmt.Sprint(job, " ", time.Now().UnixNano()))
		o.messages, texts = append(o.messages, m), append(texts, string(m.Body))
	}
	b.orders = append(b.orders, o)
	line, _ := json.Marshal(object{"order": len(b.orders) - 1, "endpoint": g.store, "bodies": texts}) // it has only texts and numbers
	b.mu.Unlock()

	began := time.Now()
	defer func() {
		if time.Since(began) > slowOrder {
			l.docket.excuse(cutOff, w.name, began)()
		}
	}()
	_, _ = w.orders.Write(append(line, '\n')) // the process may have ended
	select {
	case err := <-o.outcome:
		if err != nil {
			return nil, l.endure(err)
		}
		l.step()
		return o.messages, nil
	case <-w.ctx.Done():
	case <-l.ctx.Done():
	}
	return nil, nil
}

// orderUsual returns an actor that orders a job of next about every d.
func (b *book) orderUsual(g *ledger, d time.Duration, next func(*life) string) func(*life) error {
	return func(l *life) (err error) {
		for err == nil && l.every(d) {
			_, err = b.order(l, g, next(l))
		}
		return err
	}
}

// orderTrouble returns an actor that orders a batch of difficult jobs. It waits for the quick ones among them, so that no backlog
// grows. Its last batch comes after all faults: then no killed worker frees a message that consume would keep for ever.
func (b *book) orderTrouble(g *ledger, jobs ...string) func(*life) error {
	return func(l *life) (err error) {
		var batch []*message.Message
		for began := time.Now(); err == nil && l.every(200*time.Millisecond); l.step() {
			// One of the quick jobs may have become a dead letter.
			if since := time.Since(began); batch == nil || since > l.seldom(20*time.Second) && b.quickAreDone(g, batch) || since > l.seldom(time.Minute) {
				batch, err = b.order(l, g, jobs...)
				began = time.Now()
			}
		}
		for err == nil && sleep(l.ctx, beat) {
			if batch, err = b.order(l, g, jobs...); batch != nil {
				break
			}
		}
		return err
	}
}

// letter is a dead letter.
type letter struct {
	body, why string
	stamp     time.Time
}

func lettersOf(a *audit, store string) (list []letter) {
	for s, err := range a.c.Browse(a.ctx, store) {
		var m message.Message
		if err == nil {
			m, err = s.Message()
		}
		if err != nil {
			a.err = errors.Join(a.err, err)
			break
		}
		why, _ := m.Header(message.HeaderError)
		list = append(list, letter{string(m.Body), why, s.Stamp()})
	}
	return list
}
