//go:build clients && linux

package clients

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
)

var (
	only    = flag.String("only", "", "TestPromises plays the cells whose PROMISE/DOOR matches this regular expression")
	program = flag.String("program", "", "TestPromises runs its servers with this program perdure, such as that of a release")
)

// shortLease is the lease and the ack_timeout where a scenario needs their end. All other times follow from it.
const shortLease = 6 * time.Second

// cell is what the manual promises at one door.
type cell struct {
	promise  *promise
	door     door
	says     string
	scenario func(*stage)
}

func (c cell) String() string {
	return c.promise.name + "/" + strings.ReplaceAll(c.door.name, " ", "-")
}

// TestPromises plays each cell of the table in docs/internals/guarantees.md. All share three servers, and each fault.
//
// No door can keep a lease while the machine stands still. After such a stall, broken promises get one more try with longer times.
func TestPromises(t *testing.T) {
	chosen, err := regexp.Compile(*only)
	must(t, err)
	cells := slices.DeleteFunc(readTable(t), func(c cell) bool { return !chosen.MatchString(c.String()) })
	if len(cells) == 0 {
		t.Fatalf("no cell matches %q", *only)
	}
	for lease := shortLease; len(cells) > 0; lease *= 2 {
		t.Run(lease.String(), func(t *testing.T) {
			playing := cells
			cells = nil
			longestStall := watchStalls(t)
			stages := startRig(t, lease, playing).play()
			stall := longestStall()
			for _, s := range stages {
				if s.verdict != "" && stall > lease/3 && lease == shortLease {
					t.Logf("%v gets another try, because the machine stood still for %v: %s", s.cell, stall, s.verdict)
					cells = append(cells, s.cell)
					continue
				}
				t.Run(s.cell.String(), func(t *testing.T) {
					if s.verdict != "" {
						t.Errorf("%s at %s: the manual says %q\n%s", s.promise.text, s.door.name, s.says, s.verdict)
					}
				})
			}
		})
	}
}

// readTable returns the cells of the manual. The table must have each promise and each door, and nothing else.
func readTable(t *testing.T) (cells []cell) {
	const page, corner = "../../docs/internals/guarantees.md", "| promise |"
	text, err := os.ReadFile(page)
	must(t, err)
	_, table, _ := strings.Cut(string(text), "\n"+corner)
	table, _, _ = strings.Cut(corner+table, "\n\n")
	var rows [][]string
	for line := range strings.Lines(table) {
		rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
	}
	if !slices.EqualFunc(rows[0][1:], doors, func(head string, d door) bool { return strings.ReplaceAll(head, "`", "") == d.name }) {
		t.Fatalf("the table of %s has the columns %q; give it one for each of doors", page, rows[0])
	}
	if rows = rows[2:]; len(rows) != len(promises) {
		t.Fatalf("the table of %s has %d promises, and the suite %d", page, len(rows), len(promises))
	}
	for i, row := range rows {
		p := &promises[i]
		if row[0] != p.text || len(row) != 1+len(doors) {
			t.Fatalf("the table of %s has the row %q; want %q, and a cell for each door", page, row, p.text)
		}
		for k, says := range row[1:] {
			c := cell{p, doors[k], says, p.scenarios[says]}
			if cells = append(cells, c); c.scenario == nil {
				t.Fatalf("%v: no scenario shows %q", c, says)
			}
		}
	}
	return cells
}

// watchStalls returns a function that tells the longest time so far in which this process did not run.
func watchStalls(t *testing.T) func() time.Duration {
	answers := make(chan time.Duration)
	go func() {
		var longest time.Duration
		for last, tick := time.Now(), time.Tick(100*time.Millisecond); ; {
			longest, last = max(longest, time.Since(last)), time.Now()
			select {
			case <-tick:
			case answers <- longest:
			case <-t.Context().Done():
				return
			}
		}
	}()
	return func() time.Duration { return <-answers }
}

// rig has the servers of the suite.
type rig struct {
	t                 *testing.T
	lease             time.Duration
	fleet             *harness.Fleet
	client            *client.Client
	token, briefToken string // files
	stages            []*stage
	byDurable         map[string]*stage
	starting          sync.Mutex // a driver
}

func (r *rig) short() int64                 { return r.lease.Milliseconds() }
func (r *rig) clientTimeout() time.Duration { return r.lease * 4 / 3 }
func (r *rig) tokenLife() time.Duration     { return 2 * r.lease }

const promisesRealm = `
realm: tests
security:
  issuers: [{url: %q, audience: perdure, keys: %q}]
  users:
    - {name: worker, allow: [{may: [subscribe, publish, create-durables], endpoints: [%s]}]}
    - {name: admin, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}, {may: [publish, browse], stores: ['*']}]}
clusters:
  - name: main
    services: [{name: s1, server: s1}, {name: s2, server: s2}, {name: s3, server: s3}]
    client_timeout: %v
    election_timeout: %v
    heartbeat: 250ms
    suspend_grace: 1s
    stores:
      - {name: failed, endpoint: true}
      - name: jobs
        durables:
`

// The end of the definition. Earlier releases know only the first form.
const (
	withoutTemplate = "        endpoint: true\n"
	withTemplate    = "        endpoint: {templates: [own]}\n" +
		"        templates: [{name: own, type: shared, own_rules: all, dead_letter_stores: [failed]}]\n"
	virtualHost = "amqp: {vhosts: [{name: /, cluster: main}]}\n"
)

func startRig(t *testing.T, lease time.Duration, cells []cell) *rig {
	r, login := &rig{t: t, lease: lease, byDurable: map[string]*stage{}}, newIssuer(t)
	r.fleet = newFleet(t)
	endpoints, sections := jobsEndpoint, ""
	if slices.ContainsFunc(cells, func(c cell) bool { return c.door.name == amqpDoor }) { // earlier releases lack that door
		r.fleet.ServeAMQP()
		endpoints, sections = jobsEndpoint+", "+amqpStore, virtualHost
	}
	definition := fmt.Sprintf(promisesRealm, issuerURL, login.keys, endpoints, r.clientTimeout(), lease/2)
	define := func(durable, rules string) {
		definition += fmt.Sprintf("          - {name: %s, matcher: '{\"to\": %[1]q}', %s}\n", durable, strings.ReplaceAll(rules, "LEASE", lease.String()))
	}
	define(idleDurable, shared)
	end := withoutTemplate
	for _, c := range cells {
		name := strings.ReplaceAll(c.String(), "/", ".")
		s := &stage{rig: r, cell: c, durables: []string{name, name + ".2"}, changed: make(chan struct{}, 1)}
		if c.promise.rules == dynamic {
			s.durables, end = s.durables[:1], withTemplate
		}
		for _, durable := range s.durables {
			if r.byDurable[durable] = s; c.promise.rules != dynamic {
				define(durable, c.promise.rules)
			}
		}
		r.stages = append(r.stages, s)
	}

	for _, n := range r.fleet.Nodes {
		n.Program = *program
	}
	r.fleet.StartAll()
	var err error
	r.client, err = connectWith(r.fleet.Connect(), write(t, "token", []byte(login.token("admin", time.Hour))))
	must(t, err)
	t.Cleanup(func() { _ = r.client.Close(t.Context()) }) // that has ended, so it does not wait
	_, err = r.client.Admin().ApplyRealm(r.bounded(), []byte(definition+end+sections), "realm.yaml")
	must(t, err)
	r.leader()

	r.token, r.briefToken = write(t, "token", []byte(login.token("worker", time.Hour))), filepath.Join(t.TempDir(), "token")
	r.keepRenewed(login)
	return r
}

// keepRenewed writes a new brief token each second. Servers accept a token for a minute after its end.
func (r *rig) keepRenewed(login issuer) {
	renew := func() {
		token, next := login.token("worker", r.tokenLife()-time.Minute), r.briefToken+".next"
		if err := errors.Join(os.WriteFile(next, []byte(token), 0o600), os.Rename(next, r.briefToken)); err != nil {
			r.t.Error(err)
		}
	}
	renew()
	var renewing sync.WaitGroup
	r.t.Cleanup(renewing.Wait)
	renewing.Go(func() {
		for tick := time.Tick(time.Second); r.t.Context().Err() == nil; <-tick {
			renew()
		}
	})
}

func (r *rig) bounded() context.Context {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	r.t.Cleanup(cancel)
	return ctx
}

// act is a time in which scenarios run side by side: all without a fault, or those of one fault.
type act struct {
	struck, healed chan struct{}
	common         map[string]func() (*puppet, error) // by door; the first call starts the driver
}

// play returns the stages with their verdicts.
func (r *rig) play() []*stage {
	for _, f := range []*fault{nil, leaderMoves, leaderDies, suspension, outage} {
		r.playAct(f)
	}
	return r.stages
}

func (r *rig) playAct(f *fault) {
	a := &act{make(chan struct{}), make(chan struct{}), map[string]func() (*puppet, error){}}
	stages := slices.DeleteFunc(slices.Clone(r.stages), func(s *stage) bool { return s.promise.fault != f })
	for _, s := range stages {
		a.common[s.door.name] = sync.OnceValues(func() (*puppet, error) { return r.startDriver(s.door, r.token) })
	}
	var ready, playing sync.WaitGroup
	ready.Add(len(stages))
	for _, s := range stages {
		s.act, s.ready = a, sync.OnceFunc(ready.Done)
		s.ctx, s.cancel = context.WithCancelCause(r.t.Context())
		playing.Go(s.play)
	}
	if f != nil && len(stages) > 0 {
		ready.Wait()
		end := f.strike(r)
		close(a.struck)
		end()
		r.leader()
		close(a.healed)
	}
	playing.Wait()
	for _, driver := range a.common {
		if p, err := driver(); err == nil {
			p.signal(syscall.SIGKILL)
		}
	}
}

// Faults

// fault strikes once for all promises that name it. strike returns a function that ends it.
type fault struct{ strike func(*rig) (end func()) }

var leaderMoves, leaderDies, suspension, outage = &fault{(*rig).moveLeader}, &fault{(*rig).killLeader}, &fault{(*rig).suspend}, &fault{(*rig).killAll}

// leader waits for one.
func (r *rig) leader() (n *harness.Node) {
	harness.Await(r.t, patience, "a leader", func(ctx context.Context) error {
		status, err := r.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		c, err := harness.ClusterIn(status, "main")
		for _, service := range c.Services {
			if service.Server == c.Leader && service.State == "leader" {
				n = r.fleet.Node(c.Leader)
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the services are %+v", c.Services))
	})
	return n
}

func (r *rig) moveLeader() func() {
	next := r.fleet.Other(r.leader())
	harness.Await(r.t, patience, "the move of the leader", func(ctx context.Context) error {
		_, err := admin.New(r.client).LeadCluster(ctx, "main", next.Name)
		return err
	})
	return func() {}
}

// killLeader first moves the leader to the server that drivers ask first, so that they also lose their connections.
func (r *rig) killLeader() func() {
	first := r.fleet.Nodes[0]
	if r.leader() != first {
		r.moveLeader()()
		harness.Pause(r.lease / 3)
	}
	first.Kill()
	return func() {
		r.leader()
		first.Start()
		first.Ready()
	}
}

func (r *rig) suspend() func() {
	_, err := admin.New(r.client).SuspendCluster(r.bounded(), "main")
	must(r.t, err)
	return func() {
		harness.Pause(r.clientTimeout() + time.Second)
		must(r.t, admin.New(r.client).ResumeCluster(r.bounded(), "main"))
	}
}

func (r *rig) killAll() func() {
	for _, n := range r.fleet.Nodes {
		n.Kill()
	}
	return func() {
		harness.Pause(r.clientTimeout() + time.Second)
		r.fleet.StartAll()
	}
}

// puppet is a driver that runs.
type puppet struct {
	*process
	input io.Writer
}

// startDriver waits until the driver is ready. Drivers start one after the other, because many at once would starve the servers.
func (r *rig) startDriver(d door, tokenFile string) (*puppet, error) {
	r.starting.Lock()
	defer r.starting.Unlock()
	var urls, addresses []string
	for _, n := range r.fleet.Nodes {
		urls, addresses = append(urls, n.URL()), append(addresses, n.AMQP)
	}
	cmd := d.driver()
	cmd.Env = append(cmd.Environ(), grpcVariable+"="+r.fleet.Connect(), httpVariable+"="+strings.Join(urls, ","),
		amqpVariable+"="+strings.Join(addresses, ","), tokenVariable+"="+tokenFile)
	input, err := cmd.StdinPipe()
	must(r.t, err)
	events, output, err := os.Pipe()
	must(r.t, err)
	cmd.Stdout = output
	p, lines := &puppet{start(r.t, cmd), input}, json.NewDecoder(events)
	must(r.t, output.Close())
	defer time.AfterFunc(patience, func() { _ = cmd.Process.Kill() }).Stop() // it may have ended
	if err := lines.Decode(new(event)); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is not ready: %w", cmd, err), events.Close())
	}
	go func() {
		defer events.Close()
		for {
			c := call{by: p}
			if lines.Decode(&c.event) != nil {
				return
			}
			r.byDurable[c.Durable].hear(c)
		}
	}()
	return p, nil
}

// tell writes an order in one piece, so several scenarios may call it at once.
func (p *puppet) tell(o order) error { return json.NewEncoder(p.input).Encode(o) }
