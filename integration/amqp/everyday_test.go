//go:build amqp && linux

package amqp

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/realm"
)

// chainsEach is how many chains of two tasks meet each operation.
const chainsEach = 200

// A chainWorker is a Celery worker with the tasks and settings of programs/chains.py. It publishes the second task of each chain itself,
// and with confirms also one retry of that task.
type chainWorker struct{ *worker }

// TestEveryday runs real programs through an operator's commands, and through the crash of their server.
func TestEveryday(t *testing.T) {
	t.Parallel()
	if !slices.Contains(sides(t), door) {
		return
	}
	for name, test := range map[string]func(*testing.T, side){"celery": celeryLosesNoChain, "confirms": celeryWithConfirms, "java": javaRecovers} {
		if chosen(t, name) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t, open(t, door))
			})
		}
	}
}

func celeryLosesNoChain(t *testing.T, s side) {
	w := chainWorker{startWorker(t, s, "chains")}
	w.throughOperations(t, s)
	w.through(t, "crash", func(func(int)) { // no publish is under way, because a crash may lose one that has no confirm
		s.dev(t, "kill", s.serverOf(t, "celery"))
	})
	w.python(t, "chains.py")
}

// throughOperations takes the worker through a read-only window, a full virtual host and a rolling restart.
func (w chainWorker) throughOperations(t *testing.T, s side) {
	w.through(t, "read-only", func(allow func(int)) {
		s.operate(t, "cluster", "read-only", "main")
		allow(chainsEach)
		w.awaitBlocked(t)
		s.operate(t, "cluster", "read-write", "main")
	})
	w.through(t, "full", func(allow func(int)) {
		s.fill(t)
		allow(chainsEach)
		w.Await(t, "stand still, so that doctor advises a higher limit", func() bool {
			out, _ := s.door.Perdure("doctor", "--connect", s.door.Connect) // it fails when it finds a problem
			return strings.Contains(out, "virtual host / is full") && strings.Contains(out, "raise its byte_limit")
		})
		s.limitBytes(t, 0)
	})
	w.through(t, "restarts", func(allow func(int)) {
		for i, server := range s.door.Servers {
			before := len(w.runs(t, "first-restarts-"))
			allow((i + 1) * chainsEach / len(s.door.Servers))
			w.Await(t, "run tasks", func() bool { return len(w.runs(t, "first-restarts-")) > before })
			s.dev(t, "restart", server.Name)
			s.operate(t, "status", "--check")
		}
	})
}

// celeryWithConfirms also stops the worker's server while its publishes wait. Celery acknowledges on another connection, so only confirms save them.
func celeryWithConfirms(t *testing.T, s side) {
	w := chainWorker{startWorker(t, s, "chains", "CONFIRMS=1")}
	w.throughOperations(t, s)
	w.through(t, "both", func(allow func(int)) {
		s.fill(t)
		allow(chainsEach)
		w.awaitBlocked(t)
		s.dev(t, "restart", s.serverOf(t, "celery"))
		s.limitBytes(t, 0)
	})
}

// through sends chains, runs an operation, and waits for the end of each chain. The operation can allow a number of chains to begin early.
func (w chainWorker) through(t *testing.T, name string, operation func(allow func(int))) {
	allow := func(n int) {
		must(t, os.WriteFile(filepath.Join(filepath.Dir(w.ledger), name), make([]byte, n), 0o600))
	}
	ended := func() int { return len(w.runs(t, "second-"+name+"-")) }
	defer func() { t.Logf("%s: %d of %d chains have ended", name, ended(), chainsEach) }()
	allow(0)
	w.python(t, "chains.py", name, fmt.Sprint(chainsEach))
	operation(allow)
	allow(chainsEach)
	w.Await(t, name+": end all chains", func() bool { return ended() == chainsEach })
}

func (w chainWorker) python(t *testing.T, args ...string) {
	w.succeed(t, w.env, append([]string{"python"}, args...)...)
}

func (w chainWorker) awaitBlocked(t *testing.T) {
	w.Await(t, "block the worker's publishes", func() bool {
		return slices.ContainsFunc(w.list(t, "connections").Connections, func(c amqpview.Connection) bool { return c.Blocked })
	})
}

// javaRecovers kills the server of a program with an exclusive queue and an exclusive consumer. The client repeats its declarations once, after 5 s.
func javaRecovers(t *testing.T, s side) {
	var addresses []string
	for _, server := range s.door.Servers {
		addresses = append(addresses, server.AMQP)
	}
	program := slices.Concat(java, []string{"Recovers.java", strings.Join(addresses, ",")})
	p := s.Start(t, command(context.Background(), nil, program...), filepath.Join(t.TempDir(), "java.log"))
	awaitLines := func(text string, count int) {
		p.Await(t, fmt.Sprintf("print %q %d times", text, count), func() bool { return strings.Count(p.Output(), text+"\n") >= count })
	}
	awaitLines("ready", 1)
	s.dev(t, "kill", s.serverOf(t, "own"))
	awaitLines("recovered", 2)
	s.succeed(t, nil, append(program, "news")...)
	for _, queue := range []string{"own", "work", "sole"} {
		awaitLines(queue+" got news", 1)
	}
}

// succeed runs a program to its end.
func (s side) succeed(t *testing.T, env []string, args ...string) {
	t.Helper()
	if out, err := s.run(t.Context(), *limit, env, args...); err != nil {
		t.Fatalf("%q: %v: %s", args, err, out)
	}
}

// operate repeats a command until it succeeds, and returns its output.
func (s side) operate(t *testing.T, args ...string) (out string) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Log(out)
		}
	}()
	s.door.Await(t, strings.Join(args, " "), func() bool {
		out, err = s.door.Perdure(append(args, "--connect", s.door.Connect)...)
		return err == nil
	})
	return out
}

func (s side) list(t *testing.T, kind string) (list amqpview.List) {
	out := s.operate(t, "amqp", kind, "--output", "json")
	must(t, json.NewDecoder(strings.NewReader(out[max(0, strings.Index(out, "{")):])).Decode(&list)) // the output may have warnings too
	return list
}

// serverOf returns the server of a queue's consumer.
func (s side) serverOf(t *testing.T, queue string) (server string) {
	s.door.Await(t, "find the consumer of "+queue, func() bool {
		for _, c := range s.list(t, "consumers").Consumers {
			if c.Queue == queue {
				server = c.Server
			}
		}
		return server != ""
	})
	return server
}

// fill makes the virtual host full with a message that no program consumes.
func (s side) fill(t *testing.T) {
	s.succeed(t, nil, "python", "-c", `import pika
channel = pika.BlockingConnection().channel()
channel.confirm_delivery()
channel.queue_declare("ballast", durable=True)
channel.basic_publish("", "ballast", bytes(2 << 20))`)
	s.limitBytes(t, 1<<20)
}

// limitBytes sets the byte_limit of the virtual host. 0 is no limit.
func (s side) limitBytes(t *testing.T, bytes int64) {
	file := filepath.Join(t.TempDir(), "realm.yaml")
	def, err := realm.Parse(file, []byte(s.operate(t, "realm", "get")))
	must(t, err)
	def.VirtualHosts[0].ByteLimit = bytes
	document, err := realm.Marshal(def)
	must(t, err)
	must(t, os.WriteFile(file, document, 0o600))
	s.operate(t, "realm", "apply", file)
}
