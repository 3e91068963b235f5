//go:build amqp && linux

package amqp

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/amqp/internal/broker"
)

// waitingTasks is how many tasks with a countdown the worker holds in each half of the test.
const waitingTasks = 1000

const connectionLost = "Connection to broker lost" // in the worker's log

// A worker is a Celery worker in a process of its own. With programs/tasks.py, it has default settings.
type worker struct {
	side
	*broker.Process
	env    []string
	ledger string // the file to which each run of a task adds a line
}

// TestCelery runs tasks while leaders move and die, and each must run once. Then it kills the worker's own server, and none may be
// lost. RabbitMQ has one node, so it gets the first half, without faults.
func TestCelery(t *testing.T) {
	t.Parallel()
	for _, name := range sides(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startWorker(t, open(t, name), "tasks")
			w.runsEachTaskOnce(t)
			if name == door {
				w.losesNoTask(t)
			}
		})
	}
}

// startWorker starts a worker for a module of the folder programs.
func startWorker(t *testing.T, s side, app string, env ...string) *worker {
	dir := t.TempDir()
	w := &worker{side: s, ledger: filepath.Join(dir, "ledger")}
	if err := os.WriteFile(w.ledger, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	urls := []string{url}
	if s.door != nil {
		for _, server := range s.door.Servers[1:] {
			urls = append(urls, "amqp://guest:guest@"+server.AMQP+"/")
		}
	}
	w.env = append(env, "BROKERS="+strings.Join(urls, ";"), "LEDGER="+w.ledger)
	cmd := command(context.Background(), w.env, "celery", "--app", app, "worker", "--hostname", "worker@localhost", "--loglevel", "info")
	w.Process = s.Start(t, cmd, filepath.Join(dir, "worker.log"))
	w.Await(t, "start the worker", func() bool { return strings.Contains(w.Output(), "worker@localhost ready") })
	return w
}

// call runs a step of programs/caller.py.
func (w *worker) call(ctx context.Context, args ...string) error {
	if out, err := w.run(ctx, 10*time.Minute, w.env, append([]string{"python", "caller.py"}, args...)...); err != nil {
		log := w.Output()
		return fmt.Errorf("caller.py %s: %w: %s\nthe worker's log ends with:\n%s", args[0], err, out, log[max(0, len(log)-2000):])
	}
	return nil
}

// runs returns how often each task with a prefix has run.
func (w *worker) runs(t *testing.T, prefix string) map[string]int {
	text, err := os.ReadFile(w.ledger)
	must(t, err)
	count := map[string]int{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, prefix) {
			count[strings.TrimSpace(line)]++
		}
	}
	return count
}

func (s side) dev(t *testing.T, verb, server string) {
	if out, err := s.door.Perdure("dev", verb, server, "--data", s.door.Data); err != nil {
		t.Fatalf("dev %s %s: %v: %s", verb, server, err, out)
	}
}

// disturb moves the leader twice, and kills it on a server that the worker does not use.
func (w *worker) disturb(t *testing.T, server int) {
	if w.door == nil {
		return
	}
	w.lead(t, "main-1")
	w.lead(t, fmt.Sprint("main-", server))
	t.Logf("two moves, and a kill of the leader s%d, while %d tasks wait", server, waitingTasks-len(w.runs(t, "first-")))
	w.dev(t, "kill", fmt.Sprint("s", server))
	w.dev(t, "restart", fmt.Sprint("s", server))
}

// runsEachTaskOnce has faults while all tasks wait, and a further one while they run. A caller works all the time.
func (w *worker) runsEachTaskOnce(t *testing.T) {
	must(t, w.call(t.Context(), "send", "first", fmt.Sprint(waitingTasks)))
	stop, ended := filepath.Join(t.TempDir(), "stop"), make(chan error, 1)
	go func() { ended <- w.call(t.Context(), "work", stop) }()
	awaitRound := func() {
		rounds := len(w.runs(t, "round-"))
		w.Await(t, "run results, retries and a chain", func() bool { return len(ended) > 0 || len(w.runs(t, "round-")) > rounds })
		if len(ended) > 0 {
			t.Fatalf("the caller has ended: %v", <-ended)
		}
	}
	awaitRound()
	w.disturb(t, 2)
	awaitRound()
	w.disturb(t, 3)
	awaitRound()
	must(t, w.call(t.Context(), "hurry", "5"))
	w.disturb(t, 2)
	awaitRound()
	must(t, os.WriteFile(stop, nil, 0o600))
	must(t, <-ended)
	w.drain(t)

	var repeated []string
	for task, count := range w.runs(t, "") {
		if count > 1 || strings.HasSuffix(task, "*") {
			repeated = append(repeated, task)
		}
	}
	if len(repeated) > 0 {
		t.Errorf("%d tasks came more than once: %s", len(repeated), brief(strings.Join(repeated, " ")))
	} else if n := len(w.runs(t, "first-")); n != waitingTasks {
		t.Errorf("%d of %d waiting tasks have run", n, waitingTasks)
	}
	if strings.Contains(w.Output(), connectionLost) {
		t.Error("the worker has lost its connection")
	}
}

// losesNoTask counts only redeliveries, so a task that the worker has kept in memory hides no loss.
func (w *worker) losesNoTask(t *testing.T) {
	w.lead(t, "main-1")
	must(t, w.call(t.Context(), "send", "second", fmt.Sprint(waitingTasks)))
	w.dev(t, "kill", "s1")
	w.Await(t, "notice the loss of the server", func() bool { return strings.Contains(w.Output(), connectionLost) })
	must(t, w.call(t.Context(), "hold", fmt.Sprint(waitingTasks)))
	w.drain(t)
	runs := w.runs(t, "second-")
	for i := range waitingTasks {
		if task := fmt.Sprintf("second-%d*", i); runs[task] == 0 {
			t.Fatalf("the task %s has not come again", task)
		}
	}
}

// drain runs all tasks. At the door, the cluster must then have every acknowledgement.
func (w *worker) drain(t *testing.T) {
	must(t, w.call(t.Context(), "drain"))
	if w.door == nil {
		return
	}
	w.Await(t, "acknowledge all tasks", func() bool {
		var list struct{ Durables []struct{ Pending int } }
		out, err := w.door.Perdure("durable", "ls", "amqp", "--prefix", "celery#", "--output", "json", "--connect", w.door.Connect)
		if err != nil {
			return false
		}
		if err := json.Unmarshal([]byte(out), &list); err != nil || len(list.Durables) != 1 {
			t.Fatalf("durable ls has printed %s; want the queue celery: %v", out, err)
		}
		return list.Durables[0].Pending == 0
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
