//go:build clients && linux

package clients

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/flights"
	"github.com/perdure/perdure/message"
)

var flightCount = flag.Int("flights", 3*roundSize, "how many flights to process: a multiple of 400, up to 20,000")

const (
	// roundSize is the number of flights for each death of a publisher, a server and a worker.
	roundSize = 400
	// batchSize and firstNumber are those of the programs flights.py and flights.js.
	batchSize   = 10
	firstNumber = 1 << 62
	// workerVariable turns the test binary into the Go worker. It has the addresses of the servers.
	workerVariable = "CLIENTS_WORKER"
)

const flightsRealm = `
realm: tests
clusters:
  - name: main
    stores:
      - name: flights
        endpoint: true
        retention: {time: 1h}
        durables: [{name: work, type: shared, key_order: true, prefetch: 4}]
      - {name: results, endpoint: true, retention: {time: 1h}}
`

// TestFlights has workers in Python, TypeScript and Go share a durable that orders flights by their origin. The first
// two use HAProxy. Each turns a flight into a result in one transaction. Meanwhile publishers, servers and workers die.
func TestFlights(t *testing.T) {
	lines, err := flights.Lines()
	must(t, err)
	if n := *flightCount; n <= 0 || n > len(lines) || n%roundSize != 0 {
		t.Fatalf("-flights is %d; give a multiple of %d, up to %d", n, roundSize, len(lines))
	}
	lines = lines[:*flightCount]
	file := write(t, "flights.jsonl", bytes.Join(lines, []byte("\n")))
	f := startFleet(t, flightsRealm)
	c := f.Client()
	url, stats := startBalancer(t, f)
	workers := []*process{startWorker(t, f, url, 0), startWorker(t, f, url, 1), startWorker(t, f, url, 2)}

	rounds, repeated := len(lines)/roundSize, 0
	for round := range rounds {
		from, victim, server := round*roundSize, round%len(workers), f.Leader("main")
		if round%4 == 1 {
			server = f.Other(server)
		}
		// A publisher in the other language begins the round again, under the same keys.
		publish := func(l language) *process {
			return start(t, l.command("flights", url, "publish", file, strconv.Itoa(from), strconv.Itoa(from+roundSize)))
		}
		first := publish(languages[round%2])
		first.await("stored", roundSize/batchSize/4)
		first.signal(syscall.SIGKILL)
		second := publish(languages[1-round%2])
		second.await("\n", roundSize/batchSize/2)
		if round%5 == 4 {
			server.Stop()
			workers[victim].signal(syscall.SIGTERM).succeeds()
		} else {
			if !workers[victim].running() {
				t.Fatalf("%s has ended by itself", workers[victim].cmd)
			}
			workers[victim].signal(syscall.SIGKILL)
			server.Kill()
		}
		workers[victim] = startWorker(t, f, url, victim)
		second.succeeds()
		repeated += strings.Count(second.output(), "duplicate")
		server.Start()
		server.Ready()
		awaitResults(t, c, from+roundSize/2)
	}
	awaitResults(t, c, len(lines))
	f.AwaitPending("flights", "work", 0)
	for _, worker := range workers {
		worker.signal(syscall.SIGTERM).succeeds()
	}

	t.Logf("%d rounds have each ended a publisher, a server and a worker; in %d, server and worker got SIGTERM instead of SIGKILL", rounds, rounds/5)
	t.Logf("the stores have recognized %d repeated batches", repeated)
	t.Logf("requests through HAProxy: %v", requestsByServer(t, stats))
	audit(t, lines, browse(t, c, "flights"), browse(t, c, "results"))
}

// audit checks that both stores have each flight once, and that the results of each key are in order.
func audit(t *testing.T, lines [][]byte, inputs, results []*message.Message) {
	if len(inputs) != len(lines) || len(results) != len(lines) {
		t.Fatalf("%d flights were published; the stores have %d, and %d results", len(lines), len(inputs), len(results))
	}
	is := func(m *message.Message, i int) bool {
		n, _ := field(m, "n").AsInt()
		return n == firstNumber+int64(i) && bytes.Equal(m.Body, lines[i]) && bytes.Contains(m.Body, fmt.Appendf(nil, `"origin":%q`, m.Key))
	}
	due := map[string][]int{} // by key
	for i, m := range inputs {
		if !is(m, i) {
			t.Fatalf("message %d is %s %s, want %s", i, m.AppendJSON(nil), m.Body, lines[i])
		}
		due[m.Key] = append(due[m.Key], i)
	}
	byWorker, failed := map[string]int{}, 0
	for i, m := range results {
		if len(due[m.Key]) == 0 || !is(m, due[m.Key][0]) {
			t.Fatalf("result %d is %s %s; its key has these flights left: %v", i, m.AppendJSON(nil), m.Body, due[m.Key])
		}
		due[m.Key] = due[m.Key][1:]
		worker, _ := field(m, "worker").AsString()
		byWorker[worker]++
		if failures, _ := field(m, "failures").AsInt(); failures > 0 {
			failed++
		}
	}
	t.Logf("%d flights with %d keys have one result each, in order; %d had a failed delivery first", len(lines), len(due), failed)
	t.Logf("results by worker: %v", byWorker)
	if len(byWorker) != len(languages)+1 {
		t.Error("a worker has got no flights")
	}
}

func field(m *message.Message, name string) message.Value {
	v, _ := m.Get(name)
	return v
}

func awaitResults(t *testing.T, c *client.Client, want int) {
	t.Helper()
	harness.Await(t, patience, fmt.Sprintf("%d results", want), func(ctx context.Context) error {
		var count message.ID
		for last, err := range c.Browse(ctx, "results", client.NewestFirst(0), client.Limit(1)) {
			if err != nil {
				return err
			}
			count = last.ID()
		}
		if count < message.ID(want) {
			return fmt.Errorf("there are %d", count)
		}
		return nil
	})
}

// startWorker starts the worker of a language, or the Go worker if which is beyond them.
func startWorker(t *testing.T, f *harness.Fleet, url string, which int) *process {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), workerVariable+"="+f.Connect())
	if which < len(languages) {
		cmd = languages[which].command("flights", url, "work")
	}
	p := start(t, cmd)
	p.await("ready", 1)
	return p
}

// work is the Go worker. It subscribes with a stream, until it gets SIGTERM.
func work(connect string) error {
	ctx := context.Background()
	stopped, cancel := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer cancel()
	c, err := client.Connect(ctx, connect)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	s, err := c.Subscribe(ctx, "flights", client.Durable("work"), client.Shared())
	if err != nil {
		return err
	}
	context.AfterFunc(stopped, func() { _ = s.Drain(ctx) }) // the transactions have confirmed each acknowledgement
	fmt.Fprintln(os.Stdout, "ready")
	return s.Consume(ctx, func(ctx context.Context, d client.Delivery) error {
		n, _ := d.Int("n")
		result := &message.Message{Key: d.Key(), Body: d.Body()}
		result.SetInt("n", n).SetString("worker", "go").SetInt("failures", int64(d.FailedDeliveries()))
		if _, err := c.Tx().Publish("results", result).Ack(d).Commit(ctx); !errors.Is(err, client.ErrConflict) {
			return err
		}
		return nil // another worker has processed the flight
	}, client.Workers(4))
}

// startBalancer starts HAProxy with the configuration in deploy. It returns its URL, and the socket of its statistics.
func startBalancer(t *testing.T, f *harness.Fleet) (url, stats string) {
	stats = filepath.Join(t.TempDir(), "stats")
	url, _ = haproxy.start(t, [3]string{f.Nodes[0].HTTP, f.Nodes[1].HTTP, f.Nodes[2].HTTP}, "global\n  stats socket "+stats+"\n")
	return url, stats
}

// requestsByServer asks HAProxy how many requests it has given to each server.
func requestsByServer(t *testing.T, stats string) map[string]string {
	conn, err := net.Dial("unix", stats)
	must(t, err)
	defer conn.Close()
	fmt.Fprintln(conn, "show stat ready 4 -1") // 4 selects the servers
	rows, err := csv.NewReader(conn).ReadAll()
	must(t, err)
	counts := map[string]string{}
	for _, row := range rows[1:] {
		name, count := row[1], row[slices.Index(rows[0], "stot")]
		if counts[name] = count; count == "0" {
			t.Errorf("%s has got no requests", name)
		}
	}
	return counts
}
