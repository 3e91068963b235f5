package chaos

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

var (
	timeFlag      = flag.Duration("time", 0, "how long the faults of each seed last; without it, TestChaos does nothing")
	seedFlag      = flag.Uint64("seed", 1, "the first seed")
	seedsFlag     = flag.Uint64("seeds", 1, "how many seeds run, one after the other")
	modeFlag      = flag.String("mode", "", "memory, async or sync; by default the seeds take turns")
	tlsFlag       = flag.String("tls", "", "on or off: clients use TLS and tokens that expire; by default every fourth seed does")
	sitesFlag     = flag.String("sites", "", "sync or async: the clusters have a standby site of that kind")
	programFlag   = flag.String("program", "", "the program perdure for servers and commands; by default the servers are this test, and their disks and clocks can fail")
	commandFlag   = flag.String("command", "", "the program perdure for commands; by default -program, or the test builds it")
	oldFlag       = flag.String("old", "", "the program of the previous release: the servers begin with it, and are upgraded during the run")
	backFlag      = flag.Bool("back", false, "with -old: the servers also go back to that release")
	heldFlag      = flag.Bool("held", false, "with -old: the realm begins at level 0, and rises during the upgrade; only the workloads of that level run")
	packagesFlag  = flag.Bool("packages", false, "add the workload packages, which needs Python and Node.js; see make chaos-packages")
	scheduleFlag  = flag.Duration("backup-every", 0, "the servers back up the realm at this interval, and these backups are checked; not with -old")
	faultsFlag    = flag.String("faults", "", "only these faults, with commas; -NAME leaves one out; routine stands for those of maintenance")
	workloadsFlag = flag.String("workloads", "", "only these workloads, with commas; -NAME leaves one out")
	offFlag       = flag.String("off", "", "invariants that are not checked, with commas")
	slowFlag      = flag.Int("slow", 1, "for a busy machine: the pauses of actors, the times of Raft and the timeouts of commands are that many times as long")
	paceFlag      = flag.Int("pace", 1, "for a small machine: the short pauses of actors are that many times as long, and clients restart less often")
	rehearsalFlag = flag.Bool("rehearsal", false, "with -sites: each fault must occur three times, and a server must not leak; see make rehearsal")
	keepGoingFlag = flag.Bool("keep-going", false, "the faults continue after a violation, so that one long run shows several")
	patienceFlag  = flag.Duration("patience", 2*time.Minute, "how long the realm may take to heal")
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(footprintVariable); dir != "" {
		go serveFootprints(dir)
	}
	harness.Main(m)
}

// options describe one run.
type options struct {
	seed                  uint64
	time, patience        time.Duration
	slow                  int // see stretch
	pace                  int // see paced
	rehearsal             bool
	mode                  string
	sites                 string // the key standby; "": the realm has no sites
	secure                bool
	program, command, old string
	back                  string        // instead of old: the release with which the servers begin and end
	held                  bool          // the servers of old keep the realm at level 0
	packages              string        // the folder of installPackages
	schedule              time.Duration // of backups by the servers; 0: they make none
	faults                []fault
	workloads             []workload
	off                   []invariant
	broken                []invariant // the workloads break these promises on purpose
}

// stretch returns a time as -slow makes it.
func (o *options) stretch(d time.Duration) time.Duration { return d * time.Duration(max(o.slow, 1)) }

// seldom returns the time between events that restart a client, as -pace makes it. A start costs as much as hundreds of calls.
func (o *options) seldom(d time.Duration) time.Duration { return d * time.Duration(max(o.pace/4, 1)) }

func TestChaos(t *testing.T) {
	o := fromFlags(t)
	if o.time == 0 {
		//lint:ignore house the run is too long for go test ./...
		t.Skip("needs -time; see make chaos")
	}
	if o.command = commandProgram(t); *packagesFlag {
		o.packages = installPackages(t)
	}
	chosen := o.workloads
	for o.seed = *seedFlag; o.seed < *seedFlag+*seedsFlag; o.seed++ {
		if o.mode = *modeFlag; o.mode == "" {
			o.mode = []string{"memory", "sync", "async"}[o.seed%3]
		}
		o.secure = *tlsFlag == "on" || *tlsFlag == "" && o.seed%4 == 2 && !o.held // the users of a run with TLS need level 3
		o.workloads = runnable(chosen, o.secure)
		t.Run(fmt.Sprintf("%d-%s", o.seed, o.mode), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("to run this seed again:\n%s", replayCommand(o.seed))
				}
			})
			for _, v := range play(t, o) {
				t.Error(v)
			}
		})
	}
}

// runnable returns the workloads that a seed can run. Only a run with TLS has users.
func runnable(chosen []workload, secure bool) []workload {
	return slices.DeleteFunc(slices.Clone(chosen), func(w workload) bool { return !secure && (w.name == named.name || w.name == rotation.name) })
}

func TestARunWithTLSHasTheUserWithPatterns(t *testing.T) {
	if *workloadsFlag != "" {
		return // that flag leaves workloads out
	}
	for _, secure := range []bool{false, true} {
		has := slices.ContainsFunc(runnable(fromFlags(t).workloads, secure), func(w workload) bool { return w.name == named.name })
		if has != secure {
			t.Errorf("TLS is %v, and the run has the workload %s: %v", secure, named.name, has)
		}
	}
}

// TestBrokenPromisesAreReported checks the checker. The workloads break promises on purpose.
func TestBrokenPromisesAreReported(t *testing.T) {
	testtier.Long(t)
	broken := []invariant{
		noLoss, storedOnce, linearizable, tokensRise, noFork, sumIsZero, exactlyOnce, doneOrDead, notEarly, replyMatches,
		staysWithHolder, keyInOneHandler, noFailedDelivery, locksAreKept, onlyPoisonDies, otherKeysFlow, delayInFull, notExpired,
	}
	found := play(t, options{
		seed: 1, mode: "async", patience: *patienceFlag, command: commandProgram(t), broken: broken,
		workloads: []workload{plain, registers, fenced, bank, pipeline, jobs, timed, requests, steady},
	})
	for _, want := range broken {
		if i := slices.IndexFunc(found, func(v violation) bool { return v.of == want }); i < 0 {
			t.Errorf("the run does not report %s", want)
		} else {
			t.Log(found[i])
		}
	}
	for _, v := range found {
		if !slices.Contains(broken, v.of) {
			t.Errorf("the run also reports %v", v)
		}
	}
}

func fromFlags(t *testing.T) options {
	o := options{time: *timeFlag, patience: *patienceFlag, slow: *slowFlag, sites: *sitesFlag, program: *programFlag, old: *oldFlag}
	o.pace, o.rehearsal = *paceFlag, *rehearsalFlag
	if o.rehearsal && (o.sites == "" || o.old != "") {
		t.Fatal("-rehearsal needs -sites, without -old")
	}
	if *backFlag {
		if o.old, o.back = "", o.old; o.back == "" {
			t.Fatal("-back needs -old")
		}
	}
	o.held = *heldFlag
	if o.held && o.old == "" {
		t.Fatal("-held needs -old, without -back")
	}
	if o.schedule = *scheduleFlag; o.schedule > 0 && *oldFlag != "" {
		t.Fatal("-backup-every does not work with -old")
	}
	var routine []string
	for _, f := range faults {
		if f.routine {
			routine = append(routine, f.name)
		}
	}
	o.faults = choose(t, faults, func(f fault) string { return f.name }, strings.ReplaceAll(*faultsFlag, "routine", strings.Join(routine, ",")))
	o.faults = slices.DeleteFunc(o.faults, func(f fault) bool {
		if o.rehearsal {
			return f.inside && o.program != ""
		}
		return f.onlySites && o.sites == "" || f.notSites && o.sites != ""
	})
	// The disks and clocks of a release cannot fail, it survives no damaged or older disk, and a level that it lacks would close the way back.
	o.faults = slices.DeleteFunc(o.faults, func(f fault) bool {
		return o.back != "" && (f.inside || f.notOld || f.name == raiseLevel.name)
	})
	known := workloads
	if o.held {
		known = []workload{plain, pipeline, bank, registers, keyed, fenced, timed, history, values, rows}
	}
	o.workloads = choose(t, known, func(w workload) string { return w.name }, *workloadsFlag)
	o.workloads = slices.DeleteFunc(o.workloads, func(w workload) bool { return w.name == packages.name && !*packagesFlag })
	if !slices.ContainsFunc(o.workloads, func(w workload) bool { return w.name == packages.name }) {
		o.faults = slices.DeleteFunc(o.faults, func(f fault) bool { return f.name == killWorker.name })
	}
	if *packagesFlag && *oldFlag != "" || len(o.workloads) == 0 {
		t.Fatal("the workload packages needs -packages, without -old")
	}
	if *offFlag != "" {
		o.off = choose(t, invariants, func(i invariant) string { return string(i) }, *offFlag)
	}
	if !slices.Contains([]string{"", "memory", "async", "sync"}, *modeFlag) || !slices.Contains([]string{"", "on", "off"}, *tlsFlag) {
		t.Fatal("-mode is memory, async or sync, and -tls is on or off")
	}
	if o.sites != "" && (o.sites != "sync" && o.sites != "async" || o.old != "") {
		t.Fatal("-sites is sync or async, and with -old it needs -back")
	}
	return o
}

// choose returns the items that a list names. If the list only leaves items out, it returns all others.
func choose[T any](t *testing.T, all []T, name func(T) string, list string) []T {
	var names, only, without []string
	for _, item := range all {
		names = append(names, name(item))
	}
	for word := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		bare, minus := strings.CutPrefix(word, "-")
		switch {
		case !slices.Contains(names, bare):
			t.Fatalf("%q is not one of %s", bare, strings.Join(names, ", "))
		case minus:
			without = append(without, bare)
		default:
			only = append(only, bare)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(item T) bool {
		return slices.Contains(without, name(item)) || only != nil && !slices.Contains(only, name(item))
	})
}

// commandProgram returns the program that runs commands such as status --check.
func commandProgram(t *testing.T) string {
	for _, given := range []string{*commandFlag, *programFlag} {
		if given != "" {
			return given
		}
	}
	return harness.Program(t)
}

func replayCommand(seed uint64) string {
	command := fmt.Sprintf("go test ./integration/chaos -run 'TestChaos$' -count 1 -timeout 0 -v -seed %d", seed)
	if *packagesFlag {
		command = "integration/clients/run exec " + command
	}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") && f.Name != "seed" && f.Name != "seeds" {
			command += fmt.Sprintf(" -%s=%s", f.Name, f.Value)
		}
	})
	return command
}
