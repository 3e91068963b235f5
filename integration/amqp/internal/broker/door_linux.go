package broker

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A Door is a running perdure dev --amqp with three servers.
type Door struct {
	*Process `json:"-"`

	Connect string // for commands and the Go client
	Servers []Server
	Data    string // the directory of perdure dev

	network *Network
}

// A Server is one of the servers of a Door.
type Server struct {
	Name string
	AMQP string // host and port
	Log  string // a file
}

// StartDoor starts the servers without data. The variable PERDURE_TEST_PROGRAM names the program perdure.
func StartDoor(t testing.TB, n *Network) *Door {
	t.Helper()
	if os.Getenv("PERDURE_TEST_PROGRAM") == "" {
		t.Fatal("PERDURE_TEST_PROGRAM is not set; run the test with integration/amqp/run")
	}
	dir := t.TempDir()
	d := &Door{Data: filepath.Join(dir, "data"), network: n}
	args := []string{"dev", "--amqp", "--data", d.Data}
	if n == nil {
		args = append(args, "--port-base", "0")
	}
	dev := n.Start(t, d.command(args...), filepath.Join(dir, "dev.log"))
	d.Process = dev
	dev.Await(t, "start perdure dev", func() bool { return strings.Contains(dev.Output(), "Ctrl-C stops") })
	t.Cleanup(dev.interrupt) // it waits for its servers, so none writes into a directory that is being removed
	text, err := os.ReadFile(filepath.Join(d.Data, "dev.json"))
	if err == nil {
		err = json.Unmarshal(text, d)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// Perdure runs a command of the program in the network of the servers, and returns its output.
func (d *Door) Perdure(args ...string) (string, error) { return d.network.Run(d.command(args...)) }

func (d *Door) command(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Getenv("PERDURE_TEST_PROGRAM"), args...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Dir(d.Data), "PERDURE_CONTEXT=")
	return cmd
}
