//go:build clients && linux

package clients

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

var installed = flag.String("installed", "", "the folder in which the script run has installed the packages")

// patience bounds each wait.
const patience = 2 * time.Minute

func TestMain(m *testing.M) {
	if connect := os.Getenv(workerVariable); connect != "" {
		if err := work(connect); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if name := os.Getenv(doorVariable); name != "" {
		drive(goDoors[name])
		return
	}
	if signal.Ignored(os.Interrupt) { // as in a background job; otherwise the examples would inherit that
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
	harness.Main(m)
}

// language says how to run the programs of one package.
type language struct {
	name, extension string
	interpreter     []string
}

var languages = []language{
	{"python", ".py", []string{"venv/bin/python", "-I", "-u"}},
	{"typescript", ".js", []string{"node", "--test-reporter=spec"}},
}

// command returns the command for a program, whose name has no extension.
func (l language) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(l.interpreter[0], l.interpreter[1:]...)
	cmd.Args, cmd.Dir = append(append(cmd.Args, program+l.extension), args...), *installed
	return cmd
}

// newFleet prepares three servers with the data API.
func newFleet(t *testing.T) *harness.Fleet {
	t.Helper()
	if *installed == "" {
		t.Fatal("the flag -installed is missing; start these tests with integration/clients/run")
	}
	f := harness.New(t, 3)
	f.ServeHTTP()
	return f
}

func startFleet(t *testing.T, definition string) *harness.Fleet {
	t.Helper()
	f := newFleet(t)
	f.StartAll()
	f.Apply(definition)
	f.Cluster("main")
	return f
}

// process is a program that ends with its test, at the latest.
type process struct {
	t     *testing.T
	cmd   *exec.Cmd
	log   string        // the file with its output
	ended chan struct{} // closed when cmd has its ProcessState
}

func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t, cmd, filepath.Join(t.TempDir(), "output"), make(chan struct{})}
	log, err := os.Create(p.log)
	must(t, err)
	defer log.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		close(p.ended)
	}()
	t.Cleanup(func() {
		p.signal(syscall.SIGKILL)
		if output := p.output(); t.Failed() && output != "" {
			t.Logf("%s has written:\n%s", cmd, output[max(0, len(output)-8000):])
		}
	})
	return p
}

func (p *process) output() string {
	p.t.Helper()
	text, err := os.ReadFile(p.log)
	must(p.t, err)
	return string(text)
}

// await waits until the program has printed a text so many times.
func (p *process) await(text string, times int) {
	p.t.Helper()
	harness.Await(p.t, patience, p.cmd.String(), func(context.Context) error {
		ended := !p.running()
		if strings.Count(p.output(), text) >= times {
			return nil
		} else if ended {
			p.t.Fatalf("%s has ended: %v", p.cmd, p.cmd.ProcessState)
		}
		return fmt.Errorf("it has not printed %q %d times", text, times)
	})
}

func (p *process) running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// signal sends a signal, and waits for the end.
func (p *process) signal(s syscall.Signal) *process {
	p.t.Helper()
	_ = p.cmd.Process.Signal(s) // the program may have ended
	select {
	case <-p.ended:
	case <-time.After(patience):
		p.t.Fatalf("%s still runs after %v", p.cmd, patience)
	}
	return p
}

// succeeds waits for the end. The test fails unless the exit code is 0.
func (p *process) succeeds() {
	p.t.Helper()
	if state := p.signal(0).cmd.ProcessState; !state.Success() { // signal 0 has no effect
		p.t.Fatalf("%s: %v", p.cmd, state)
	}
}

// write creates a file of the test, and returns its path.
func write(t *testing.T, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, content, 0o600))
	return path
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
