//go:build integration

package setup

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/testtier"
)

var (
	firstSeed = flag.Uint64("seed", 1, "seed of the first round of TestKilledDuringSetup")
	rounds    = flag.Uint64("rounds", 3, "its rounds")
)

// points are lines of the servers' logs, in their order, with about the time until the next one. A kill follows a line after a random part
// of that time. So kills reach every step of the setup, also on a slow machine.
var points = []struct {
	line  string
	lasts time.Duration
}{
	{"msg=listening", 400 * time.Millisecond},
	{"the setup has a note", 60 * time.Millisecond}, // the server composes the first definition
	{"realm definition applied", 100 * time.Millisecond},
	{"vhost=billing count=", 100 * time.Millisecond},
	{"the realm is set up", time.Millisecond},
}

// Three servers start together, and die at random points of their setup. No server may ever serve a stranger, and the first ready one must have
// everything. The setup must happen once, and must not undo what users change from that moment on.
func TestKilledDuringSetup(t *testing.T) {
	testtier.Long(t)
	program := harness.Program(t)
	for seed := *firstSeed; seed < *firstSeed+*rounds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { killDuringSetup(t, program, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func killDuringSetup(t *testing.T, program string, random *rand.Rand) {
	ctx, f := t.Context(), fleet.New(program, os.Environ(), t.TempDir(), must(fleet.FreePorts(3)))
	check(f.ServeAMQP(nil))
	f.More = []string{"--setup-user", "admin", "--setup-password-file", file(t, firstPassword), "--setup-definitions", brokerFile(t)}
	var strangers sync.WaitGroup
	t.Cleanup(func() {
		f.Kill()
		strangers.Wait()
		if t.Failed() {
			for _, n := range f.Nodes {
				t.Logf("the log of %s:\n%s", n.Name, must(os.ReadFile(n.Log)))
			}
		}
	})
	for _, n := range f.Nodes {
		n.Died = func(n *fleet.Node, how string) { t.Errorf("%s %s", n.Name, how) }
		check(f.Start(n))
		strangers.Go(func() { askAsStranger(t, n) })
	}
	for _, p := range points {
		skips, delay, choice := random.IntN(3) == 0, time.Duration(random.Int64N(int64(p.lasts))), random.IntN(3)
		some := f.Nodes[random.IntN(3):]
		if skips {
			continue
		}
		writer := awaitLine(t, f, p.line)
		<-time.After(delay)
		victims := [][]*fleet.Node{{writer}, some, f.Nodes}[choice]
		t.Logf("killing %d, %v after %q; %s says: %.80q", len(victims), delay, p.line, writer.Name, get(writer, "/readyz"))
		restart(f, victims)
	}

	first := awaitNode(t, f, "a ready server", func(n *fleet.Node) bool { return strings.HasPrefix(get(n, "/readyz"), "200 ") })
	c := connect(t, first.Client, asAdmin(firstPassword))
	expectQueues(t, c, queues)
	ch := channel(t, must(net.Dial("tcp", first.AMQP)))
	must(ch.QueueDelete("q0", false, false, false))
	check(ch.Confirm(false))
	if !must(ch.PublishWithDeferredConfirm("events", "", false, false, amqp.Publishing{Body: []byte("one pizza")})).Wait() {
		t.Fatal("the message was refused")
	}
	check(admin.New(c).ChangePassword(ctx, "admin", laterPassword))

	restart(f, f.Nodes)
	for _, n := range f.Nodes {
		await(t, n.Name, func() bool { return strings.HasPrefix(get(n, "/readyz"), "200 ") })
	}
	await(t, "the later password", func() bool { // a server may begin with an older view
		return strings.HasPrefix(answer(web.Get("http://"+url.UserPassword("admin", laterPassword).String()+"@"+first.Ops+"/api/v1/users")), "200 ")
	})
	c = connect(t, first.Client, asAdmin(laterPassword), client.WithProxy(client.ProxyAlways))
	expectQueues(t, c, queues-1)
	if revision := must(admin.New(c).GetRealm(ctx, 0)).Revision; revision != 1 {
		t.Errorf("the realm has revision %d", revision)
	}
	ch = channel(t, must(net.Dial("tcp", first.AMQP)))
	for i := 1; i < queues; i++ {
		if q := must(ch.QueueDeclarePassive(fmt.Sprint("q", i), true, false, false, false, nil)); q.Messages != 1 {
			t.Errorf("queue %s has %d messages", q.Name, q.Messages)
		}
	}
}

var web = &http.Client{Transport: &http.Transport{}, Timeout: 10 * time.Second}

func get(n *fleet.Node, path string) string { return answer(web.Get("http://" + n.Ops + path)) }

// askAsStranger repeats a request that an open server would answer, until the test ends.
func askAsStranger(t *testing.T, n *fleet.Node) {
	for tick := time.Tick(10 * time.Millisecond); t.Context().Err() == nil; <-tick {
		if got := get(n, "/api/v1/users"); strings.HasPrefix(got, "200 ") || strings.HasPrefix(got, "404 ") {
			t.Errorf("%s has answered without a login: %s", n.Name, got)
			return
		}
	}
}

func awaitNode(t *testing.T, f *fleet.Fleet, what string, met func(*fleet.Node) bool) *fleet.Node {
	var at int
	await(t, what, func() bool {
		at = slices.IndexFunc(f.Nodes, met)
		return at >= 0
	})
	return f.Nodes[at]
}

// awaitLine returns a server that has logged a line. A kill may have swallowed the line, so a ready server ends the wait too.
func awaitLine(t *testing.T, f *fleet.Fleet, line string) *fleet.Node {
	return awaitNode(t, f, line, func(n *fleet.Node) bool {
		log := string(must(os.ReadFile(n.Log)))
		return strings.Contains(log, line) || strings.Contains(log, " is ready: ")
	})
}

func restart(f *fleet.Fleet, victims []*fleet.Node) {
	for _, n := range victims {
		check(n.Kill())
	}
	for _, n := range victims {
		check(f.Start(n))
	}
}
