//go:build versions

package versions

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// trafficRealm has only keys that the last release knows.
const trafficRealm = `realm: tests
clusters:
  - name: main
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: orders, endpoint: true, durables: [{name: audit, type: standard}, {name: work, type: shared}]}
      - {name: seats, endpoint: true, durables: [{name: table, type: map}]}
      - {name: copies, durables: [{name: audit, type: standard}]}
      - {name: imports, endpoint: true, durables: [{name: audit, type: standard}]}
links: [{name: up, from: orders, to: copies}]
amqp:
  vhosts: [{name: shop, cluster: main}]
`

// trafficBodies has the messages that the traffic leaves in each store.
var trafficBodies = map[string]string{
	"orders":    "single committed keyed delayed",
	"seats":     "Ada Grace",
	"amqp.shop": "rejected confirmed unconfirmed first second managed postponed",
}

// TestReleasedCommandsBeforeRealmUpgrade runs the commands of the last release with upgraded servers, after traffic through every protocol.
// The realm still has the level of that release. The clients stay connected, so the state also has their sessions.
// If the test fails after a change of a format, read "Keep old commands working" in docs/internals/upgrades.md.
func TestReleasedCommandsBeforeRealmUpgrade(t *testing.T) {
	both(t)
	f := startWithAllProtocols(t)
	f.Apply(trafficRealm)
	empty := t.TempDir()
	run(t, *newProgram, f, "backup", "--all", empty)
	trafficOfGo(t, f)
	trafficOfHTTP(t, f.Nodes[1])
	trafficOfAMQP(t, f.Nodes[2])
	trafficOfManagement(t, f.Nodes[0])
	f.AwaitIdentical("main")
	t.Run("status", func(t *testing.T) { releasedStatus(t, *oldProgram, f) })
	t.Run("export", func(t *testing.T) { releasedExport(t, *oldProgram, f) })
	t.Run("state", func(t *testing.T) { releasedState(t, *oldProgram, f, empty+"/main.state") })
	t.Run("backup", func(t *testing.T) { releasedBackup(t, *oldProgram, f) })
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startWithAllProtocols(t *testing.T) *harness.Fleet {
	f := prepare(t, *newProgram)
	for _, n := range f.Nodes {
		n.ServesHTTP, n.ServesAMQP, n.ServesAMQPAPI = true, true, true
	}
	startUpgraded(f)
	return f
}

func trafficOfGo(t *testing.T, f *harness.Fleet) {
	c, ctx := f.Client(), within(t, 10*time.Minute)
	_, err := c.Publish(ctx, "orders", &message.Message{Body: []byte("single"), TTL: time.Hour})
	must(t, err)
	seats, err := c.Map(ctx, "seats", "table")
	must(t, err)
	must(t, seats.PutMany(ctx, map[string][]byte{"1A": []byte("Ada"), "1B": []byte("deleted")}))
	_, err = c.Tx().Put(seats, "2A", []byte("Grace")).Delete(seats, "1B").Publish("orders", &message.Message{Body: []byte("committed")}).Commit(ctx)
	must(t, err)
	_, err = c.Tx().ExpectRevision(seats, "1A", 0).Put(seats, "1A", []byte("refused")).Commit(ctx)
	if !errors.Is(err, client.ErrConflict) {
		t.Fatalf("a transaction with a false condition: %v", err)
	}
	_, err = c.Lock(ctx, "orders", "held")
	must(t, err)
	run(t, *newProgram, f, "sub", "orders", "--durable", "work", "--ack", "--count", "1")
	f.AwaitPending("copies", "audit", 2)
}

// askHTTP sends a request that must succeed, and returns the answer.
func askHTTP(t *testing.T, method, url, body, idempotencyKey string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(within(t, time.Minute), method, url, strings.NewReader(body))
	must(t, err)
	request.Header.Set("Content-Type", "application/json")
	if idempotencyKey != "" {
		request.Header.Set("Idempotency-Key", idempotencyKey)
	}
	answer, err := http.DefaultClient.Do(request)
	must(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: %s, %v: %s", method, url, answer.Status, err, text)
	}
	return string(text)
}

func trafficOfHTTP(t *testing.T, n *harness.Node) {
	orders := n.URL() + "/v1/endpoints/orders"
	askHTTP(t, http.MethodPost, orders+"/messages", `{"messages": [{"body": "keyed"}]}`, "order-17")
	askHTTP(t, http.MethodPost, orders+"/messages", `{"messages": [{"body": "delayed"}], "delay": "1h"}`, "")
	if got := askHTTP(t, http.MethodPost, orders+"/durables/work/receive", `{"max": 1, "wait": "20s", "lease": "1h"}`, ""); !strings.Contains(got, "receipt") {
		t.Fatalf("no message is leased: %s", got)
	}
}

func trafficOfAMQP(t *testing.T, n *harness.Node) {
	w := openWorkQueue(t, n, "shop")
	w.publish("rejected")
	must(t, w.get("work", "rejected").Reject(false))
	w.get("parked", "rejected") // it stays unacknowledged
	w.publish("confirmed")

	conn, err := amqp.Dial(n.AMQPURL() + "shop")
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	plain, err := conn.Channel()
	must(t, err)
	must(t, plain.Publish("", "work", false, false, amqp.Publishing{Body: []byte("unconfirmed")}))
	must(t, plain.Close()) // waits until the message is stored
	tx, err := conn.Channel()
	must(t, err)
	must(t, tx.Tx())
	for _, body := range []string{"first", "second"} {
		must(t, tx.Publish("", "work", false, false, amqp.Publishing{Body: []byte(body)}))
	}
	must(t, tx.TxCommit())
}

func trafficOfManagement(t *testing.T, n *harness.Node) {
	for _, r := range []struct{ method, path, body string }{
		{http.MethodPut, "queues/shop/managed", `{"durable": true, "arguments": {"x-queue-type": "quorum"}}`},
		{http.MethodPut, "policies/shop/short", `{"pattern": "^managed$", "apply-to": "queues", "definition": {"max-length": 10}}`},
		{http.MethodPut, "exchanges/shop/later", `{"type": "x-delayed-message", "durable": true, "arguments": {"x-delayed-type": "fanout"}}`},
		{http.MethodPost, "bindings/shop/e/later/q/managed", `{}`},
		{http.MethodPost, "exchanges/shop/amq.default/publish", `{"routing_key": "managed", "payload": "managed", "payload_encoding": "string"}`},
		{
			http.MethodPost, "exchanges/shop/later/publish",
			`{"routing_key": "", "payload": "postponed", "payload_encoding": "string", "properties": {"headers": {"x-delay": 3600000}}}`,
		},
	} {
		askHTTP(t, r.method, "http://guest:guest@"+n.AMQPAPI+"/api/"+r.path, r.body, "")
	}
}

// wantBodies compares the bodies of an export with a list of words.
func wantBodies(t *testing.T, export, want string) {
	t.Helper()
	var got []string
	for _, record := range values(t, strings.NewReader(export)) {
		got = append(got, fmt.Sprint(field(record, "body")))
	}
	if !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("the export has %q, want %s", got, want)
	}
}

// printsAlike runs a command of a release and of this version. This version may only add keys.
func printsAlike(t *testing.T, program string, f *harness.Fleet, args ...string) {
	t.Helper()
	args = append(args, "-o", "json")
	old, now := run(t, program, f, args...), run(t, *newProgram, f, args...)
	if old == "" || !has(values(t, strings.NewReader(now)), values(t, strings.NewReader(old))) {
		t.Errorf("%q of the release prints\n%s\nThis version prints\n%s", args, old, now)
	}
}

func releasedStatus(t *testing.T, program string, f *harness.Fleet) {
	for line, want := range map[string]string{
		"status":                      fmt.Sprintf("\nlevel %d\n", lastLevel),
		"realm get":                   "name: shop",
		"map get seats table 2A":      "Grace",
		"browse orders":               "committed",
		"durable ls":                  "work",
		"amqp queues --vhost shop":    "managed",
		"cluster verify main -o json": `"whole": true`,
	} {
		if got := run(t, program, f, strings.Fields(line)...); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q:\n%s", line, want, got)
		}
	}
	// The verdict of doctor also depends on the machine, for example on its free disk space.
	r := try(t, program, f, "doctor", "-o", "json")
	for _, want := range []string{"3 servers are ready", "managed in shop"} {
		if !strings.Contains(r.output, want) {
			t.Errorf("doctor lacks %q: %+v", want, r)
		}
	}
}

func releasedExport(t *testing.T, program string, f *harness.Fleet) {
	for name, want := range trafficBodies {
		wantBodies(t, run(t, program, f, "store", "export", name), want)
	}
	run(t, program, f, "store", "import", "imports", write(t, "orders.jsonl", run(t, *newProgram, f, "store", "export", "orders")))
	wantBodies(t, run(t, program, f, "store", "export", "imports"), trafficBodies["orders"])
	run(t, program, f, "durable", "purge", "imports", "audit", "--yes")
}

// releasedState lets a release read a backup that this version has made. empty is a state from before the traffic.
func releasedState(t *testing.T, program string, f *harness.Fleet, empty string) {
	dir := t.TempDir()
	file := dir + "/main.state"
	run(t, *newProgram, f, "backup", "--all", dir)
	if shown := run(t, program, f, "state", "show", file, "-o", "json"); !strings.Contains(shown, fmt.Sprintf(`"level": %d,`, lastLevel)) {
		t.Errorf("the state lacks the level of the release: %s", shown)
	}
	printsAlike(t, program, f, "state", "verify", file)
	printsAlike(t, program, f, "state", "export", file)
	printsAlike(t, program, f, "state", "diff", file, file)
	printsAlike(t, program, f, "backup", "ls", dir)
	printsAlike(t, program, f, "restore", dir, "--check")
	if r := try(t, program, f, "state", "diff", empty, file, "--count", "1000"); r.code != 1 || !strings.Contains(r.output, "orders") {
		t.Errorf("state diff of two different states: %+v", r)
	}
}

// releasedBackup lets a release back up the realm, and restore it on empty servers.
func releasedBackup(t *testing.T, program string, f *harness.Fleet) {
	dir := t.TempDir()
	run(t, program, f, "backup", "--all", dir)
	run(t, *newProgram, f, "restore", dir, "--check")
	restored := startWithAllProtocols(t)
	run(t, program, restored, "restore", dir)
	for name, want := range trafficBodies {
		wantBodies(t, run(t, program, f, "state", "export", dir+"/main.state", "--store", name), want)
		wantBodies(t, run(t, *newProgram, restored, "store", "export", name), want)
	}
	w := openWorkQueue(t, restored.Nodes[0], "shop")
	w.get("work", "confirmed")
	w.get("managed", "managed")
}
