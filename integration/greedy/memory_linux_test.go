//go:build integration && disks

package greedy

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	perdure "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

var allBacklogs = flag.Bool("backlogs", false, "fill the memory of capped servers in all ways, and not only in the cheapest")

// stepTime only ends a step that hangs. The test logs how long each step took.
const stepTime = 20 * time.Minute

const backlogRealm = `
realm: tests
amqp: {vhosts: [{name: /, cluster: main}]}
clusters:
  - name: main
    durability: %s
    election_timeout: 3s # on a busy machine, bulk transactions make long turns
    services: [{name: s1, server: s1}, {name: s2, server: s2}, {name: s3, server: s3, weight: 0}]
    stores:
      - {name: backlog, endpoint: true, maps: shared, durables: [{name: forgotten, type: %s}]} # publishers fill a map
      - {name: results, endpoint: true}
      - {name: small, endpoint: true, durables: [{name: kept, type: shared}]}
`

// TestBacklogUnderMemoryCap forgets a durable on servers with default settings, until they refuse. It then does
// all that an operator may need in that state. The harness fails the test if the kernel ends a server.
func TestBacklogUnderMemoryCap(t *testing.T) {
	for i, b := range backlogs {
		if i > 0 && !*allBacklogs {
			return
		}
		t.Run(b.name, func(t *testing.T) {
			f := startCapped(t, fmt.Sprintf(backlogRealm, b.durability, b.durable), b.caps...)
			if f == nil {
				return
			}
			r := &backlogRun{cappedFleet: f, backlog: b, backup: filepath.Join(t.TempDir(), "backup")}
			r.step("fill until the warning", r.fillUntilWarning)
			r.step("fill until the refusal", r.fillUntilRefusal)
			r.step("ask each door", r.askDoors)
			r.step("publish beside it", r.publishBeside)
			r.step("back up", r.backUp)
			r.step("empty a member", r.emptyMember)
			r.step("kill all", r.killAll)
			r.step("restore", r.restore)
			r.step("fill again", r.fillUntilRefusal)
			r.step("drain", r.drainUntilRoom)
			r.step("fill again", r.fillUntilRefusal)
			r.step("purge", func() { b.purge(r) })
			r.step("publish again", r.awaitRoom)
			if b.name == "delays" {
				r.step("restore with less", r.refuseRestore)
			}
		})
	}
}

// TestAutomaticKeysUnderMemoryCap publishes as the packages for Python and TypeScript do. No message stays.
func TestAutomaticKeysUnderMemoryCap(t *testing.T) {
	const publishers, each = 500, 10_000
	const definition = `{realm: tests, amqp: {vhosts: [{name: /, cluster: main}]}, clusters: [{name: main, durability: async, stores: [
  {name: e0, endpoint: true}, {name: e1, endpoint: true}, {name: e2, endpoint: true}, {name: e3, endpoint: true}]}]}`
	if !*allBacklogs {
		t.Log("this test needs -backlogs")
		return
	}
	f := startCapped(t, definition, 256)
	if f == nil {
		return
	}
	f.step("publish", func() {
		f.check(atOnce(publishers, func(p int) (err error) {
			for i := 0; i < each && err == nil; i++ {
				key := fmt.Sprintf("perdure-auto:%d:%d", time.Now().UnixMilli(), p*each+i)
				_, err = f.client.TxOnce(key).NoWait().Publish(fmt.Sprint("e", p%4), &message.Message{}).Commit(f.ctx)
			}
			return err
		}))
	})
}

// atOnce calls do n times concurrently, and returns one of the errors.
func atOnce(n int, do func(i int) error) (first error) {
	var all sync.WaitGroup
	var once sync.Once
	for i := range n {
		all.Go(func() {
			if err := do(i); err != nil {
				once.Do(func() { first = err })
			}
		})
	}
	all.Wait()
	return first
}

// cappedFleet has servers in control groups of their own.
type cappedFleet struct {
	*harness.Fleet
	t       *testing.T
	program string
	groups  []*capped
	client  *perdure.Client
	ctx     context.Context // of the step
}

// startCapped starts a server for each cap, in MiB. It returns nil if the machine allows no control groups.
func startCapped(t *testing.T, definition string, caps ...int) *cappedFleet {
	f := &cappedFleet{t: t, program: harness.Program(t)}
	for _, mib := range caps {
		c := newCapOf(t, f.program, mib<<20)
		if c.how != byGroup {
			t.Logf("NOT RUN: servers at the end of their memory; this machine allows only %s", c.how)
			return nil
		}
		f.groups = append(f.groups, c)
	}
	f.Fleet = harness.New(t, len(caps))
	f.Tolerate("short of memory")
	for i, n := range f.Nodes {
		n.Program, n.ServesAMQPAPI = f.groups[i].script, true
	}
	f.ServeHTTP()
	f.ServeAMQP()
	f.StartAll()
	f.Apply(definition)
	f.client = f.Client()
	return f
}

// step runs a part of a test, and logs its time and the memory of each server.
func (f *cappedFleet) step(name string, do func()) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), stepTime)
	defer cancel()
	f.ctx = ctx
	began := time.Now()
	do()
	text := fmt.Sprintf("%-22s %5.1f s", name, time.Since(began).Seconds())
	for i, n := range f.Nodes {
		text += fmt.Sprintf("; %s: data %2.0f %%, peak %d MiB", n.Name, 100*f.share(n), f.groups[i].peak()>>20)
	}
	f.t.Log(text)
}

func (f *cappedFleet) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// run runs the program.
func (f *cappedFleet) run(args ...string) (code int, output string) {
	cmd := exec.CommandContext(f.ctx, f.program, append(args, "--connect", f.Connect(), "--timeout", "2m")...)
	cmd.Env = []string{"XDG_CONFIG_HOME=" + f.t.TempDir()}
	out, err := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), fmt.Sprintf("%s(%v)", out, err)
}

// command is run for a known exit code.
func (f *cappedFleet) command(wantCode int, args ...string) string {
	f.t.Helper()
	code, out := f.run(args...)
	if code != wantCode {
		f.t.Fatalf("perdure %s: want the code %d: %s", args[0], wantCode, out)
	}
	return out
}

// fetch returns the body of the answer to an HTTP request.
func (f *cappedFleet) fetch(method, url, body string) string {
	f.t.Helper()
	request := must(http.NewRequestWithContext(f.ctx, method, url, strings.NewReader(body)))
	request.Header.Set("Accept-Encoding", "identity")
	request.Close = true // servers restart
	answer, err := http.DefaultClient.Do(request)
	f.check(err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	f.check(err)
	return string(text)
}

var memoryMetric = regexp.MustCompile(`\nperdure_memory_(used|limit)_bytes\S* (\S+)`)

// share returns the figure that the alert PerdureMemoryLow compares with 0.4.
func (f *cappedFleet) share(n *harness.Node) float64 {
	f.t.Helper()
	values := map[string]float64{}
	for _, m := range memoryMetric.FindAllStringSubmatch(f.fetch(http.MethodGet, "http://"+n.Ops+"/metrics", ""), -1) {
		values[m[1]] = must(strconv.ParseFloat(m[2], 64))
	}
	return values["used"] / values["limit"]
}

// backlogRun is one case of TestBacklogUnderMemoryCap. Its methods without arguments are the steps.
type backlogRun struct {
	*cappedFleet
	backlog
	backup string
	sent   int    // messages, also refused ones
	saved  uint64 // pending messages at the backup
}

// fillUntilWarning fails at a refusal. A server may pass the threshold only with its buffers, so the step fills until the warning lasts.
func (r *backlogRun) fillUntilWarning() {
	for !r.anyAbove(0.42) || !r.warns("status", "--check") || !r.warns("doctor") {
		r.check(r.fill(r))
	}
}

// warns reports whether a command names the memory and the store, and asks for attention.
func (r *backlogRun) warns(args ...string) bool {
	code, out := r.run(args...)
	out = strings.Join(strings.Fields(out), " ")
	return code == 4 && strings.Contains(out, "is short of memory") && strings.Contains(out, "store "+r.store+" takes about")
}

func (r *backlogRun) anyAbove(share float64) bool {
	for _, n := range r.Nodes {
		if r.share(n) >= share {
			return true
		}
	}
	return false
}

// refused reports whether a text is the refusal of the large store.
func (r *backlogRun) refused(text string) bool {
	return regexp.MustCompile("store " + r.store + " takes no messages now: server s. is short of memory").MatchString(text)
}

// fillUntilRefusal returns when the store refuses a second portion, after the servers have freed their buffers.
func (r *backlogRun) fillUntilRefusal() {
	for refusals := 0; refusals < 2; {
		switch err := r.fill(r); {
		case err == nil:
			refusals = 0
		case !r.refused(err.Error()):
			r.t.Fatalf("the refusal is %v", err)
		default:
			refusals++
			harness.Pause(time.Duration(2-refusals) * 3 * time.Second)
		}
	}
}

func (r *backlogRun) askDoors() {
	if r.store != "backlog" {
		return // only AMQP reaches a queue, and it has answered
	}
	for door, ask := range map[string]func() string{
		"HTTP": func() string {
			return r.fetch(http.MethodPost, r.Nodes[1].URL()+"/v1/endpoints/backlog/messages?timeout=2s", `{"messages": [{"key": "k", "body": "x"}]}`)
		},
		"AMQP": func() string { return fmt.Sprint(r.publishOverAMQP("perdure:backlog", "k", 1)) },
	} {
		harness.Await(r.t, time.Minute, door+" to name the store", func(context.Context) error {
			answer := ask()
			if r.refused(answer) {
				return nil
			}
			r.fillUntilRefusal() // a server may have freed a cache meanwhile
			return errors.New(answer)
		})
	}
}

// publishBeside publishes to a small store. On a busy machine, the filling may have passed the stage at which all stores refuse.
func (r *backlogRun) publishBeside() {
	tenth := int(r.pending() / 10)
	for n := tenth; r.anyAbove(0.58); n += tenth {
		r.drain(r, n)
		harness.Pause(3 * time.Second) // until the servers have measured again
	}
	_, err := r.client.Publish(r.ctx, "small", &message.Message{})
	r.check(err)
}

// pending returns the number of messages in the large store's largest durable.
func (r *backlogRun) pending() (most uint64) {
	for _, st := range r.Cluster("main").Stores {
		for _, d := range st.Durables {
			if st.Name == r.store {
				most = max(most, d.Pending)
			}
		}
	}
	return most
}

func (r *backlogRun) backUp() {
	r.saved = r.pending()
	r.t.Logf("the durable has %d messages", r.saved)
	r.command(0, "backup", r.backup)
}

func (r *backlogRun) emptyMember() {
	n := r.Nodes[2]
	n.Kill()
	n.Wipe()
	n.Start()
	harness.Await(r.t, stepTime, "the empty member to be ready", n.Readyz)
	r.AwaitState("main", n, "follower")
}

func (r *backlogRun) killAll() {
	for _, n := range r.Nodes {
		n.Kill()
	}
	r.StartAll()
	if r.durability != "memory" {
		r.wantSaved()
	}
}

func (r *backlogRun) emptyAll() {
	for _, n := range r.Nodes {
		n.Kill()
		n.Wipe()
	}
	r.StartAll()
}

// refuseRestore gives a follower a limit that is too small for the load.
func (r *backlogRun) refuseRestore() {
	r.Nodes[2].SetVariable("PERDURE_MEMORY_LIMIT=190MiB")
	r.emptyAll()
	if out := r.command(1, "restore", r.backup); !strings.Contains(out, "memory") || !strings.Contains(out, "s3") {
		r.t.Errorf("the restore says: %s", out)
	}
}

func (r *backlogRun) restore() {
	r.emptyAll()
	r.command(0, "restore", r.backup)
	r.client = r.Client()
	r.wantSaved()
}

func (r *backlogRun) wantSaved() {
	if got := r.pending(); got < r.saved || got == 0 {
		r.t.Fatalf("the durable has %d messages, want %d", got, r.saved)
	}
}

// drainUntilRoom drains half of the backlog, and less of a very long one. The refusal ends below 45 % of the limit.
// A fast publisher can reach 66 % before the refusal begins, and draining a third would then leave about 46 %.
func (r *backlogRun) drainUntilRoom() {
	r.drain(r, int(min(r.pending()/2, 1_500_000)))
	r.awaitRoom()
}

func (r *backlogRun) awaitRoom() {
	harness.Await(r.t, 2*time.Minute, "publishing to continue", func(context.Context) error {
		if err := r.fill(r); err != nil {
			return fmt.Errorf("%w; the data of s3 takes %.0f %%", err, 100*r.share(r.Nodes[2]))
		}
		return nil
	})
}
