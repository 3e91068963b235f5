//go:build integration

package storm

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

var (
	seedFlag   = flag.Uint64("seed", 1, "the first seed")
	seedsFlag  = flag.Uint64("seeds", 2, "how many seeds")
	faultsFlag = flag.String("faults", "", "only these faults, with commas between them")
	tailFlag   = flag.Int("tail", 150, "how many lines of the servers' logs a failure prints")
)

const (
	// patience is the virtual time in which each awaited thing must happen.
	patience = 3 * time.Minute
	// enough is the number of seeds in which each fault must take effect.
	enough = 20
)

// TestStorms runs one storm for each seed.
func TestStorms(t *testing.T) {
	table, only := faults, ""
	if *faultsFlag != "" {
		names := strings.Split(*faultsFlag, ",")
		table, only = slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !slices.Contains(names, f.name) }), " -faults "+*faultsFlag
		if len(table) != len(names) {
			t.Fatalf("-faults %s: faults_test.go lacks one of these", *faultsFlag)
		}
	}
	effects, ran := map[string]int{}, 0
	for seed := *seedFlag; seed < *seedFlag+*seedsFlag; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := run(t, seed, table)
			if len(s.mu.problems) > 0 {
				t.Fatalf("seed %d:\n%s\nrepeat it with\n\tgo test -tags integration ./integration/storm -run TestStorms -seed %[1]d -seeds 1 -count 10%[3]s", seed, s.report(), only)
			}
			t.Logf("seed %d:\n%s", seed, strings.Join(s.mu.steps, "\n"))
			for name, n := range s.mu.effects {
				effects[name] += n
			}
			ran++
		})
	}
	t.Logf("took effect: %v", effects)
	for _, f := range table {
		if ran >= enough && effects[f.name] == 0 {
			t.Errorf("the fault %s never took effect", f.name)
		}
	}
}

// An operator deletes confirmed messages, and tells the ledger nothing.
func TestPlantedLossIsNoticed(t *testing.T) {
	testtier.Long(t)
	s := run(t, 1, []fault{{name: "purge", do: func(u *turn) bool {
		return u.await("the first message is deleted", func(ctx context.Context) error {
			return failure(u.admin.PurgeStore(ctx, stores[0], 1))
		})
	}}})
	if len(s.mu.problems) != 1 || !strings.Contains(s.mu.problems[0], "is lost") {
		t.Errorf("the storm reports:\n%s", s.report())
	}
}

// storm is one run. Any goroutine of its bubble may use it.
type storm struct {
	ctx    context.Context // ends at the first problem
	cancel context.CancelFunc
	began  time.Time
	layout
	net      *testnet.Network
	nodes    []*node
	operator *client.Client
	admin    *admin.Client
	ledger   *ledger
	tokens   [resources]token
	ahead    atomic.Int64 // of the servers' wall clocks
	resumed  atomic.Int32 // counts the ends of suspensions, which may be too short for a client to see
	restored atomic.Bool  // a server has returned from an older copy of its directory
	calm     token        // while a fault holds it, no other one begins
	active   atomic.Int32 // the faults under way

	mu struct {
		sync.Mutex
		problems, steps, logs []string
		effects               map[string]int
		breaks                []*linkFault
	}
}

// run runs a storm with faults from a table, and returns it when all its goroutines have ended.
func run(t *testing.T, seed uint64, table []fault) *storm {
	s := &storm{}
	s.mu.effects = map[string]int{}
	testnet.Bubble(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(seed, 0x5702))
		// The seeds take turns with the first fault, so that each fault comes often.
		first := table[seed%uint64(len(table))]
		s.ctx, s.cancel = context.WithCancel(t.Context())
		s.began, s.layout, s.net, s.ledger = time.Now(), drawLayout(rng, first), testnet.New(), newLedger()
		s.calm = newToken()
		defer s.close()
		if s.step("%+v", s.layout); !s.open(t.TempDir()) {
			return
		}
		finish := s.startClients(rng)
		defer finish()
		s.blow(rng, first, slices.DeleteFunc(slices.Clone(table), func(f fault) bool { return !f.fits(s.layout) }))
		if s.step("the faults have ended"); s.heals() != nil {
			s.step("the realm is healthy")
		}
		if s.proofs() > 0 && !s.restored.Load() {
			s.failf("a server takes its data for a copy from the past, and no fault has restored one")
		}
	})
	return s
}

// A storm has faultsInStorm faults. They begin within the time onset, unless they wait for a resource.
const (
	faultsInStorm = 10
	onset         = 15 * time.Second
)

// blow causes the faults, and waits for their ends.
func (s *storm) blow(rng *rand.Rand, f fault, table []fault) {
	var wg sync.WaitGroup
	for range faultsInStorm {
		u := &turn{storm: s, fault: f, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
		wg.Go(func() {
			if u.sleep(time.Second + u.upTo(onset)); u.take() {
				s.count(u.name)
			}
		})
		f = pick(rng, table)
	}
	wg.Wait()
}

// await repeats try until it succeeds, and reports whether it did. Otherwise the storm has failed.
func (s *storm) await(what string, try func(context.Context) error) bool {
	for end := time.Now().Add(patience); s.ctx.Err() == nil; s.sleep(time.Second / 2) {
		ctx, cancel := context.WithTimeout(s.ctx, 20*time.Second)
		err := try(ctx)
		cancel()
		if err == nil {
			return true
		}
		if time.Now().After(end) {
			s.failf("waited %v until %s: %v", patience, what, err)
		}
	}
	return false
}

func (s *storm) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.ctx.Done():
	}
}

// note adds a line to a list of the report. Lines after the first problem would only hide it.
func (s *storm) note(list *[]string, line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.problems) == 0 {
		*list = append(*list, fmt.Sprintf("%8.3f %s", time.Since(s.began).Seconds(), line))
	}
}

func (s *storm) step(format string, args ...any) { s.note(&s.mu.steps, fmt.Sprintf(format, args...)) }

// failf records a problem, and ends the storm.
func (s *storm) failf(format string, args ...any) {
	s.note(&s.mu.problems, fmt.Sprintf(format, args...))
	s.cancel()
}

// count records that something took effect.
func (s *storm) count(effect string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.effects[effect]++
}

// report describes a storm that has ended.
func (s *storm) report() string {
	return strings.Join(slices.Concat(
		[]string{"the end of the logs:"}, s.mu.logs[max(0, len(s.mu.logs)-*tailFlag):],
		[]string{"the steps:"}, s.mu.steps,
		[]string{"the problem:"}, s.mu.problems), "\n")
}

// token is a lock. A goroutine that waits for a sync.Mutex would stop the clock of the bubble.
type token chan struct{}

func newToken() token   { return make(token, 1) }
func (t token) lock()   { t <- struct{}{} }
func (t token) unlock() { <-t }

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

func shuffled[T any](rng *rand.Rand, list []T) []T {
	list = slices.Clone(list)
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func failure[T any](_ T, err error) error { return err }
