//go:build versions

package versions

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
)

// releases lists all releases, the oldest first.
var releases = []string{"0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"}

var lastRelease = releases[len(releases)-1]

var (
	releasesFolder = flag.String("releases", "", "folder with the program of each release, such as perdure-0.1.0")
	newProgram     = flag.String("new", "", "file of the program perdure of this version")
	allReleases    = flag.Bool("all-releases", false, "also mix and upgrade the servers of the releases before the last one")
)

// programOf returns the file of a release's program.
func programOf(release string) string { return filepath.Join(*releasesFolder, "perdure-"+release) }

// since returns a release and all later ones.
func since(release string) []string { return releases[slices.Index(releases, release):] }

// both begins a test that needs the programs.
func both(t *testing.T) {
	t.Helper()
	if *releasesFolder == "" || *newProgram == "" {
		t.Fatal("-releases and -new must name the programs of all versions; .ci/run versions builds them")
	}
	t.Parallel()
}

// .ci/run has its own list of the releases, from which it builds the programs.
func TestEachProgramIsListed(t *testing.T) {
	both(t)
	programs, err := filepath.Glob(programOf("*"))
	if err != nil || len(programs) != len(releases) {
		t.Errorf("the folder has %v (%v), and the tests know %v; add the new release to the variable releases", programs, err, releases)
	}
}

// mixes marks a test whose realm has servers of a release and of this version, together or in turn.
// Without -all-releases, such a test runs only with the last release.
func mixes(t *testing.T, release string) {
	t.Helper()
	if release != lastRelease && !*allReleases {
		//lint:ignore house make release-check runs these tests
		t.Skipf("servers of release %s need -all-releases", release)
	}
}

// prepare prepares three servers that run a program, and starts none.
func prepare(t *testing.T, program string) *harness.Fleet {
	t.Helper()
	f := harness.New(t, 3)
	for _, n := range f.Nodes {
		n.Program = program
	}
	return f
}

// within is a context for one call.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// result is what a command said.
type result struct {
	code           int
	output, errors string
}

// command returns a command of a program for the servers of a fleet, with more variables.
func command(t *testing.T, program string, f *harness.Fleet, environ []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(within(t, time.Minute), program, args...)
	cmd.Env = append([]string{"HOME=" + t.TempDir(), "PERDURE_CONNECT=" + f.Connect(), "PERDURE_TIMEOUT=30s"}, environ...)
	return cmd
}

// try runs a command of a program with the servers of a fleet.
func try(t *testing.T, program string, f *harness.Fleet, args ...string) result {
	t.Helper()
	return tryWith(t, program, f, nil, args...)
}

// tryWith is try with more variables.
func tryWith(t *testing.T, program string, f *harness.Fleet, environ []string, args ...string) result {
	t.Helper()
	cmd := command(t, program, f, environ, args...)
	var output, problems strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &problems
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("%s: %v", strings.Join(args, " "), err)
	}
	return result{cmd.ProcessState.ExitCode(), output.String(), problems.String()}
}

// run is try for a command that must succeed. It returns the output.
func run(t *testing.T, program string, f *harness.Fleet, args ...string) string {
	t.Helper()
	r := try(t, program, f, args...)
	if r.code != 0 {
		t.Fatalf("%s: exit status %d\n%s%s", strings.Join(args, " "), r.code, r.output, r.errors)
	}
	return r.output
}

// write writes a file of the test, and returns its path.
func write(t *testing.T, name, text string) string {
	t.Helper()
	path := t.TempDir() + "/" + name
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// load starts two publishers to a store, a subscriber of its standard durable and two of
// its shared one.
func load(f *harness.Fleet, h *harness.History, store string) {
	h.Subscribe(f.Client(), store)
	h.Subscribe(f.Client(), store, client.SubscriberName(harness.Worker))
	h.Subscribe(f.Client(), store, client.SubscriberName(harness.Worker))
	h.Publish(f.Client(), store, harness.Load{Rate: 1000, Size: 200})
	h.Publish(f.Client(), store, harness.Load{Rate: 25, Size: 3000})
}
