//go:build versions

package versions

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
)

// The last release, and its newest level.
const (
	lastRelease = "0.6.0"
	lastLevel   = 4
)

var (
	oldProgram = flag.String("old", "", "file of the program perdure of the last release")
	newProgram = flag.String("new", "", "file of the program perdure of this version")
)

// both begins a test that needs the programs.
func both(t *testing.T) {
	t.Helper()
	if *oldProgram == "" || *newProgram == "" {
		t.Fatal("-old and -new must name the programs of both versions; .ci/run versions builds them")
	}
	t.Parallel()
}

// .ci/run names the last release, too, and builds its program.
func TestOldProgramIsLastRelease(t *testing.T) {
	both(t)
	said, err := exec.CommandContext(within(t, time.Minute), *oldProgram, "version").Output()
	if err != nil || !strings.Contains(string(said), lastRelease) {
		t.Errorf("the old program says %q (%v), and the tests expect %s; correct lastRelease and lastLevel", said, err, lastRelease)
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

// restartAs restarts servers with a program, one after the other.
func restartAs(program string, servers ...*harness.Node) {
	for _, n := range servers {
		n.Stop()
		n.Program = program
		n.Start()
		n.Ready()
	}
}

// startUpgraded lets the last release found the realm, and then gives all servers this version. The realm keeps the level
// of the release, and so its behaviour. A realm that this version founds has the newest level.
func startUpgraded(f *harness.Fleet) {
	for _, n := range f.Nodes {
		n.Program = *oldProgram
	}
	f.StartAll()
	restartAs(*newProgram, f.Nodes...)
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

// refuses runs a command that must fail, and say why.
func refuses(t *testing.T, program string, f *harness.Fleet, why string, args ...string) {
	t.Helper()
	if r := try(t, program, f, args...); r.code != 1 || !strings.Contains(r.errors, why) {
		t.Errorf("%q ends with %d, and must say %q:\n%s%s", args, r.code, why, r.output, r.errors)
	}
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
