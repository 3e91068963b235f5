package harness

import (
	"errors"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/fleet"
)

// Program returns the file of the program perdure, in a directory of its own: see [fleet.Program].
func Program(t testing.TB, buildFlags ...string) string {
	t.Helper()
	file, err := fleet.Program(t.Context(), t.TempDir(), buildFlags...)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// Exec runs a server with the given arguments and additional environment. The server
// must end within ten seconds. Exec returns its exit code and output.
func Exec(t testing.TB, environ []string, args ...string) (code int, output string) {
	t.Helper()
	n := &Node{Log: filepath.Join(t.TempDir(), "exec"), environ: environ}
	n.process.Name, n.process.Log = "a server", n.Log
	if err := n.start(args); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(10*time.Second, n.Kill)
	err := n.process.Wait()
	if !late.Stop() {
		t.Fatalf("a server with %q still ran after 10 s; it said:\n%s", args, n.LogText())
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), n.LogText()
	}
	if err != nil {
		t.Fatal(err)
	}
	return 0, n.LogText()
}
