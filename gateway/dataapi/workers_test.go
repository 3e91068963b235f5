//go:build integration

package dataapi

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
)

// scrape returns the metrics of a server.
func (n *node) scrape() string {
	v := n.Visit(n.OpsAddr(), nil, nil)
	defer v.Transport.CloseIdleConnections()
	answer := must(v.Open(v.Prepare("GET /metrics", nil)))
	defer answer.Body.Close()
	return string(must(io.ReadAll(answer.Body)))
}

// sumOf adds up the series of a metric that have some labels. The query is like `http_places kind="waiting"`.
func sumOf(scraped, query string) (sum int) {
	words := strings.Fields(query)
	for line := range strings.Lines(scraped) {
		lacks := func(label string) bool { return !strings.Contains(line, label) }
		if strings.HasPrefix(line, "perdure_"+words[0]+"{") && !slices.ContainsFunc(words[1:], lacks) {
			sum += int(must(strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)))
		}
	}
	return sum
}

func scrapeAll(nodes []*node) (all string) {
	for _, n := range nodes {
		all += n.scrape()
	}
	return all
}

func expectMetrics(t *testing.T, nodes []*node, want map[string]int) {
	t.Helper()
	all := scrapeAll(nodes)
	for query, n := range want {
		if got := sumOf(all, query); got != n {
			t.Errorf("%s is %d, want %d", query, got, n)
		}
	}
}

// account is what the test knows of a worker.
type account struct {
	name    string
	doors   []visitor      // over HTTP
	own     *client.Client // in Go
	held    map[message.ID]holding
	called  time.Time
	present bool // it has called since the last long pause
}

type holding struct {
	receipt string
	lease   int
}

func (a *account) receive(t *testing.T, random *rand.Rand, lease int) {
	most := 1 + random.IntN(3)
	if a.called, a.present = time.Now(), true; a.own != nil {
		for _, m := range must(a.own.Take(t.Context(), "orders", "kitchen", client.TakeOptions{Max: most, Lease: time.Hour})) {
			a.held[m.ID()] = holding{m.Receipt().String(), lease}
		}
		return
	}
	for _, m := range messagesOf(a.doors[random.IntN(len(a.doors))].Do("POST "+kitchen+"/receive", object{"max": most, "lease": "1h", "wait": "0s"})) {
		a.held[message.ID(must(strconv.Atoi(m.ID)))] = holding{m.Receipt, lease}
	}
}

func (a *account) settle(t *testing.T, random *rand.Rand) {
	if len(a.held) == 0 {
		return
	}
	id := slices.Sorted(maps.Keys(a.held))[random.IntN(len(a.held))]
	receipt, verb := a.held[id].receipt, []string{"ack", "ack", "release", "extend"}[random.IntN(4)]
	if a.called = time.Now(); a.own == nil {
		a.doors[random.IntN(len(a.doors))].Do("POST "+kitchen+"/settle", object{verb: []string{receipt}, "lease": "1h"}).Has("failed", "0")
		a.present = true
	} else {
		r := must(client.ParseLeaseReceipt(receipt))
		how := map[string]client.Settlement{"ack": client.Ack(r), "release": client.Release(r), "extend": client.Extend(r, time.Hour)}[verb]
		if err := must(a.own.Settle(t.Context(), "orders", "kitchen", how))[0]; err != nil {
			t.Fatal(err)
		}
		a.present = a.present || verb == "extend" // a client that only acknowledges is not a worker
	}
	if verb != "extend" {
		delete(a.held, id)
	}
}

// line describes a worker as the test compares it, or returns "" if no list should have it.
func (a *account) line() string {
	if len(a.held) == 0 {
		return map[bool]string{true: "idle 0 0"}[a.present]
	}
	leases := map[int]bool{}
	for _, h := range a.held {
		leases[h.lease] = true
	}
	return fmt.Sprint("working ", len(leases), " ", len(a.held))
}

func compareWith(t *testing.T, ledger []*account, admin *admin.Client) (workers int) {
	t.Helper()
	want, shown, listed, byName := map[string]string{}, map[string]string{}, map[string]string{}, map[string]*account{}
	for _, a := range ledger {
		if byName[a.name] = a; a.line() != "" {
			want[a.name] = a.line()
		}
	}
	d := must(admin.Durable(t.Context(), "orders", "kitchen"))
	for _, s := range d.Subscribed {
		shown[s.Name] += fmt.Sprint(s.State, " ", s.Leases, " ", s.Unacked)
		a := byName[s.Name]
		if a == nil {
			t.Fatalf("an unknown worker: %+v", s)
		}
		late := a.called.Sub(must(time.Parse(time.RFC3339, s.LastCall))).Abs()
		if oldest := append(slices.Sorted(maps.Keys(a.held)), 0)[0]; s.Oldest != oldest || late > 2*time.Second || s.Address == "" {
			t.Fatalf("%+v; its oldest message is %v, and it called at %v", s, oldest, a.called)
		}
	}
	for _, c := range must(admin.Clients(t.Context())) {
		for _, s := range c.Streams {
			if s.What == "take" {
				listed[c.Name] += fmt.Sprint(s.State, " ", c.Leases, " ", c.Unacked)
				if a := byName[c.Name]; a == nil || c.Gateway != (a.own == nil) || s.Endpoint != "orders" || s.Store != "orders" || s.Durable != "kitchen" {
					t.Fatalf("the list has %+v", c)
				}
			}
		}
	}
	if !maps.Equal(shown, want) || !maps.Equal(listed, want) || int(d.Subscribers) != len(want) {
		t.Fatalf("the ledger has %q\nthe durable %q, and counts %d\nthe list of clients %q", want, shown, d.Subscribers, listed)
	}
	return len(want)
}

// Workers with and without a name, and one in Go, work at random through all servers.
func TestWorkersAgreeWithALedger(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWorkersAgreeWithALedger)
}

func testWorkersAgreeWithALedger(t *testing.T) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(shop(3))
	admin, random := admin.New(nodes[0].Connect()), rand.New(rand.NewPCG(1, 2))
	nodes[0].visit(nil).Do("POST "+orders+"/messages", bodies(make([]string, 300)...))
	ledger := []*account{{name: "in go", own: nodes[1].Connect(client.WithName("in go"))}}
	for i, n := range nodes {
		named := &account{name: fmt.Sprint("bill ü ", i)}
		for _, door := range nodes {
			named.doors = append(named.doors, door.visit(nil).With(clientHeader, fmt.Sprintf("word%d bill%%20%%C3%%BC %d", i, i)))
		}
		plain := &account{name: fmt.Sprint("java/", i)}
		plain.doors = []visitor{n.visit(nil).With("User-Agent", plain.name)}
		ledger = append(ledger, named, plain)
	}
	for i, a := range ledger {
		a.held = map[message.ID]holding{}
		a.receive(t, random, -2*i-1) // a connection counts between its calls from the second one on
		a.receive(t, random, -2*i-2)
	}
	for step := range 120 {
		switch a := ledger[random.IntN(len(ledger))]; {
		case step%40 == 39:
			time.Sleep(15 * time.Second)
			for _, a := range ledger[1:] { // the stream of the first one is still open
				a.present = false
			}
			ledger[0].receive(t, random, step)
		case random.IntN(5) == 0:
			a.receive(t, random, step)
		default:
			a.settle(t, random)
			a.settle(t, random)
		}
		if n := compareWith(t, ledger, admin); step%20 == 19 {
			expectMetrics(t, nodes, map[string]int{`durable_subscribers durable="kitchen"`: n, `store_subscribers store="orders"`: n})
		}
	}
	if strings.Contains(scrapeAll(nodes), "java/") {
		t.Error("the metrics have the name of a caller")
	}
	if err := ledger[0].own.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(15 * time.Second)
	for _, a := range ledger {
		a.present = false
	}
	compareWith(t, ledger, admin)
}

// states returns the names and states of the workers of kitchen, and how many of them count.
func states(t *testing.T, admin *admin.Client) string {
	d := must(admin.Durable(t.Context(), "orders", "kitchen"))
	text := fmt.Sprint(d.Subscribers)
	for _, s := range d.Subscribed {
		text += fmt.Sprintf(", %s %s %d", s.Name, s.State, s.Unacked)
	}
	return text
}

func TestWorkersThatGoStopCounting(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWorkersThatGoStopCounting)
}

func testWorkersThatGoStopCounting(t *testing.T) {
	n, v := single(t)
	admin, nodes := admin.New(n.Connect()), []*node{n}
	expect := func(after time.Duration, want string) {
		t.Helper()
		if time.Sleep(after); states(t, admin) != want {
			t.Fatalf("the workers are %q, want %q", states(t, admin), want)
		}
	}
	wait := func(v visitor) (kill func()) {
		v.Ctx, kill = context.WithCancel(t.Context())
		go func() {
			if answer, err := v.Open(v.Prepare("POST "+kitchen+"/receive?wait=1m&max=5", nil)); err == nil {
				_ = answer.Body.Close() // the test looks only at the server
			}
		}()
		return kill
	}

	ada := v.With(clientHeader, "1 ada")
	v.Do("POST "+orders+"/messages", bodies("a"))
	ada.Do("POST "+kitchen+"/receive?lease=40s", nil)
	kills := []func(){wait(ada), wait(ada), wait(n.visit(nil).With("User-Agent", "curl")), wait(n.visit(nil).With("User-Agent", "curl"))}
	expect(20*time.Second, "3, ada waiting 1, curl waiting 0, curl waiting 0")
	expectMetrics(t, nodes, map[string]int{"durable_subscribers": 3, "durable_credit_messages": 20, `http_places kind="waiting"`: 4})
	for _, kill := range kills {
		kill()
	}
	expect(time.Second, "0, ada gone 1")
	expectMetrics(t, nodes, map[string]int{
		"durable_subscribers": 0, "durable_credit_messages": 0, `http_places kind="waiting"`: 0, `http_requests_total route="receive" reason="CALLER_LEFT"`: 4,
	})
	expect(20*time.Second, "0")

	// A worker that dies in silence counts until its lease ends.
	ada.Do("POST "+kitchen+"/receive?lease=20s", nil).Has("messages.#", "1")
	expect(19*time.Second, "1, ada working 1")
	expect(2*time.Second, "0")

	// curl in a loop is one worker, although each call has a new connection.
	curl := v.With("User-Agent", "curl", "Connection", "close")
	v.Do("POST "+orders+"/messages", bodies("b", "c"))
	v.Transport.CloseIdleConnections()
	for range 3 {
		receipt := take(curl, 1)[0].Receipt
		expect(0, "1, curl working 1")
		curl.Do("POST "+kitchen+"/settle", object{"ack": []string{receipt}})
	}
	expect(0, "0")

	// A name is cut, and cannot end the stream that all callers share. A paused durable forgets workers, too.
	if err := admin.PauseDurable(t.Context(), "orders", "kitchen"); err != nil {
		t.Fatal(err)
	}
	v.With(clientHeader, "2 %ff%1b"+strings.Repeat("ü", 3000)).Do("POST "+kitchen+"/receive?wait=0s", nil)
	expect(9*time.Second, "1, ?\x1b"+strings.Repeat("ü", 127)+" idle 0")
	expect(3*time.Second, "0")
}

// The log names no workers. A new leader learns them from extensions.
func TestWorkersAtANewLeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWorkersAtANewLeader)
}

func testWorkersAtANewLeader(t *testing.T) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(shop(3))
	admin, v := admin.New(nodes[0].Connect()), nodes[0].visit(nil)
	v.Do("POST "+orders+"/messages", bodies("a", "b", "c"))
	must(admin.LeadCluster(t.Context(), "main", "main-2"))
	ada := v.With(clientHeader, "1 ada")
	receipt := take(ada, 1)[0].Receipt
	take(v.With(clientHeader, "2 bob"), 2)
	must(admin.LeadCluster(t.Context(), "main", "main-3"))
	if got, want := states(t, admin), "1,  unknown 3"; got != want { // otherwise the tools would warn of a durable without a subscriber
		t.Errorf("before their next calls the workers are %q, want %q", got, want)
	}
	ada.Do("POST "+kitchen+"/settle", object{"extend": []string{receipt}}).Has("failed", "0")
	if got, want := states(t, admin), "1, ada working 1,  unknown 2"; got != want {
		t.Errorf("the workers are %q, want %q", got, want)
	}
}

func TestMetricsCountEachRequestOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMetricsCountEachRequestOnce)
}

func testMetricsCountEachRequestOnce(t *testing.T) {
	n, v := single(t)
	v.Do("POST "+orders+"/messages", bodies("a"))
	v.Do("POST "+orders+"/messages", bodies("b", "c"))
	take(v, 1)
	v.Raw("POST "+orders+"/messages", "{").Refused(400, "INVALID_ARGUMENT", "")
	v.Ask("POST "+orders+"/messages?if_last=1", bodies("d")).Refused(409, "CONFLICT", "") // by the leader
	v.Ask("POST "+bills+"/messages", bodies(strings.Repeat("x", 2000))).Refused(413, "MESSAGE_TOO_LARGE", "")
	v.With("Content-Type", bytesType).Ask("POST "+bills+"/messages", strings.Repeat("x", 2000)).Refused(413, "INVALID_ARGUMENT", "")
	v.Ask("POST /v1/endpoints/nowhere/messages", bodies("e")).Refused(404, "NO_SUCH_ENDPOINT", "")
	v.Raw("GET /v1/nothing", nil).Refused(404, "NO_SUCH_PATH", "")
	v.With("Origin", "https://other.example").Raw("POST "+orders+"/messages", bodies("f")).Refused(403, "PERMISSION_DENIED", "")
	n.api.host.Meter().SetPlaces(meter.Works, 0)
	v.Ask("POST "+orders+"/messages", bodies("g")).Refused(503, "OVERLOADED", "")
	v.Ask("GET "+orders+"/messages", nil).Refused(503, "OVERLOADED", "")
	expectMetrics(t, []*node{n}, map[string]int{
		"http_requests_total": 12, `http_requests_total route="publish"`: 8, `http_requests_total route="publish" reason="OK"`: 2,
		`http_requests_total route="receive" reason="OK"`: 1, `http_requests_total reason="OVERLOADED"`: 2, `http_requests_total route="_other"`: 2,
		`http_request_seconds_count route="publish"`: 8, `http_request_seconds_count route="receive"`: 0,
		`http_places_limit kind="working"`: 0, `http_places_limit kind="waiting"`: meter.MostWaiting, `http_places kind="logins"`: 0,

		"publish_refusals_total": 6, `publish_refusals_total reason="OVERLOADED"`: 1, `publish_refusals_total reason="MESSAGE_TOO_LARGE"`: 2,
		`publish_refusals_total reason="CONFLICT"`: 1, `publish_refusals_total reason="NO_SUCH_ENDPOINT"`: 1,
	})
}
