//go:build amqp && linux

package amqp

import (
	"context"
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

// A worker is a Celery worker with default settings. Its tasks are in programs/tasks.py.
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
			w := startWorker(t, open(t, name))
			w.runsEachTaskOnce(t)
			if name == door {
				w.losesNoTask(t)
			}
		})
	}
}

func startWorker(t *testing.T, s side) *worker {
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
	w.env = []string{"BROKERS=" + strings.Join(urls, ";"), "LEDGER=" + w.ledger}
	cmd := command(context.Background(), w.env, "celery", "--app", "tasks", "worker", "--hostname", "worker@localhost", "--loglevel", "info")
	w.Process = s.Start(t, cmd, filepath.Join(dir, "worker.log"))
	w.Await(t, "start the worker", func() bool { return strings.Contains(w.Output(), "worker@localhost ready") })
	return w
}

// call runs a step of programs/caller.py.
func (w *worker) call(ctx context.Context, args ...string) error {
	if out, err := w.run(ctx, 5*time.Minute, w.env, append([]string{"python", "caller.py"}, args...)...); err != nil {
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

func (w *worker) dev(t *testing.T, verb, server string) {
	if out, err := w.door.Perdure("dev", verb, server, "--data", w.door.Data); err != nil {
		t.Fatalf("dev %s %s: %v: %s", verb, server, err, out)
	}
}

func (w *worker) runsEachTaskOnce(t *testing.T) {
	must(t, w.call(t.Context(), "send", "first", fmt.Sprint(waitingTasks)))
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = w.call(t.Context(), "work", "first", fmt.Sprint(waitingTasks))
	}()
	for round, over := 0, false; w.door != nil && !over; round++ {
		n := 2 + round%2 // the worker's server is s1
		w.lead(t, "main-1")
		w.lead(t, fmt.Sprint("main-", n))
		t.Logf("two moves, and a kill of the leader s%d, while %d tasks wait", n, waitingTasks-len(w.runs(t, "first-")))
		w.dev(t, "kill", fmt.Sprint("s", n))
		w.dev(t, "restart", fmt.Sprint("s", n))
		select {
		case <-done:
			over = round > 0
		case <-time.After(2 * time.Second):
		}
	}
	<-done
	must(t, err)
	must(t, w.call(t.Context(), "drain"))
	var repeated []string
	for task, count := range w.runs(t, "") {
		if count > 1 {
			repeated = append(repeated, task)
		}
	}
	if len(repeated) > 0 {
		t.Errorf("%d tasks ran more than once: %s", len(repeated), brief(strings.Join(repeated, " ")))
	}
	if strings.Contains(w.Output(), "Connection to broker lost") {
		t.Error("the worker has lost its connection")
	}
}

func (w *worker) losesNoTask(t *testing.T) {
	w.lead(t, "main-1")
	must(t, w.call(t.Context(), "send", "second", fmt.Sprint(waitingTasks)))
	t.Logf("a kill of the worker's server, while %d tasks wait", waitingTasks-len(w.runs(t, "second-")))
	w.dev(t, "kill", "s1")
	w.Await(t, "run all tasks", func() bool { return len(w.runs(t, "second-")) == waitingTasks })
	must(t, w.call(t.Context(), "drain"))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
