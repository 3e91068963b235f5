package chaos

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
)

// run is one seed. Its methods may be called from several goroutines.
type run struct {
	options
	t       *testing.T
	ctx     context.Context
	dir     string // logs and backups; it stays if the run fails
	journal *os.File

	fleet    *harness.Fleet
	links    *harness.Links
	spared   *harness.Node // no fault ends its process; nil outside a rehearsal
	opened   time.Time     // when all servers had started
	security *security     // nil: no TLS, no permissions
	admin    *admin.Client
	last     atomic.Pointer[client.Status] // the newest one in which the leaders have answered

	checks  []checks
	witness *ledger  // of the store in which faults write
	jobs    *jobBook // of the workload queues, or nil
	cast    cast
	hazards hazards
	docket  docket

	mu struct {
		sync.Mutex
		violations []violation
		counts     map[string]int
		backups    []backup
		broken     map[invariant]bool
	}
}

// violation is a broken promise.
type violation struct {
	of   invariant
	text string
}

func (v violation) String() string { return fmt.Sprintf("VIOLATION %s: %s", v.of, v.text) }

// play does one run, and returns the promises that were broken.
func play(t *testing.T, o options) []violation {
	r := open(t, o)
	r.cast.open(r)
	defer r.cast.close()
	for _, w := range r.workloads {
		before := r.cast.roles()
		r.checks = append(r.checks, w.start(r))
		if r.rehearsal && r.cast.roles() == before {
			r.violate(progress, "workload %s has no role of its own, so nothing shows that it advances", w.name)
		}
	}
	works := r.recovers()
	started := time.Now() // earlier backups may lack what the workloads create
	if works && r.allBroken() && r.beforeUpgrade() && r.rounds(r.time) && r.finishUpgrade() && r.proves() && r.drain() {
		r.cast.close()
		scheduled := r.scheduled(started) // the audit takes messages, so later backups would not agree with the ledgers
		r.audit(r.fleet, "the realm", time.Now(), false)
		for _, c := range r.checks {
			if c.final != nil {
				c.final()
			}
		}
		r.decide(time.Now().Add(time.Hour))
		r.checkBackups(scheduled)
		r.checkAlarms()
		if r.rehearsal {
			r.finishRehearsal()
		} else {
			r.lastFault()
		}
	}
	if r.rehearsal {
		r.checkOccurrences()
	}
	r.cast.close()
	occasions := r.docket.String()
	r.mu.Lock()
	defer r.mu.Unlock()
	var totals []string
	for _, what := range slices.Sorted(maps.Keys(r.mu.counts)) {
		totals = append(totals, fmt.Sprintf("%s %d", what, r.mu.counts[what]))
	}
	t.Logf("%s\n%s", strings.Join(totals, ", "), occasions)
	return slices.Clone(r.mu.violations)
}

// open starts the servers, and applies the definition.
func open(t *testing.T, o options) *run {
	r := &run{options: o, t: t, ctx: t.Context()}
	r.mu.counts, r.mu.broken = map[string]int{}, map[invariant]bool{}
	keep := flag.Lookup("keep").Value.String() // of package harness
	var err error
	if r.dir, err = os.MkdirTemp(keep, fmt.Sprintf("chaos-%d-", o.seed)); err == nil {
		r.journal, err = os.Create(filepath.Join(r.dir, "run.log"))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = r.journal.Close()
		if t.Failed() || keep != "" {
			t.Logf("%s has the logs of the servers, the backups, and run.log with all faults", r.dir)
		} else if err := os.RemoveAll(r.dir); err != nil {
			t.Error(err)
		}
	})
	if o.secure {
		r.security = newSecurity(t, r.dir)
	}
	r.fleet, r.links = harness.NewDisturbed(t, 3)
	r.fleet.Tolerate("may have forgotten", "input/output error", "no space left on device")
	r.startServers(r.fleet, cmp.Or(o.old, o.back, o.program), "")
	r.opened = time.Now()
	r.admin = admin.New(r.connect(r.fleet))
	r.witness = r.ledger("witness")
	ctx, cancel := context.WithTimeout(r.ctx, r.patience)
	defer cancel()
	if err := r.moveLogin(ctx); err != nil {
		t.Fatalf("import a user: %v", err)
	}
	r.skipLaterWorkloads(ctx)
	if _, err := r.admin.ApplyRealm(ctx, r.definition(), "chaos.yaml"); err != nil {
		t.Fatalf("apply the definition: %v", err)
	}
	var watching sync.WaitGroup
	watching.Go(r.watch)
	t.Cleanup(watching.Wait)
	return r
}

// skipLaterWorkloads removes the workloads that need a higher level than the servers of a release have given to the realm.
func (r *run) skipLaterWorkloads(ctx context.Context) {
	if cmp.Or(r.old, r.back, r.program) == "" {
		return
	}
	s, err := r.admin.Status(ctx)
	if err != nil {
		r.t.Fatalf("read the level of the realm: %v", err)
	}
	if r.held && s.Level != 0 {
		r.t.Fatalf("the realm begins at level %d, so it would not rise", s.Level)
	}
	r.workloads = slices.DeleteFunc(slices.Clone(r.workloads), func(w workload) bool {
		later := uint32(w.level) > s.Level
		if later {
			r.t.Logf("the realm has level %d, so the workload %s does not run", s.Level, w.name)
		}
		return later
	})
}

// startServers adds two auxiliary servers to a fleet, and starts all five. A run with sites has eight.
func (r *run) startServers(f *harness.Fleet, program, logPrefix string) {
	f.Add("s4")
	f.Add("s5")
	for r.sites != "" && len(f.Nodes) < 2*siteSize {
		f.Add(fmt.Sprintf("s%d", len(f.Nodes)+1))
	}
	for _, n := range f.Nodes {
		n.Program, n.Log = program, filepath.Join(r.dir, logPrefix+n.Name+".log")
		n.ServesHTTP, n.ServesAMQP, n.ServesAMQPAPI = true, r.hasDoors(), r.hasDoors()
		r.security.equip(n)
		if r.held && f == r.fleet {
			n.Flags = append(n.Flags, holdLevel)
		}
		if r.schedule > 0 && f == r.fleet {
			f.Tolerate("backup failed")
			n.Flags = append(n.Flags, "--backup-to", r.series(), "--backup-every", r.schedule.String(), "--backup-keep", "1000")
		}
	}
	if r.rehearsal && f == r.fleet {
		r.setSpared(f.Nodes[0])
	}
	f.StartAll()
}

// connect returns a client that no fault disturbs.
func (r *run) connect(f *harness.Fleet, opts ...client.Option) *client.Client {
	return f.Client(append(r.security.options(time.Hour), opts...)...)
}

// rng returns the random numbers of one part of the run.
func (r *run) rng(part string) *rand.Rand {
	var seed [32]byte
	copy(seed[:], fmt.Sprint(r.seed, " ", part))
	return rand.New(rand.NewChaCha8(seed))
}

// note writes a line into run.log.
func (r *run) note(format string, args ...any) {
	_, _ = fmt.Fprintln(r.journal, time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (r *run) count(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.counts[what]++
}

// violate reports a broken promise, unless its invariant is off.
func (r *run) violate(of invariant, format string, args ...any) {
	const most = 5 // of one invariant; the totals count all
	if slices.Contains(r.off, of) {
		r.count("unchecked " + string(of))
		return
	}
	v := violation{of, time.Now().Format("15:04:05.000 ") + fmt.Sprintf(format, args...)}
	r.mu.Lock()
	defer r.mu.Unlock()
	key := "violations of " + string(of)
	if r.mu.counts[key]++; r.mu.counts[key] <= most {
		r.note("%v", v)
		r.mu.violations = append(r.mu.violations, v)
	}
}

// violated reports whether one of these promises has been broken.
func (r *run) violated(of ...invariant) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.mu.violations, func(v violation) bool { return slices.Contains(of, v.of) })
}

// givesUp reports whether a violation ends the faults.
func (r *run) givesUp() bool { return !*keepGoingFlag && r.violated(invariants...) }

// breaks reports whether the caller shall break a promise on purpose now. That happens once.
func (r *run) breaks(of invariant) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := slices.Contains(r.broken, of) && !r.mu.broken[of]
	if now {
		r.mu.broken[of] = true
	}
	return now
}

// allBroken waits until the workloads have broken the promises that they shall break.
func (r *run) allBroken() bool {
	return r.await(func(context.Context) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.mu.broken) < len(r.broken) {
			return errNotNow
		}
		return nil
	}) == nil
}

// await calls check until it returns nil, and returns the last error if the patience ends first.
func (r *run) await(check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(r.ctx, r.patience)
	defer cancel()
	var last error
	for began := time.Now(); ; {
		err := check(ctx)
		if err == nil {
			if last != nil && time.Since(began) > r.patience/4 {
				r.note("a wait took %v; its last obstacle was: %v", time.Since(began).Round(time.Second), last)
			}
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		if !sleep(ctx, r.stretch(200*time.Millisecond)) {
			return last
		}
	}
}

// sleep waits, and reports whether ctx still lasts.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err() == nil
}

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

func shuffled[T any](rng *rand.Rand, list []T) []T {
	list = slices.Clone(list)
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}
