//go:build amqp && linux

package amqp

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/amqp/internal/broker"
	"github.com/perdure/perdure/integration/internal/tutorial"
)

// TestTutorialFirstQueue follows docs/start/first-queue-java.md. It has a network of its own, and so the default ports.
func TestTutorialFirstQueue(t *testing.T) {
	t.Parallel()
	if !slices.Contains(sides(t), door) {
		return
	}
	page := tutorial.ReadFirstQueue(t, "java")
	network, home := broker.Isolate(t), t.TempDir()
	if err := os.Symlink(os.Getenv("PERDURE_TEST_PROGRAM"), filepath.Join(home, "perdure")); err != nil {
		t.Fatal(err)
	}
	shell := func(command string) *exec.Cmd {
		cmd := exec.Command("sh", "-c", command)
		cmd.Dir = "../../examples/tutorial/java"
		cmd.Env = []string{"HOME=" + home, "PATH=" + home + ":" + os.Getenv("PATH"), "PERDURE_TIMEOUT=1m", tutorial.Command(t, "JARS=")}
		return cmd
	}
	dev := network.Start(t, shell("exec "+page.Dev.Command), filepath.Join(home, "dev.log"))
	dev.Await(t, "start the servers", func() bool { return page.Dev.Matches(dev.Output()) })
	page.Follow(t, func(command string) string {
		out, err := network.Run(shell(strings.Replace(command, "java -cp", strings.Join(java, " ")+" -cp", 1)))
		if err != nil {
			t.Fatalf("%s ended with %v, and printed:\n%s", command, err, out)
		}
		return out
	})
}
