//go:build deploy && linux

package deploycheck

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

var given = flag.String("program", "", "a built perdure that replaces all builds; without it, the tests build as users do")

const (
	patience = 2 * time.Minute // for everything that a test waits for
	inside   = "DEPLOYCHECK_INSIDE"
)

var (
	root    string // of the checkout
	scratch string // directory for what several tests share

	// isolation is the reason why the tests have no namespaces of their own, or nil.
	isolation error
)

func TestMain(m *testing.M) {
	flag.Parse()
	code, err := runTests(m)
	if err != nil {
		_, _ = fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// runTests starts the test binary again in new namespaces, if the machine allows that. So the
// servers can use their real ports and paths, and no process or mount outlives the tests.
func runTests(m *testing.M) (code int, err error) {
	if os.Getenv(inside) == "" {
		unshare := []string{"--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", setUp + `; exec "$@"`, "sh"}
		out, err := exec.Command("unshare", append(unshare, "true")...).CombinedOutput()
		if err == nil {
			cmd := exec.Command("unshare", append(unshare, os.Args...)...)
			cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1"), os.Stdout, os.Stderr
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			return 0, cmd.Run()
		}
		isolation = fmt.Errorf("it needs root, iproute2 and namespaces: %w: %s", err, bytes.TrimSpace(out))
	}
	syscall.Umask(0o022)
	if root, err = filepath.Abs("../.."); err != nil {
		return 0, err
	}
	if scratch, err = os.MkdirTemp("", "deploycheck-"); err != nil {
		return 0, err
	}
	code = m.Run()
	return code, os.RemoveAll(scratch)
}

// setUp prepares the namespaces of the tests. The bridge connects the containers.
const setUp = `mount -t tmpfs tmpfs /run; ip link set lo up
ip link add name bridge0 type bridge; ip address add 10.77.0.1/16 dev bridge0; ip link set bridge0 up`

// notRun ends a test that this machine does not allow.
func notRun(t *testing.T, reason any) {
	t.Helper()
	if *given == "" || *dist != "" {
		t.Fatalf("NOT RUN: %v", reason)
	}
	//lint:ignore house the output names the test and the reason
	t.Skipf("NOT RUN: %v", reason)
}

func needPrograms(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			notRun(t, name+" is not installed")
		}
	}
}

func needIsolation(t *testing.T) {
	t.Helper()
	if isolation != nil {
		notRun(t, isolation)
	}
	needPrograms(t, "nsenter", "setpriv", "chroot")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(text)
}

// typed returns the first command of docs/start/install.md that begins with prefix, as root types it.
func typed(t *testing.T, prefix string) string {
	t.Helper()
	for line := range strings.Lines(strings.NewReplacer("\\\n", "", "sudo ", "").Replace(read(t, root, "docs/start/install.md"))) {
		if strings.HasPrefix(line, "$ "+prefix) {
			return strings.TrimSpace(line[len("$ "):])
		}
	}
	t.Fatalf("docs/start/install.md has no command that begins with %q", prefix)
	return ""
}

// write creates a file and its directory. An existing file keeps its inode, and so its mounts.
func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, []byte(text), mode))
}

// readYAML returns the documents of a file in deploy/.
func readYAML[T any](t *testing.T, name string) (documents []T) {
	t.Helper()
	for in := yaml.NewDecoder(strings.NewReader(read(t, root, "deploy", name))); ; {
		var document T
		err := in.Decode(&document)
		if errors.Is(err, io.EOF) {
			return documents
		}
		check(t, err)
		documents = append(documents, document)
	}
}

// try runs a command, and returns its standard output. The error has all its output.
func try(cmd *exec.Cmd) (string, error) {
	var problems bytes.Buffer
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &problems)
	}
	return string(out), err
}

// output runs a command that must succeed.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := try(cmd)
	check(t, err)
	return out
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	return output(t, exec.Command(program, args...))
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%q is missing in:\n%s", want, text)
	}
}

// get returns the body of an answer with the status 200. It trusts any certificate.
func get(url string) (string, error) {
	web := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	r, err := web.Get(url)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", url, r.Status, text)
	}
	return string(text), err
}

// await calls f until it returns nil.
func await(t *testing.T, f func() error) {
	t.Helper()
	for end := time.Now().Add(patience); ; <-time.After(100 * time.Millisecond) {
		if err := f(); err == nil {
			return
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// process is a server that runs beside a test.
type process struct {
	cmd  *exec.Cmd
	wait func() error
}

// start starts a server. A test that fails shows its log.
func start(t *testing.T, name string, cmd *exec.Cmd) *process {
	t.Helper()
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	check(t, cmd.Start())
	p := &process{cmd, sync.OnceValue(cmd.Wait)}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails if the test has stopped it
		_ = p.wait()
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, &log)
		}
	})
	return p
}

// stop stops the server as a supervisor does: SIGTERM, and SIGKILL after grace.
func (p *process) stop(t *testing.T, grace time.Duration) {
	t.Helper()
	if grace < 30*time.Second {
		t.Errorf("the server has %v to stop; it needs up to 15 s for the handover, and 10 s more on a full disk", grace)
	}
	check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	ctx, cancel := context.WithTimeout(context.Background(), grace) // t.Context has ended in a cleanup
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })()
	if err := p.wait(); err != nil {
		t.Fatalf("after SIGTERM: %v", err)
	}
}

// client runs the command line with these arguments, and returns its output.
type client func(args ...string) string

// expect consumes one message of the durable in the sample definitions.
func (perdure client) expect(t *testing.T, body string) {
	t.Helper()
	contains(t, perdure("sub", "default", "--durable", "d", "--ack", "--count", "1", "--idle-timeout", patience.String()), body)
}

// patient are the last arguments of every client.
var patient = []string{"--timeout", patience.String()}
