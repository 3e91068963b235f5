//go:build unix

package manual

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/flights"
)

// patience is how long a command may take. Only a command that hangs reaches it.
const patience = 2 * time.Minute

// reader follows one page. Its methods end the test if a command does not do what the page
// says. One goroutine uses it.
type reader struct {
	t       *testing.T
	page    page
	dir     string // where the reader works
	environ []string

	connect string              // PERDURE_CONNECT; empty while commands find a dev by themselves
	running []*process          // until Ctrl-C
	core    []string            // the names of the core servers of perdure server
	ports   map[string][]int    // by server: for clients, peers and operators
	servers map[string]*process // the last one of each name
	places  []string            // pairs of a text of the page and what it is here, for redirect
	inside  string              // the directory of the last cd, below dir
	printed string              // by the last command of the page
	typed   []string            // commands of the page

	tables map[string]string // free addresses, by the address of a table on the page

	tests    bool    // the page has Go tests
	snippets []block // of Go
}

// newReader prepares a directory with files. bin has the program.
func newReader(t *testing.T, p page, bin string, files map[string]string) *reader {
	r := &reader{t: t, page: p, dir: t.TempDir(), tables: map[string]string{}, connect: "127.0.0.1:1"} // where no server listens
	r.core, r.ports, r.servers = []string{"s1", "s2", "s3"}, map[string][]int{}, map[string]*process{}
	r.environ = slices.DeleteFunc(os.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "PERDURE_") })
	r.environ = append(r.environ,
		"PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"), "TMPDIR="+r.path("tmp"),
		"GOBIN="+bin, "GOPROXY=off", // the build of the program has downloaded all that is needed
		"PERDURE_DEV_DATA="+r.path("dev"), "PERDURE_PORT_BASE=0",
		"PERDURE_CONTEXT=none", // the commands must not reach the context of the user who runs the test
		"PERDURE_DEMO_COUNT=600", "PERDURE_TIMEOUT=1m", "PERDURE_BENCH_TIMEOUT=1m")
	for _, dir := range []string{"tmp", "backups", "servers"} {
		if err := os.Mkdir(r.path(dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range files {
		r.write(name, text)
	}
	t.Cleanup(r.stopAll)
	return r
}

// readFiles returns the files that the commands of the pages need: the definitions, and
// some flights.
func readFiles(t *testing.T, pages []page) map[string]string {
	lines, err := flights.Lines()
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, line := range lines[:300] {
		text.Write(line)
		text.WriteByte('\n')
	}
	files := map[string]string{"flights.jsonl": text.String()}
	for name, from := range definitions {
		for _, p := range pages {
			if i := slices.IndexFunc(p.blocks, func(b block) bool { return b.lang == "yaml" }); p.name == from && i >= 0 {
				files[name] = p.blocks[i].text
			}
		}
		if files[name] == "" {
			t.Fatalf("%s does not show %s", from, name)
		}
	}
	return files
}

func (r *reader) path(name string) string { return filepath.Join(r.dir, name) }

func (r *reader) write(name, text string) {
	err := os.MkdirAll(filepath.Dir(r.path(name)), 0o700)
	if err == nil {
		err = os.WriteFile(r.path(name), []byte(text), 0o600)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// follow runs a command of the page, with its direction.
func (r *reader) follow(command string) {
	d := directions[r.page.name][command]
	if d.once && slices.Contains(r.typed, command) {
		return
	}
	r.typed = append(r.typed, command)
	if d.before != nil {
		d.before(r)
	}
	switch {
	case d.by != nil:
		r.printed = d.by(r, r.redirect(cmp.Or(d.instead, command)))
	case d.instead != "" || d.why == "":
		r.printed = r.expect(d.status, cmp.Or(d.instead, command))
	}
	r.contains(command, r.printed, d.prints)
	if d.after != nil {
		d.after(r)
	}
}

// contains ends the test unless a command has printed a text.
func (r *reader) contains(command, printed, text string) {
	if !strings.Contains(printed, text) {
		r.t.Fatalf("%s\nprinted\n%s\nwithout %q", command, printed, text)
	}
}

// until repeats a step until it reports success.
func (r *reader) until(what string, step func() bool) {
	tick := time.Tick(100 * time.Millisecond)
	for end := time.Now().Add(patience); !step(); <-tick {
		if time.Now().After(end) {
			r.t.Fatalf("waited %v until %s", patience, what)
		}
	}
}

// run runs a command that must succeed, and returns what it printed.
func (r *reader) run(command string) string { return r.expect(0, command) }

// expect runs a command that must end with a status, and returns what it printed. If the
// command runs until Ctrl-C, expect returns when it is ready.
func (r *reader) expect(status int, command string) string {
	command = r.redirect(command)
	switch {
	case strings.HasPrefix(command, "cd "):
		r.inside = strings.TrimPrefix(command, "cd ")
		command = "pwd"
	case command == "perdure dev" || strings.HasPrefix(command, "perdure dev --"):
		return r.startDev(command)
	case command == "perdure server" || strings.HasPrefix(command, "perdure server --"):
		return r.startServers(command)
	case strings.HasPrefix(command, "perdure table serve ") || strings.HasPrefix(command, "perdure table front "):
		return r.startTable(command)
	case strings.HasPrefix(command, "perdure bench "):
		length := "50ms"
		if strings.Contains(command, ".json") {
			length = "1s" // both reports that are compared must have the same length
		}
		short, environ := shorten(command, length)
		out, got := r.execute(short, environ)
		if got != status && strings.Contains(out, "measure for longer") { // the machine is busy
			short, environ = shorten(command, "5s")
			out, got = r.execute(short, environ)
		}
		return r.check(status, command, out, got)
	}
	out, got := r.execute(command, nil)
	return r.check(status, command, out, got)
}

// execute runs a command, and returns what it printed and its exit status.
func (r *reader) execute(command string, environ []string) (printed string, status int) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := r.command(ctx, command, environ)
	out, err := cmd.CombinedOutput()
	r.t.Logf("$ %s\n%s", command, out)
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) || ctx.Err() != nil {
		r.t.Fatalf("%s: %v", command, errors.Join(err, ctx.Err()))
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// check returns what a command printed, if it ended with the right status.
func (r *reader) check(status int, command, out string, got int) string {
	if got != status {
		r.t.Fatalf("%s\nended with %d, want %d; it printed\n%s", command, got, status, out)
	}
	return out
}

// command prepares a command for the shell. Commands of Go run in the checkout.
func (r *reader) command(ctx context.Context, command string, environ []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-c", command)
	cmd.Dir = r.path(r.inside)
	if strings.HasPrefix(strings.TrimPrefix(command, "CGO_ENABLED=0 "), "go ") {
		cmd.Dir = checkout
	}
	cmd.Env = slices.Concat(r.environ, []string{"PERDURE_CONNECT=" + r.connect}, environ)
	cmd.SysProcAttr = attributes()
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// addresses returns what Go programs connect to.
func (r *reader) addresses() string {
	if r.connect != "" {
		return r.connect
	}
	var dev struct{ Connect string }
	if err := json.Unmarshal([]byte(r.run("perdure dev ls -o json")), &dev); err != nil {
		r.t.Fatal(err)
	}
	return dev.Connect
}
