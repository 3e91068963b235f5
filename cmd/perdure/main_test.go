package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"net/netip"

	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/testtier"
)

// TestMain makes the test binary act as perdure when it is called by that name. The scripts call it
// so, and perdure itself does when it starts servers.
func TestMain(m *testing.M) {
	testtier.Overlap()
	testscript.Main(m, map[string]func(){"perdure": main, "substitute": substituteMain})
}

// TestScripts runs the scripts. Except for the tour, one that starts servers begins with "[!integration] skip".
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Condition: func(name string) (bool, error) {
			if name != "integration" {
				return false, errors.New("the only condition of our own is integration")
			}
			return !testtier.Quick(), nil
		},
		Setup: func(e *testscript.Env) error {
			e.Values[runningDevs] = new([]*devProcess)
			states, err := filepath.Abs("../../store/statefile/testdata")
			e.Setenv("STATES", states)
			return err
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"code":      codeCommand,
			"dev":       devCommand,
			"stop-dev":  stopDevCommand,
			"examples":  examplesCommand,
			"keys":      keysCommand,
			"await":     awaitCommand,
			"amqp-shop": amqpShopCommand,
			"private":   privateCommand,
			"noise":     noiseCommand,
			"send":      sendCommand,
			"receive":   receiveCommand,
			"chop":      chopCommand,
		},
	})
}

// codeCommand runs a command that must end with an exit code: code 2 perdure nonsense.
func codeCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code N command args...")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	var exit *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("ended with %d, want %d", got, want)
	}
}

// devProcess is the dev that a script runs in the background.
type devProcess struct {
	cmd     *exec.Cmd
	output  io.ReadCloser
	connect string
}

// devCommand starts perdure dev on free ports with its files in a directory, and waits until it is
// ready: dev DIR args... Its output is in DIR-dev.out and DIR-dev.log.
func devCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 1 {
		ts.Fatalf("usage: dev DIR args...")
	}
	dir := ts.MkAbs(args[0])
	path, err := exec.LookPath("perdure")
	ts.Check(err)
	cmd := exec.Command(path, append([]string{"dev", "--port-base", "0", "--data", dir}, args[1:]...)...)
	cmd.Dir = ts.MkAbs(".")
	// The dev sees the contexts of the script, and not those of the user who runs the test.
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+ts.MkAbs("config"), cli.ContextVariable+"=")
	log, err := os.Create(filepath.Join(filepath.Dir(dir), filepath.Base(dir)+"-dev.log"))
	ts.Check(err)
	cmd.Stderr = log
	output, err := cmd.StdoutPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	ts.Check(log.Close())
	p := &devProcess{cmd: cmd, output: output}
	running := ts.Value(runningDevs).(*[]*devProcess)
	*running = append(*running, p)
	ts.Defer(func() {
		_ = p.cmd.Process.Kill() // fails if the script has stopped it
		_ = p.cmd.Wait()
	})
	lines := bufio.NewScanner(output)
	said := ""
	for lines.Scan() {
		said += lines.Text() + "\n"
		// dev prints this line last, when it is ready.
		if strings.HasPrefix(lines.Text(), "Ctrl-C stops") {
			ts.Check(os.WriteFile(strings.TrimSuffix(log.Name(), ".log")+".out", []byte(said), 0o600))
			state, err := cli.ReadDevState(dir)
			ts.Check(err)
			p.connect = state.Connect
			ts.Setenv("PERDURE_CONNECT", state.Connect)
			ts.Setenv("PERDURE_DEV_DATA", dir)
			go func() { _, _ = io.Copy(io.Discard, output) }()
			return
		}
	}
	text, _ := os.ReadFile(log.Name())
	ts.Fatalf("dev ended before it was ready: %s", text)
}

// runningDevs is the key of a script's devs: a *[]*devProcess.
const runningDevs = "running devs"

// stopDevCommand stops the last dev of the script with two signals. A Ctrl-C can arrive twice: from
// the terminal, and from the parent process.
func stopDevCommand(ts *testscript.TestScript, neg bool, args []string) {
	running := ts.Value(runningDevs).(*[]*devProcess)
	if neg || len(args) != 0 || len(*running) == 0 {
		ts.Fatalf("usage: stop-dev, after dev")
	}
	last := len(*running) - 1
	p := (*running)[last]
	*running = (*running)[:last]
	ts.Check(p.cmd.Process.Signal(syscall.SIGINT))
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	if err := p.cmd.Wait(); err != nil {
		ts.Fatalf("dev ended with %v", err)
	}
	// Clients of the script may still call these addresses. They must not find the servers of another test there.
	for address := range strings.SplitSeq(p.connect, ",") {
		if at, err := netip.ParseAddrPort(address); err == nil {
			_ = fleet.Claim(int(at.Port())) // fails if the block is claimed already
		}
	}
}

// examplesCommand runs every example in the help of some commands in a shell.
func examplesCommand(ts *testscript.TestScript, neg bool, args []string) {
	tree := root(&cli.Program{})
	for _, name := range args {
		cmd, _, err := tree.Find(strings.Split(name, " "))
		ts.Check(err)
		for line := range strings.Lines(cmd.Example) {
			line = strings.TrimSpace(line)
			ts.Logf("> %s", line)
			if err := ts.Exec("bash", "-c", line); err != nil {
				ts.Fatalf("example of %s: %s: %v", name, line, err)
			}
		}
	}
}

// keysCommand compares the paths of all keys of a JSON document with a file.
func keysCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: keys stdout FILE")
	}
	var document any
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[0])), &document))
	got, want := strings.Join(keyPaths("", document), "\n"), strings.TrimSpace(ts.ReadFile(args[1]))
	if got != want {
		ts.Fatalf("keys are:\n%s\nwant:\n%s", got, want)
	}
}

// keyPaths returns the paths of all keys below v, sorted.
func keyPaths(path string, v any) []string {
	var list []string
	switch v := v.(type) {
	case map[string]any:
		for key, inner := range v {
			list = append(list, strings.TrimPrefix(path+"."+key, "."))
			list = append(list, keyPaths(path+"."+key, inner)...)
		}
	case []any:
		for _, inner := range v {
			list = append(list, keyPaths(path+"[]", inner)...)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// awaitCommand repeats a command until its output contains a text: await TEXT command args... It
// gives up after 400 times. Each time starts a process, so a long wait asks less often.
func awaitCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: await TEXT command args...")
	}
	pace := time.NewTicker(100 * time.Millisecond)
	defer pace.Stop()
	for i := range 400 {
		if i == 10 {
			pace.Reset(300 * time.Millisecond)
		}
		err := ts.Exec(args[1], args[2:]...)
		if err == nil && strings.Contains(ts.ReadFile("stdout"), args[0]) {
			return
		}
		<-pace.C
	}
	ts.Fatalf("%s never printed %q", strings.Join(args[1:], " "), args[0])
}

// output runs perdure in this process.
func output(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	code = run(t.Context(), args, strings.NewReader(stdin), &out, &errs, []string{"HOME=" + t.TempDir()})
	return code, out.String(), errs.String()
}
