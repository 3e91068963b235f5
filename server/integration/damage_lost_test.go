//go:build integration

package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/gateway/dataapi"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// lostRealm has the services and more keys of cluster main left open.
const lostRealm = `
realm: test
clusters:
  - name: main
    suspend_grace: 20ms
    services: [%s]
    %s
    stores:
      - name: jobs
        retention: {time: 24h}
        durables:
          - {name: one, type: standard, max_deliveries: 1, dead_letter: failed}
          - {name: many, type: shared, max_deliveries: 1, dead_letter: failed}
          - {name: keyed, type: shared, key_order: true}
          - {name: taken, type: shared, max_deliveries: 1, dead_letter: failed}
          - {name: taken-in-order, type: standard}
          - {name: latest, type: last-value}
      - {name: table, durables: [{name: m, type: map}]}
      - {name: risky, durables: [{name: d, type: shared, dead_letter: failed}]}
      - {name: failed}
      - {name: mover, durables: [{name: d, type: standard}]}
      - {name: shop}
      - {name: hq, durables: [{name: d, type: standard}]}
endpoints:
  - {name: jobs, store: jobs, template: ftl.standard.template}
  - {name: table, store: table}
  - {name: risky, store: risky}
  - {name: mover, store: mover}
  - {name: shop, store: shop}
  - {name: hq, store: hq}
links:
  - {name: up, from: shop, to: hq}
`

// doomed is in the bodies that lostRig.damage changes.
const doomed = "doomed"

// lostRig has servers on whose disks messages decay.
type lostRig struct {
	t        *testing.T
	ctx      context.Context
	document string
	nodes    []*node
	c        *client.Client
}

// newLostRig starts the servers. keys are more lines for the cluster.
func newLostRig(t *testing.T, servers int, keys ...string) *lostRig {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	r := &lostRig{t: t, ctx: ctx}
	var core, services []string
	addresses := freeAddresses(t, 2*servers)
	for i := range servers {
		core = append(core, fmt.Sprintf("s%d=%s", i+1, addresses[i]))
		services = append(services, fmt.Sprintf("{name: main-%d, server: s%[1]d}", i+1))
	}
	for i := range servers {
		config := single(t)
		config.Name, config.Core, config.ListenHTTP = fmt.Sprintf("s%d", i+1), strings.Join(core, ","), "127.0.0.1:0"
		config.ListenPeer, config.ListenClient = addresses[i], addresses[servers+i]
		r.nodes = append(r.nodes, openOn(t, server.Network{DataAPI: dataapi.Open}, config))
	}
	r.document = fmt.Sprintf(lostRealm, strings.Join(services, ", "), strings.Join(keys, "\n    "))
	r.nodes[0].apply(r.document)
	r.c = must(r.nodes[0].connectTo(strings.Join(addresses[servers:], ",")))
	t.Cleanup(func() { _ = r.c.Close(context.Background()) }) // its streams have failed
	return r
}

func (r *lostRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// publish stores each message in an entry of its own. The body is also the key.
func (r *lostRig) publish(endpoint string, bodies ...string) {
	r.t.Helper()
	for _, body := range bodies {
		_, err := r.c.Publish(r.ctx, endpoint, &message.Message{Key: body[:1], Body: []byte(body)})
		r.check(err)
	}
}

// fill publishes the messages 1 to 6, of which 3 and 4 are one doomed batch.
func (r *lostRig) fill(endpoint string) {
	r.t.Helper()
	r.publish(endpoint, "a", "b")
	p := must(r.c.Publisher(r.ctx, endpoint))
	_, err := p.PublishBatch(r.ctx, []*message.Message{{Key: "c", Body: []byte(doomed)}, {Key: "d", Body: []byte("d")}})
	r.check(errors.Join(err, p.Close(r.ctx)))
	r.publish(endpoint, "e", "f")
}

// spoil changes a byte of each doomed message in the journal of a server.
func (r *lostRig) spoil(n *node) {
	r.t.Helper()
	found := 0
	r.check(filepath.WalkDir(n.config.Data, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".seg" {
			return err
		}
		data := must(os.ReadFile(path))
		found += bytes.Count(data, []byte(doomed))
		return os.WriteFile(path, bytes.ReplaceAll(data, []byte(doomed), []byte("Doomed")), 0o600)
	}))
	if found == 0 {
		r.t.Fatalf("server %s has no doomed message", n.config.Name)
	}
}

func (r *lostRig) reopen(i int) {
	r.nodes[i] = openOn(r.t, server.Network{DataAPI: dataapi.Open}, r.nodes[i].config)
}

// damage spoils all servers while they are stopped.
func (r *lostRig) damage() {
	r.t.Helper()
	time.Sleep(5 * time.Second)
	for _, n := range r.nodes {
		n.stop()
		r.spoil(n)
	}
	for i := range r.nodes {
		r.reopen(i)
	}
	for _, n := range r.nodes {
		n.until("services run", func() bool { return len(n.Report.Unready()) == 0 })
	}
}

func purgeCommand(store, ids string) string { return "perdure store purge " + store + " --ids " + ids }

// wantLost fails unless err is final, and names the command that deletes some messages.
func (r *lostRig) wantLost(err error, store, ids string) {
	r.t.Helper()
	var e *client.Error
	if !errors.As(err, &e) || e.Reason != "CORRUPT" || e.Retryable || !strings.HasSuffix(e.Message, purgeCommand(store, ids)) {
		r.t.Fatalf("the error is %v, want a final CORRUPT with %q", err, purgeCommand(store, ids))
	}
}

func (r *lostRig) purge(store string, ids ...message.ID) {
	r.t.Helper()
	if purged := must(admin.New(r.c).PurgeStoreMessages(r.ctx, store, admin.Selection{IDs: ids})); purged.Messages != uint64(len(ids)) {
		r.t.Errorf("%d of the messages %v were deleted", purged.Messages, ids)
	}
}

func (r *lostRig) want(what string, got []string, want ...string) {
	r.t.Helper()
	if !slices.Equal(got, want) {
		r.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// receive acknowledges the messages of a durable, slowly, until an error or a pause.
func (r *lostRig) receive(endpoint string, opts ...client.SubscribeOption) (got []string, err error) {
	r.t.Helper()
	s := must(r.c.Subscribe(r.ctx, endpoint, opts...))
	defer func() {
		if err := s.Drain(r.ctx); s.Kind() != client.KindLastValue { // that kind has nothing to settle, so it has ended
			r.check(err)
		}
	}()
	for {
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
		d, err := s.Receive(ctx)
		cancel()
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			return got, nil
		case err != nil:
			return got, err
		case d.EndOfSnapshot():
			continue
		case d.FailedDeliveries() > 0:
			r.t.Errorf("message %v has %d failed deliveries", d.ID(), d.FailedDeliveries())
		}
		got = append(got, string(d.Body()))
		r.check(d.Ack())
	}
}

// take acknowledges the messages of a durable until an error or a pause.
func (r *lostRig) take(durable string) (got []string, err error) {
	for {
		taken, err := r.c.Take(r.ctx, "jobs", durable, client.TakeOptions{Max: 10, Wait: time.Second})
		if len(taken) == 0 {
			return got, err
		}
		for _, m := range taken {
			got = append(got, string(m.Body()))
			r.check(errors.Join(must(r.c.Settle(r.ctx, "jobs", durable, client.Ack(m.Receipt())))...))
		}
	}
}

func (r *lostRig) browse(opts ...client.BrowseOption) (got []string, err error) {
	for m, err := range r.c.Browse(r.ctx, "jobs", opts...) {
		if err != nil {
			return got, err
		}
		got = append(got, string(m.Body()))
	}
	return got, nil
}

func (r *lostRig) healthy() bool { return must(health.Examine(r.ctx, r.c)).Healthy }

// event waits for an event of a kind, and returns its text.
func (r *lostRig) event(kind string) (text string) {
	r.t.Helper()
	r.nodes[0].until("event "+kind, func() bool {
		time.Sleep(time.Second)
		for _, e := range must(admin.New(r.c).Events(r.ctx, admin.EventsRequest{Kinds: []string{kind}})).Events {
			text = e.Text
		}
		return text != ""
	})
	return text
}

// Each reader gets the messages before the lost ones, then the error, and after the deletion the rest. No delivery counts as failed.
func TestLostMessagesReachEveryReader(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) { testLostMessagesReachEveryReader(newLostRig(t, servers)) })
		})
	}
}

func testLostMessagesReachEveryReader(r *lostRig) {
	r.fill("jobs")
	r.damage()
	subscribe := func(opts ...client.SubscribeOption) func() ([]string, error) {
		return func() ([]string, error) { return r.receive("jobs", opts...) }
	}
	readers := []struct {
		name          string
		read          func() ([]string, error)
		before, after string
	}{
		{"standard", subscribe(client.Durable("one")), "a b", "e f"},
		{"shared", subscribe(client.Durable("many")), "a b", "e f"},
		{"key order", subscribe(client.Durable("keyed")), "a b", "e f"},
		{"last value", subscribe(client.Durable("latest"), client.LastValue()), "a b", "a b e f"},
		{"replay", subscribe(client.Durable("all"), client.FromEarliest()), "a b", "e f"},
		{"replay with a matcher", subscribe(client.Durable("some"), client.FromEarliest(), client.Match(`{"absent": false}`)), "a b", "e f"},
		{"take", func() ([]string, error) { return r.take("taken") }, "a b", "e f"},
		{"take in order", func() ([]string, error) { return r.take("taken-in-order") }, "a b", "e f"},
		{"browse", func() ([]string, error) { return r.browse() }, "a b", "a b e f"},
		{"browse backwards", func() ([]string, error) { return r.browse(client.NewestFirst(0)) }, "f e", "f e b a"},
		{"backup", func() ([]string, error) {
			_, err := backup.Create(r.ctx, r.c, r.t.TempDir())
			return nil, err
		}, "", ""},
	}
	for _, x := range readers {
		got, err := x.read()
		r.want(x.name, got, strings.Fields(x.before)...)
		r.wantLost(err, "jobs", "3-4")
	}
	if r.healthy() {
		r.t.Error("the status has no problem")
	}
	r.purge("jobs", 3, 4)
	for _, x := range readers {
		got, err := x.read()
		r.want(x.name, got, strings.Fields(x.after)...)
		r.check(err)
	}
	if !r.healthy() {
		r.t.Errorf("the status is %+v", must(health.Examine(r.ctx, r.c)))
	}
}

// A program that does not close its subscription after the error must not keep the durable.
func TestSubscriptionEndsByItselfAtLostMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		r.fill("jobs")
		r.damage()
		s := must(r.c.Subscribe(r.ctx, "jobs", client.Durable("one")))
		r.wantLost(s.Consume(r.ctx, func(context.Context, client.Delivery) error { return nil }), "jobs", "3-4")
		time.Sleep(10 * time.Second)
		if d := must(r.c.Admin().Durable(r.ctx, "jobs", "one")); d.Subscribers != 0 || d.Pending != 4 {
			r.t.Errorf("the durable is %+v", d)
		}
		must(admin.New(r.c).PurgeMessages(r.ctx, "jobs", "one", admin.Selection{IDs: []message.ID{3, 4}}))
		got, err := r.receive("jobs", client.Durable("one"))
		r.check(err)
		r.want("after the deletion from one durable", got, "e", "f")
	})
}

func TestLostValueOfAMap(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		m := must(r.c.Map(r.ctx, "table", "m"))
		for _, kv := range [][2]string{{"a", "1"}, {"b", doomed}, {"c", "3"}, {"d", doomed}} {
			must(m.Put(r.ctx, kv[0], []byte(kv[1])))
		}
		before := []string{"a"}
		for i := range 20 { // more than a range yields at once
			before = append(before, fmt.Sprintf("a%02d", i))
			must(m.Put(r.ctx, before[i+1], []byte("x")))
		}
		r.damage()
		errs := make([]chan error, 40) // the client joins these calls
		for i := range errs {
			errs[i] = make(chan error, 1)
			go func() {
				_, err := m.Get(r.ctx, "abac"[i%4:][:1])
				errs[i] <- err
			}()
		}
		for i := range errs {
			if err := <-errs[i]; i%4 == 1 {
				r.wantLost(err, "table", "2")
			} else {
				r.check(err)
			}
		}
		keys := func() (got []string, err error) {
			for e, err := range m.Range(r.ctx, "") {
				if err != nil {
					return got, err
				}
				got = append(got, e.Key)
			}
			return got, nil
		}
		got, err := keys()
		r.want("range", got, before...)
		if r.wantLost(err, "table", "2"); !strings.Contains(err.Error(), `key "b"`) {
			r.t.Errorf("the error lacks the key: %v", err)
		}
		r.purge("table", 2)
		must(m.Put(r.ctx, "d", []byte("new"))) // also a way out
		got, err = keys()
		r.check(err)
		r.want("range", got, append(before, "c", "d")...)
	})
}

func TestLostMessagesInTheDataAPI(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		r.fill("jobs")
		r.damage()
		for _, step := range []struct {
			call   string
			status int
			has    string
		}{
			{"GET messages", 200, `"next":"3"`},
			{"GET messages?from_id=3", 409, ""},
			{"POST durables/taken/receive?max=10", 200, `"id":"2"`},
			{"POST durables/taken/receive?max=10", 409, ""},
			{"GET maps/latest/keys", 409, ""},
			{"GET maps/latest/keys?from=e", 200, `"key":"f"`},
			{"GET maps/latest/keys/d", 409, ""},
			{"GET maps/latest/watch", 200, purgeCommand("jobs", "3-4")},
		} {
			method, path, _ := strings.Cut(step.call, " ")
			answer := must(browser(r.t, nil).Do(must(http.NewRequestWithContext(r.ctx, method, "http://"+r.nodes[0].HTTPAddr()+"/v1/endpoints/jobs/"+path, nil))))
			body := string(must(io.ReadAll(answer.Body)))
			r.check(answer.Body.Close())
			want := []string{step.has}
			if step.status != 200 {
				want = []string{`"reason":"CORRUPT"`, `"retryable":false`, purgeCommand("jobs", "3-4")}
			}
			if answer.StatusCode != step.status || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(body, text) }) {
				r.t.Errorf("%s: %d %s", step.call, answer.StatusCode, body)
			}
		}
	})
}

func TestLinkStallsAtLostMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		must(r.c.Admin().PauseLink(r.ctx, "up"))
		r.fill("shop")
		r.damage()
		must(r.c.Admin().ResumeLink(r.ctx, "up"))
		if text := r.event("link-stalled"); !strings.HasSuffix(text, purgeCommand("shop", "3-4")) {
			r.t.Errorf("the event says %q", text)
		}
		r.want("before", must(r.receive("hq", client.Durable("d"))), "a", "b")
		r.purge("shop", 3, 4)
		r.want("after", must(r.receive("hq", client.Durable("d"))), "e", "f")
	})
}

// One message is lost as a dead letter, and another one while a subscriber has it.
func TestLostDeadLetters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		r.publish("risky", "a", doomed, doomed, "b")
		reject := func(m client.Taken) {
			r.check(errors.Join(must(r.c.Settle(r.ctx, "risky", "d", client.Reject(m.Receipt(), "no")))...))
			time.Sleep(time.Second)
		}
		taken := must(r.c.Take(r.ctx, "risky", "d", client.TakeOptions{Max: 4, Lease: time.Hour}))
		reject(taken[0])
		reject(taken[1])
		r.damage()
		reject(taken[2])
		if text := r.event("dead-letters"); !strings.HasSuffix(text, purgeCommand("risky", "3")) {
			r.t.Errorf("the event says %q", text)
		}
		reject(taken[3])
		time.Sleep(time.Minute)
		letters := func() (got []string, err error) {
			for letter, err := range r.c.Admin().DeadLetters(r.ctx, "failed", client.Letters{Content: true}) {
				if err != nil {
					return got, err
				}
				got = append(got, string(letter.Message.Body))
			}
			return got, nil
		}
		got, err := letters()
		r.want("before", got, "a")
		r.wantLost(err, "failed", "2")
		r.purge("failed", 2)
		r.purge("risky", 3)
		r.want("after", must(letters()), "a", "b")
		if lines := strings.Count(r.nodes[0].log.String(), "cannot be moved to the dead-letter store"); lines > 20 {
			r.t.Errorf("the server has tried %d times in a minute", lines)
		}
	})
}

// No command reaches a store while it moves. So it leaves its lost messages behind, and says so.
func TestStoreMovesWithoutItsLostMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		r.fill("mover")
		r.damage()
		must(admin.New(r.c).SuspendCluster(r.ctx, "main"))
		must(r.c.Admin().ApplyRealm(r.ctx, []byte(replace(r.t, r.document, "{name: mover, durables", "{name: mover, durability: async, durables")), "test.yaml"))
		if text := r.event("messages-lost"); !strings.Contains(text, "store mover continues without 2 messages from id 3 to 4") {
			r.t.Errorf("the event says %q", text)
		}
		r.check(admin.New(r.c).ResumeCluster(r.ctx, "main"))
		r.want("after the move", must(r.receive("mover", client.Durable("d"))), "a", "b", "e", "f")
	})
}

// The only whole copy is on a server that is down. The messages are not lost, and no delivery fails meanwhile.
func TestSubscriberWaitsForAWholeCopy(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3)
		r.fill("jobs")
		time.Sleep(5 * time.Second)
		for _, n := range r.nodes {
			n.stop()
		}
		for i := range 2 {
			r.spoil(r.nodes[i])
			r.reopen(i)
		}
		s := must(r.c.Subscribe(r.ctx, "jobs", client.Durable("many")))
		time.Sleep(time.Minute)
		if got, err := r.take("taken"); !slices.Equal(got, []string{"a", "b"}) || !errors.Is(err, client.ErrOverloaded) {
			r.t.Errorf("takes got %q and %v", got, err)
		}
		r.reopen(2)
		var got []string
		for range 6 {
			d := must(s.Receive(r.ctx))
			if got = append(got, string(d.Body())); d.DeliveryCount() != 0 {
				r.t.Errorf("message %v has the count %d", d.ID(), d.DeliveryCount())
			}
		}
		r.want("the subscriber", got, "a", "b", doomed, "d", "e", "f")
	})
}

// A new replica cannot copy a lost entry. The leader must not try that in a tight loop, and the deletion lets it join.
func TestNewReplicaWaitsAtLostMessages(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 3)
		r.fill("jobs")
		r.damage()
		r.nodes[2].stop()
		r.check(os.RemoveAll(r.nodes[2].config.Data))
		r.reopen(2)
		time.Sleep(time.Minute)
		lines := func() (n int) {
			for _, node := range r.nodes {
				n += strings.Count(node.log.String(), "\n")
			}
			return n
		}
		before := lines()
		time.Sleep(2 * time.Minute)
		if more := lines() - before; more > 40 {
			t.Errorf("the servers have logged %d lines in two minutes", more)
		}
		if e := must(health.Examine(r.ctx, r.c)); !strings.Contains(fmt.Sprintf("%+v", e), purgeCommand("jobs", "3-4")) {
			t.Errorf("the status is %+v", e)
		}
		r.purge("jobs", 3, 4)
		time.Sleep(time.Minute)
		if !r.healthy() {
			t.Errorf("after the deletion, the status is %+v", must(health.Examine(r.ctx, r.c)))
		}
	})
}

// Compaction passes a lost entry, and frees the others. A delayed message can be deleted before it is due.
func TestCompactionPassesLostMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newLostRig(t, 1)
		p := must(r.c.Publisher(r.ctx, "mover"))
		var bulk []message.ID
		for i := range 8 {
			small := &message.Message{Body: []byte("small")}
			if i == 1 {
				small.Body, small.DeliverAfter = []byte(doomed), 24*time.Hour
			}
			must(p.PublishBatch(r.ctx, append([]*message.Message{small}, slices.Repeat([]*message.Message{{Body: make([]byte, 30<<10)}}, 29)...)))
			for at := range 29 {
				bulk = append(bulk, message.ID(30*i+2+at))
			}
		}
		r.damage()
		r.purge("mover", bulk...)
		time.Sleep(time.Minute)
		var pinned uint64
		h := r.nodes[0].Services.All()[0]
		if r.check(h.Group.Do(r.ctx, func(cluster.Now) { pinned, _ = h.Core.Pinned() })); pinned > 1<<20 {
			t.Errorf("%d bytes are still pinned", pinned)
		}
		if log := r.nodes[0].log.String(); strings.Count(log, "cannot be read for compaction") != 1 || !strings.Contains(log, purgeCommand("mover", "31")) {
			t.Error("the log does not name the lost message once")
		}
		r.purge("mover", 31)
		if !r.healthy() {
			t.Errorf("the status is %+v", must(health.Examine(r.ctx, r.c)))
		}
	})
}
