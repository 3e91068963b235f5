package sim

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/cryptotest"

	"github.com/perdure/perdure/internal/testtier"
)

var (
	seedFlag     = flag.Uint64("seed", 1, "the first seed")
	seedsFlag    = flag.Int("seeds", few(8, 3), "how many seeds")
	stepsFlag    = flag.Int("steps", 2000, "steps of a run")
	faultsFlag   = flag.String("faults", "default", "what goes wrong: none, default (a subset drawn from the seed) or all")
	workloadFlag = flag.String("workload", "streams", "the clients: streams, kinds, queues, groups, pieces, defaults, links or sites")
	mutantFlag   = flag.String("mutant", "", "a bug to plant")
	workersFlag  = flag.Int("workers", 1, "processes that share the seeds: seeds of one process run one after the other")
	traceFlag    = flag.Bool("trace", false, "print the last events also of runs in which all is well")
)

var workloads = []Workload{Streams, Kinds, Groups, Queues, Links, Sites, Pieces, Defaults}

// few returns the number of runs: n, or raced with the race detector.
func few(n, raced int) int {
	if underRace {
		return raced
	}
	return n
}

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // runs are short and small
	os.Exit(m.Run())
}

// run runs one seed. Raft draws election timeouts from crypto/rand, which the whole
// process shares.
func run(t *testing.T, o Options) Result {
	cryptotest.SetGlobalRandom(t, o.Seed)
	return Run(o)
}

// TestSim runs seeds. See the flags, and Options.Replay for what a failure says.
func TestSim(t *testing.T) {
	if !slices.Contains(workloads, Workload(*workloadFlag)) {
		t.Fatalf("-workload %s: there are %v", *workloadFlag, workloads)
	}
	if *workersFlag > 1 {
		spread(t, *workersFlag)
		return
	}
	seeds := *seedsFlag
	var seen Seen
	for i := range seeds {
		o := Options{Seed: *seedFlag + uint64(i), Steps: *stepsFlag, Faults: Faults(*faultsFlag), Mutant: Mutant(*mutantFlag), Workload: Workload(*workloadFlag), Verbose: *traceFlag}
		r := run(t, o)
		if r.Err != nil {
			t.Fatalf("seed %d: %v\n%s\nreplay with\n\t%s", o.Seed, r.Err, r.Last, o.Replay())
		}
		seen.Add(r.Seen)
		t.Logf("seed %d: %d of %d messages confirmed, %d entries, %.1f s, hash %016x", o.Seed, r.Confirmed, r.Published, r.Entries, float64(r.Virtual)/1e9, r.Hash)
		if *traceFlag {
			t.Log(r.Last)
		}
	}
	t.Logf("seen:\n%v", seen)
}

// spread runs the seeds in processes of their own.
func spread(t *testing.T, workers int) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	each := (*seedsFlag + workers - 1) / workers
	for n := 0; n < *seedsFlag; n += each {
		cmd := exec.CommandContext(t.Context(), self, "-test.run", "^TestSim$", "-test.timeout", "0", "-faults", *faultsFlag, "-mutant", *mutantFlag, "-workload", *workloadFlag,
			"-steps", strconv.Itoa(*stepsFlag), "-seed", strconv.FormatUint(*seedFlag+uint64(n), 10), "-seeds", strconv.Itoa(min(each, *seedsFlag-n)))
		wg.Go(func() {
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v: %v\n%s", cmd, err, bytes.TrimSpace(out))
			}
		})
	}
	wg.Wait()
}

// The same seed gives the same run, to the last event.
func TestSameSeedSameRun(t *testing.T) {
	hashes := map[uint64]uint64{}
	for seed := uint64(1); seed <= uint64(few(5, 2)); seed++ {
		o := Options{Seed: seed, Steps: 700, Faults: AllFaults, Workload: workloads[seed%4]}
		first, second := run(t, o), run(t, o)
		if first.Hash != second.Hash || fmt.Sprint(first.Err) != fmt.Sprint(second.Err) {
			t.Errorf("seed %d: one run has hash %016x (%v), the next %016x (%v)", seed, first.Hash, first.Err, second.Hash, second.Err)
		}
		if other, ok := hashes[first.Hash]; ok {
			t.Errorf("seeds %d and %d give the same run", seed, other)
		}
		hashes[first.Hash] = seed
	}
}

// A run without faults confirms and delivers everything.
func TestNoFaults(t *testing.T) {
	for seed := uint64(1); seed <= uint64(few(5, 1)); seed++ {
		r := run(t, Options{Seed: seed, Steps: 700, Faults: NoFaults})
		if r.Err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, r.Err, r.Last)
		}
		if r.Confirmed < r.Published*9/10 || r.Published < 100 {
			t.Errorf("seed %d: %d of %d messages confirmed", seed, r.Confirmed, r.Published)
		}
	}
}

// Links repeat nothing after a cut of two hours, and a restored source loses no new message.
func TestLinks(t *testing.T) {
	var seen Seen
	for seed := uint64(1); seed <= uint64(few(16, 8)); seed++ {
		o := Options{Seed: seed, Steps: 1000, Faults: []Faults{NoFaults, AllFaults, AllFaults, DefaultFaults}[seed%4], Workload: Links}
		r := run(t, o)
		if r.Err != nil {
			t.Fatalf("seed %d: %v\n%s\nreplay with\n\t%s", seed, r.Err, r.Last, o.Replay())
		}
		if seed == 1 && run(t, o).Hash != r.Hash {
			t.Error("the same seed gives another run")
		}
		seen.Add(r.Seen)
	}
	for _, e := range []Event{LinkCutForHours, LinkSourceRestored} {
		if seen[e] == 0 {
			t.Errorf("never seen: %v", e)
		}
	}
}

// Switches and lossless promotions keep one history, and no promotion uses an id or a token again.
func TestSites(t *testing.T) {
	for seed := uint64(1); seed <= uint64(few(8, 2)); seed++ {
		o := Options{Seed: seed, Steps: 1000, Faults: []Faults{NoFaults, AllFaults, AllFaults, DefaultFaults}[seed%4], Workload: Sites}
		r := run(t, o)
		if r.Err != nil {
			t.Fatalf("seed %d: %v\n%s\nreplay with\n\t%s", seed, r.Err, r.Last, o.Replay())
		}
		if seed == 1 && run(t, o).Hash != r.Hash {
			t.Error("the same seed gives another run")
		}
	}
}

// seldom lists events that may not happen in a few seeds.
var seldom = map[Event]bool{SessionGivenUp: true}

// The events that the invariants are about must happen in some runs. Otherwise the
// invariants prove little.
func TestSometimes(t *testing.T) {
	testtier.Long(t)
	var seen Seen
	// Some events are rare, and each change of the product moves them to other seeds. So
	// there are more runs while one is missing.
	for seed := uint64(1); seed <= uint64(few(60, 4)) || !underRace && seed <= 500 && len(unseen(&seen)) > 0; seed++ {
		faults := DefaultFaults
		if seed%2 == 0 {
			faults = AllFaults
		}
		o := Options{Seed: seed, Steps: *stepsFlag, Faults: faults}
		if seed > 60 {
			o.Workload = workloadOf(unseen(&seen)[0])
		} else if seed%5 < 2 {
			o.Workload = workloads[seed%3]
		}
		r := run(t, o)
		if r.Err != nil {
			t.Fatalf("seed %d: %v\n%s\nreplay with\n\t%s", o.Seed, r.Err, r.Last, o.Replay())
		}
		seen.Add(r.Seen)
	}
	if events := unseen(&seen); len(events) > 0 && !underRace {
		t.Errorf("never seen: %v", events)
	}
	t.Logf("seen:\n%v", seen)
}

// workloadOf returns a workload in which an event happens.
func workloadOf(e Event) Workload {
	switch {
	case e == TimeCorrected:
		return Kinds
	case e == ChoreLeft:
		return Pieces
	case e >= TemplateRefused:
		return Defaults
	case e >= SiteSwitched:
		return Sites
	case e >= LinkRefused:
		return Links
	case e >= TurnCame:
		return Groups
	case e >= LevelOvertook:
		return Queues
	case e >= MessagePurged:
		return Kinds
	}
	return Streams
}

// unseen returns the events that are missing, except those that are seldom.
func unseen(s *Seen) []Event {
	return slices.DeleteFunc(s.Missing(), func(e Event) bool { return seldom[e] })
}

// found has a seed for each planted bug that finds the bug soon. If a seed no longer
// finds its bug, the test only takes longer, because it tries others.
var found = map[Mutant]uint64{
	DropSessions: 3, KeepSuffix: 112, SecondSession: 4, LoseRelease: 2, RejoinOld: 6, UnknownRefused: 9, DeafQuiet: 8,
	EchoHears: 6, AdoptUnasked: 8, VoteEarly: 6, ReuseReplica: 6, LeastSource: 84, HideResize: 73, OldMessages: 16,
	OldAck: 15, HollowPending: 2, SkipReplayed: 9, LaxTransaction: 3, ForgetHeld: 4, DropInterrupted: 10, LoseExtension: 30,
	HastyLapse: 77, PassWithheld: 19, LowerFirst: 4, ExpireHeld: 9, OtherLineage: 7, NoOrigin: 3, NoGate: 3,
	NoFork: 2, PromoteMinority: 197,
}

// A simulation that finds nothing proves nothing: each planted bug must be
// found within 500 seeds.
func TestMutantsAreCaught(t *testing.T) {
	testtier.Long(t)
	for _, m := range Mutants()[:few(len(Mutants()), 3)] {
		t.Run(string(m), func(t *testing.T) {
			caught := func(seed uint64) bool {
				r := run(t, Options{Seed: seed, Steps: *stepsFlag, Faults: DefaultFaults, Mutant: m, Workload: m.Workload()})
				if r.Err != nil {
					t.Logf("found with seed %d: %.300v", seed, r.Err)
				}
				return r.Err != nil
			}
			if seed, ok := found[m]; ok && caught(seed) {
				return
			}
			for seed := uint64(1); seed <= 500; seed++ {
				if caught(seed) {
					return
				}
			}
			t.Error("not found within 500 seeds")
		})
	}
}
