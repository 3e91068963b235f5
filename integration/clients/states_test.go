//go:build clients && linux

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// The table of states plays every door in every state that servers have on an ordinary day. Its workers are not careful: they
// keep the defaults of their door, and repeat no refused publish. Each receives a job, publishes a result, and acknowledges the job.
//
// A row has three servers, and one worker for each column. The state begins while each worker is in the middle of its backlog,
// with a job in its hands. A pipeline judges its cell. A new state needs a row in states, and a new door a row in columns.

// state is a row of the table.
type state struct {
	name  string
	begin func(*scene)
	end   func(*scene) // may be nil
	ttl   bool         // the jobs have a time to live
	heap  bool         // it fills the heap, which the rows in virtual time share
	sick  string       // what the status says of the first server, which stays half alive; see states_sick_test.go
	hangs bool         // goroutines wait for mutexes meanwhile, which would stop virtual time
	async bool         // the durability of the cluster
	alone bool         // the realm has one server
	keeps bool         // no connection may close
}

var states = []state{
	{name: "worker crashes", begin: func(s *scene) { s.replaceWorkers(true) }},
	{name: "worker ends", begin: func(s *scene) { s.replaceWorkers(false) }},
	{name: "read-only", begin: func(s *scene) { s.setReadOnly(true) }, end: func(s *scene) { s.setReadOnly(false) }},
	{name: "full store", begin: (*scene).fillStores, end: func(s *scene) { s.define("") }},
	{name: "full store and a stop", begin: (*scene).fillStores, end: func(s *scene) {
		s.restart(0)
		s.define("")
	}},
	{name: "full disk", begin: (*scene).fillDisks, end: func(s *scene) { s.fill(false) }},
	{name: "short of memory", heap: true, begin: (*scene).exhaustMemory, end: func(s *scene) { s.fillMemory(false) }},
	{name: "hung writes", sick: "disk of server s1 hangs", hangs: true, async: true, begin: func(s *scene) { s.hangLeader(faulty.HangWrites) }},
	{name: "hung syncs", sick: "disk of server s1 hangs", hangs: true, begin: func(s *scene) { s.hangLeader(faulty.HangSyncs) }},
	{name: "cut off", sick: "cut off from s2, s3", begin: (*scene).cutLeader},
	{name: "cut off from the leader only", sick: "cut off from the leader s2", begin: func(s *scene) { s.cut(1) }},
	{name: "suspended", begin: (*scene).suspend, end: (*scene).resume},
	{name: "no leader", begin: func(s *scene) { s.kill(1, 2) }, end: func(s *scene) { s.start(1, 2) }},
	{name: "leader moves", begin: func(s *scene) { s.lead("s3") }, end: func(s *scene) { s.lead("s1") }},
	{name: "each server stops", begin: func(s *scene) { s.restart(0) }, end: func(s *scene) { s.restart(1, 2) }},
	{name: "all are killed", begin: func(s *scene) { s.kill(0, 1, 2) }, end: func(s *scene) { s.start(0, 1, 2) }},
	{name: "long outage", ttl: true, begin: func(s *scene) { s.kill(0, 1, 2) }, end: func(s *scene) {
		harness.Pause(s.times().outage)
		s.start(0, 1, 2)
	}},
}

// column is a door with its worker. The worker is either a function, which runs in virtual time, or a program.
type column struct {
	name    string
	run     func(*shift) error // works until the shift ends, or until an error after which a program would connect again
	program []string           // the language and the arguments
	jobs    int
	queue   map[string]any // the arguments of its AMQP queue; nil if it has a durable
	policy  string         // the definition of a policy that this queue gets with its backlog
	polls   bool           // the answer to a receive can be lost. Later jobs then pass its job, which comes as a repeat
}

// manyJobs reach beyond what a leader may deliver without a further entry in its log.
const fewJobs, manyJobs = 80, 1300

const managementAPI = "management API"

var columns = []column{
	{name: "Go subscription", run: (*shift).subscribe, jobs: manyJobs},
	{name: "Merge", run: (*shift).merge, jobs: fewJobs},
	{name: "Take", run: (*shift).take, jobs: fewJobs},
	{name: "plain HTTP", run: (*shift).poll, jobs: fewJobs, polls: true},
	{name: "Python threads", program: []string{"python", "threads"}, jobs: fewJobs, polls: true},
	{name: "Python asyncio", program: []string{"python", "asyncio"}, jobs: fewJobs, polls: true},
	{name: "TypeScript", program: []string{"typescript"}, jobs: fewJobs, polls: true},
	{name: managementAPI, run: (*shift).manage, jobs: fewJobs, queue: map[string]any{}},
	{name: amqpDoor, run: amqpWorker{}.run, jobs: fewJobs, queue: map[string]any{}},
	{name: "AMQP with confirms", run: amqpWorker{confirms: true}.run, jobs: fewJobs, queue: map[string]any{}},
	{name: "AMQP with a second channel", run: amqpWorker{apart: true}.run, jobs: fewJobs, queue: map[string]any{}},
	{name: "AMQP with a second connection", run: amqpWorker{confirms: true}.runOnTwo, jobs: fewJobs, queue: map[string]any{}},
	{
		name: "AMQP with transactions", run: amqpWorker{commits: true}.run, jobs: fewJobs,
		queue: map[string]any{"x-queue-type": "quorum", "x-delivery-limit": 2}, // a refused commit closes the channel, and fails its deliveries
	},
	{name: "AMQP with a policy", run: amqpWorker{confirms: true}.run, jobs: fewJobs, queue: map[string]any{}, policy: `{"max-length":100000}`},
	{name: "AMQP with delayed results", run: amqpWorker{delays: true}.run, jobs: fewJobs, queue: map[string]any{}},
	// Frameworks have defaults of their own.
	{name: "AMQP with a prefetch", run: amqpWorker{prefetch: 10}.run, jobs: manyJobs, queue: map[string]any{}},
	{
		name: "AMQP as the single active consumer", run: amqpWorker{prefetch: 10, standbys: 2}.run, jobs: 300,
		queue: map[string]any{"x-single-active-consumer": true},
	},
	{
		name: "AMQP in batches", run: amqpWorker{prefetch: 100, batches: true}.run, jobs: 300,
		queue: map[string]any{"x-queue-type": "quorum", "x-delivery-limit": 20},
	},
}

// TestStatesInVirtualTime plays the columns whose workers are functions. It needs no installed package. Rows whose disk hangs take real time.
func TestStatesInVirtualTime(t *testing.T) {
	for _, d := range doors {
		if !slices.ContainsFunc(columns, func(c column) bool { return c.name == d.name }) {
			t.Errorf("the door %s has no column", d.name)
		}
	}
	disks := installDisks(t)
	for _, row := range slices.Concat(states, badDiskStates()) {
		t.Run(row.name, func(t *testing.T) {
			limit := faulty.MemoryLimit
			if !row.heap {
				limit = ""
				t.Parallel()
			}
			play := func(t *testing.T) { row.play(t, newVirtualWorld(t, disks, limit, row.hangs, len(row.servers()))) }
			if row.hangs {
				play(t)
			} else {
				testnet.Bubble(t, play)
			}
		})
	}
}

// TestStatesWithProcesses plays the columns of the packages.
func TestStatesWithProcesses(t *testing.T) {
	for _, row := range states {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			row.play(t, newRealWorld(t, row.ttl))
		})
	}
}

// scene is one row under way. Workers prefer the first server, and the second one leads at first.
type scene struct {
	world
	t          *testing.T
	client     *client.Client
	ttl        time.Duration // of the jobs
	pipelines  []*pipeline
	servers    []string
	durability string
	idle       bool // the realm has a second cluster, without traffic
}

func (row state) servers() []string {
	if row.alone {
		return []string{"s1"}
	}
	return []string{"s1", "s2", "s3"}
}

func (row state) play(t *testing.T, w world) {
	s := &scene{world: w, t: t, client: w.connect(), servers: row.servers(), durability: "sync", idle: row.hangs && !row.keeps}
	if row.async {
		s.durability = "async"
	}
	if row.ttl {
		s.ttl = w.times().ttl
	}
	_, functions := w.(*virtualWorld)
	for _, c := range columns {
		if row.hangs {
			c.jobs = min(c.jobs, 300) // they take real time
		}
		if row.keeps {
			c.jobs = min(c.jobs, fewJobs)
		}
		if (c.run != nil) == functions {
			s.pipelines = append(s.pipelines, newPipeline(c))
		}
	}
	s.define("")
	if !row.alone {
		s.lead("s2")
	}
	for _, p := range s.pipelines {
		s.publishJobs(p)
		p.worker = s.hire(p)
		defer p.dismiss(true)
	}
	s.await("each worker to hold a job", func(context.Context) error {
		if i := slices.IndexFunc(s.pipelines, func(p *pipeline) bool { return !p.holding.Load() }); i >= 0 {
			return fmt.Errorf("%s does not: %v", s.pipelines[i].name, s.pipelines[i].lastError.Load())
		}
		return nil
	})
	row.begin(s)
	for _, p := range s.pipelines {
		p.letGo()
	}
	if row.sick != "" {
		defer s.cure()
		if row.hangs {
			defer s.saveMeanwhile()()
		}
		began := time.Now()
		harness.Pause(sickTime)
		s.judge()
		s.checkStalls(began)
		s.checkOperator(row.sick)
		if row.hangs {
			s.checkIdleCluster()
		}
		return
	}
	harness.Pause(w.times().state)
	if row.end != nil {
		row.end(s)
	}
	s.judge()
	if row.keeps {
		s.checkConnections()
	}
}

func (s *scene) await(what string, check func(context.Context) error) {
	s.t.Helper()
	harness.Await(s.t, patience, what, check)
}

// fillStores sets a limit below what the stores have, but above the size of a result. Its jobs fill the virtual host.
func (s *scene) fillStores() {
	_, err := s.client.Publish(s.t.Context(), "results", &message.Message{Body: make([]byte, 32<<10)})
	must(s.t, err)
	s.define(", byte_limit: 32KiB")
}

// define applies the definition, with a limit for the stores of the results.
func (s *scene) define(limit string) {
	var services []string
	for _, name := range s.servers {
		services = append(services, fmt.Sprintf("{name: %s, server: %[1]s}", name))
	}
	text := "realm: tests\namqp: {vhosts: [{name: /, cluster: main" + limit + "}]}\n" + `clusters:
  - name: main
    durability: ` + s.durability + `
    services: [` + strings.Join(services, ", ") + `]
    stores:
      - {name: results, endpoint: true, durables: [{name: all, type: shared}]` + limit + `}
      - name: jobs
        endpoint: true
        durables:
          - {name: idle, type: shared, matcher: '{"to": "nobody"}'}
`
	for _, p := range s.pipelines {
		text += fmt.Sprintf("          - {name: %s, type: shared, matcher: '{\"to\": %[1]q}'}\n", p.source)
	}
	if s.idle {
		text += "  - {name: idle, durability: " + s.durability + ", stores: [{name: notes, endpoint: true}]}\n"
	}
	s.await("the definition", func(ctx context.Context) error {
		_, err := s.client.Admin().ApplyRealm(ctx, []byte(text), "realm.yaml")
		return err
	})
}

func (s *scene) lead(service string) {
	s.await(service+" to lead", func(ctx context.Context) error {
		_, err := admin.New(s.client).LeadCluster(ctx, "main", service)
		return err
	})
}

func (s *scene) setReadOnly(on bool) {
	_, err := admin.New(s.client).SetReadOnly(s.t.Context(), "main", "", on)
	must(s.t, err)
}

func (s *scene) suspend() {
	_, err := admin.New(s.client).SuspendCluster(s.t.Context(), "main")
	must(s.t, err)
}

func (s *scene) resume() { must(s.t, admin.New(s.client).ResumeCluster(s.t.Context(), "main")) }

func (s *scene) restart(servers ...int) {
	for _, i := range servers {
		s.stop(i)
		s.start(i)
	}
}

func (s *scene) fillDisks() {
	s.fill(true)
	s.await("full disks", func(ctx context.Context) error {
		status, err := s.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		c, err := harness.ClusterIn(status, "main")
		if strings.Contains(fmt.Sprint(c.Warnings), "takes no messages now") {
			return nil
		}
		return errors.Join(err, fmt.Errorf("the warnings are %q", c.Warnings))
	})
}

func (s *scene) exhaustMemory() {
	s.fillMemory(true)
	s.await("a shortage of memory", func(ctx context.Context) error {
		status, err := s.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		return harness.HasProblem(status, "its clusters refuse messages")
	})
}

// replaceWorkers ends each worker, and starts another one, as a deployment or a supervisor does.
func (s *scene) replaceWorkers(crash bool) {
	for _, p := range s.pipelines {
		p.dismiss(crash)
	}
	harness.Pause(time.Second)
	for _, p := range s.pipelines {
		p.worker = s.hire(p)
	}
}
