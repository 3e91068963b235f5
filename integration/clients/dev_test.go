//go:build clients && linux

package clients

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// TestWorkerOnPlainDev runs own.py, and the workers of the READMEs, against a perdure dev that has no definition.
func TestWorkerOnPlainDev(t *testing.T) {
	dir := t.TempDir()
	perdure, data := filepath.Join(dir, "perdure"), filepath.Join(dir, "data")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", perdure, "../../cmd/perdure").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cmd := exec.Command(perdure, "dev", "--port-base", "0", "--data", data)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+dir, "PERDURE_CONTEXT=")
	dev := start(t, cmd)
	defer dev.signal(syscall.SIGINT) // it stops its servers
	dev.await("Ctrl-C stops", 1)

	text, err := os.ReadFile(filepath.Join(data, "dev.json"))
	must(t, err)
	var state struct {
		Connect string
		Servers []struct{ HTTP string }
	}
	must(t, json.Unmarshal(text, &state))
	var urls []string
	for _, server := range state.Servers {
		urls = append(urls, "http://"+server.HTTP)
	}
	start(t, languages[0].command("own", urls...)).succeeds()
	list := exec.Command(perdure, "deadletter", "ls", "dead-letters", "--connect", state.Connect, "-o", "json")
	list.Env = cmd.Env
	start(t, list).await("RuntimeError: no cheese", 1)
	for _, l := range languages {
		runExample(t, l, urls[0], `.*kitchen\.consume.*`, "reset a password")
	}
}
