//go:build integration

package greedy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clients "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

var (
	times    = flag.Int("times", 1, "multiplies the copies of each request in the test of guards, 4 at most")
	mixed    = flag.Bool("mixed", false, "the test of guards also tries all kinds at once")
	listener = flag.String("listener", "", "the only listener that the test of guards misuses: gRPC, data API, operators, AMQP or management")
	stay     = flag.Duration("stay", 1500*time.Millisecond, "how long the test of guards lets each user's requests stay before the next user begins")
)

// The users.
const (
	stranger  = "stranger" // shows no credentials
	guest     = "guest"    // has no grant
	greedy    = "greedy"   // may do everything on its own endpoints, and read the realm
	bystander = "bystander"
)

// strangersMost bounds what strangers add to the peak of resident memory. They have 16 MiB, and 64 KiB for each connection.
// The rest is garbage, and the memory for their logins.
const strangersMost = 256 << 20

// TestGuards misuses every route of every listener, while a bystander works. The kernel ends a server that needs more than memoryCap.
func TestGuards(t *testing.T) {
	testtier.Long(t)
	file := builtProgram(t)
	tried := kinds
	if *mixed {
		tried = append(slices.Clip(kinds), kind{"all at once", everyone, allKinds, func(r *route) []misuse { return allKinds(nil, r, 1) }})
	}
	var routes []*route
	for _, k := range tried {
		t.Run(k.name, func(t *testing.T) {
			s := newScene(t, t, file, 1)
			if routes == nil {
				routes = findRoutes(t, s.at)
				t.Logf("%d routes and methods; the cap is %s", len(routes), s.cap.how)
			}
			if err := s.endure(t, k, routes); err != nil {
				t.Error(err)
			}
		})
	}
}

// builtProgram returns the file of -program, or builds one.
func builtProgram(t *testing.T) string {
	t.Helper()
	if *program != "" {
		return *program
	}
	return harness.Program(t)
}

// scene is a server under the cap, with a secured realm and its messages.
type scene struct {
	node *harness.Node
	cap  *capped
	at   *target
	each int // workers of the bystander for each protocol
}

const guardedRealm = `realm: tests
clusters:
  - name: main
    durability: async
    services: [{name: main-1, server: s1}]
    stores:
      - {name: greedy, byte_limit: 24MiB, durables: [{name: everyone, type: shared}]}
      - {name: cinema, endpoint: true, byte_limit: 24MiB, maps: shared, durables: [{name: seats, type: map}]}
      - {name: full, message_limit: 1, durables: [{name: work, type: shared}]}
%sendpoints:
  - {name: greedy, store: greedy, subjects: greedy.>, templates: [ftl.shared.template]}
  - {name: full, store: full, subjects: full.>}
%samqp: {vhosts: [{name: /, cluster: main, byte_limit: 24MiB}, {name: good, cluster: main}]}
security:
  users:
    - {name: root, allow: [{may: [write-realm]}, {may: [publish], endpoints: ['*']}]}
    - {name: guest}
    - name: greedy
      allow:
        - {may: [publish, subscribe, browse, create-durables], endpoints: [greedy, cinema, full, amqp]}
        - {may: [coordinate], clusters: [main]}
        - {may: [read-realm]}
    - {name: bystander, allow: [{may: [publish, subscribe], endpoints: [good-*, full, amqp, amqp.good]}, {may: [create-durables], endpoints: [amqp.good]}]}
%s`

// newScene starts a server. If the server ends or logs an error, judge hears of it.
func newScene(t *testing.T, judge testing.TB, program string, each int) *scene {
	t.Helper()
	if *times > 4 {
		t.Fatal("-times is at most 4")
	}
	s := &scene{cap: newCap(t, program), each: each}
	f := harness.New(judge, 1)
	s.node = f.Nodes[0]
	s.node.Program, s.node.ServesHTTP, s.node.ServesAMQP = s.cap.script, true, true
	s.node.ServesAMQPAPI = true
	f.StartAll()
	issuers, sign := apitest.NewIssuer(t)
	s.at = &target{Addresses: map[string]string{grpcListener: s.node.Client, dataListener: s.node.HTTP, opsListener: s.node.Ops}, Tokens: map[string]string{}}
	s.at.Addresses[amqpListener], s.at.Addresses[managementListener] = s.node.AMQP, s.node.AMQPAPI
	for _, user := range []string{"root", guest, greedy, bystander} {
		s.at.Tokens[user] = sign(user, time.Hour)
	}
	var stores, endpoints string
	for i := range each * len(protocols) {
		stores += fmt.Sprintf("      - {name: good-%d, durables: [{name: work, type: shared}]}\n", i)
		endpoints += fmt.Sprintf("  - {name: good-%d, store: good-%[1]d, default_durable: work}\n", i)
	}
	f.Apply(fmt.Sprintf(guardedRealm, stores, endpoints, issuers))
	s.fill(t, f.Client(clients.WithCredentials(clients.Token(s.at.Tokens["root"]))))
	if err := s.at.fillQueues(t.Context()); err != nil {
		t.Fatal(err)
	}
	receive := &route{listener: dataListener, method: "POST", path: "/v1/endpoints/greedy/durables/everyone/receive", request: []byte("{}")}
	for user, want := range map[string]string{stranger: "401", guest: "403", greedy: "200"} {
		status, text, err := s.at.ask(t.Context(), user, receive, largeAnswer)
		var got answer
		if err = cmp.Or(err, json.Unmarshal(text, &got)); err != nil || status != want {
			t.Fatalf("a receive as %s: %s %.200s, %v", user, status, text, err)
		}
		for _, m := range got.Messages {
			s.at.Receipt = m.Receipt
		}
	}
	return s
}

// fill stores a backlog and a map of 8 MB each, and a value of 1 MiB that has 6 MiB in JSON.
func (s *scene) fill(t *testing.T, c *clients.Client) {
	t.Helper()
	var many []*message.Message
	for i := range 1000 {
		many = append(many, &message.Message{Key: fmt.Sprint("k", i), Body: []byte(strings.Repeat("a", 8000))})
	}
	large := &message.Message{Key: "large", Body: []byte(strings.Repeat("\x01", 1<<20))}
	for endpoint, messages := range map[string][]*message.Message{"greedy": many, "cinema": append(many, large), "full": {{}}} {
		for len(messages) > 0 {
			n := min(len(messages), 100)
			if _, err := c.Tx().Publish(endpoint, messages[:n]...).Commit(t.Context()); err != nil {
				t.Fatal(err)
			}
			messages = messages[n:]
		}
	}
}

// startBystanders starts the workers. The context ends with the first failure of one, or with stop.
func (s *scene) startBystanders(t *testing.T, flatOut bool) (_ context.Context, _ *bystanders, stop func()) {
	ctx, fail := context.WithCancelCause(t.Context())
	b := &bystanders{at: s.at, flatOut: flatOut, fail: fail}
	for i := range s.each * len(protocols) {
		b.start(ctx, protocols[i%len(protocols)], fmt.Sprint("good-", i))
	}
	if !flatOut {
		b.start(ctx, "HTTP/1.1", "full")
	}
	return ctx, b, func() {
		fail(nil)
		b.running.Wait()
	}
}

// endure lets the users of a kind begin one after the other. It returns what has gone wrong.
func (s *scene) endure(t *testing.T, k kind, routes []*route) error {
	ctx, b, stop := s.startBystanders(t, false)
	c := &crowd{ctx: ctx, at: s.at}
	defer func() {
		t.Logf("the bystander has finished %v rounds; its retries: %v", b.rounds(), &b.retries)
		stop()
		c.running.Wait()
		t.Logf("the outcomes of the misuses: %v", &c.outcomes)
	}()
	if err := s.awaitRounds(ctx, b); err != nil {
		t.Fatalf("alone: %v", err)
	}
	before := s.cap.peak()
	for _, user := range k.users {
		c.start(k, user, routes)
		err := s.await(ctx, "each route to get its requests", func() bool { return c.unsent.Load() == 0 })
		// The server may hold requests back, so only a quiet second shows that it has taken all that it will take.
		for seen, waited := int64(-1), 0; seen != c.progress.Load() && waited < 5**times && ctx.Err() == nil; waited++ {
			seen = c.progress.Load()
			pause(ctx, time.Second)
		}
		pause(ctx, *stay)
		if err = cmp.Or(err, s.awaitRounds(ctx, b)); err != nil {
			return fmt.Errorf("beside the %s: %w", user, err)
		}
		peak := s.cap.peak()
		t.Logf("beside the %s, the peak of resident memory is %d MiB; the server has used %v", user, peak>>20, s.node.Processor())
		if peak > memoryCap || user == stranger && peak-before > strangersMost {
			return fmt.Errorf("beside the %s, the peak of resident memory has risen from %d to %d MiB", user, before>>20, peak>>20)
		}
	}
	return nil
}

// awaitRounds waits until each worker has begun and finished some rounds, one of them with a large message.
func (s *scene) awaitRounds(ctx context.Context, b *bystanders) error {
	before := b.rounds()
	return s.await(ctx, "the bystander", func() bool {
		for i, n := range b.rounds() {
			if n < before[i]+5 {
				return false
			}
		}
		return true
	})
}

var errServerEnded = errors.New("the server has ended")

func (s *scene) await(ctx context.Context, what string, done func() bool) error {
	for began := time.Now(); ; pause(ctx, 50*time.Millisecond) {
		switch {
		case !s.node.Running():
			return errServerEnded
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case done():
			return nil
		case time.Since(began) > 3*time.Minute:
			return fmt.Errorf("waited 3 minutes for %s", what)
		}
	}
}
