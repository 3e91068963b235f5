//go:build clients && linux

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/internal/tutorial"
)

// TestTutorialFirstQueue follows docs/start/first-queue-python.md and docs/start/first-queue-typescript.md, in the script's copies of their folders.
func TestTutorialFirstQueue(t *testing.T) {
	for _, folder := range []string{"python", "typescript"} {
		t.Run(folder, func(t *testing.T) {
			t.Parallel()
			page := tutorial.ReadFirstQueue(t, folder)
			d := startDev(t)
			dir := filepath.Join(*installed, "..", "tutorial", folder)
			path := filepath.Join(*installed, "venv", "bin") + ":" + filepath.Dir(d.program) + ":" + os.Getenv("PATH")
			d.environ = append(d.environ, "PATH="+path, "PERDURE_DEV_DATA="+d.data, "PERDURE_TIMEOUT=1m", "npm_config_offline=true")
			shell := func(command string) string {
				cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
				cmd.Dir, cmd.Env, cmd.Stderr = dir, d.environ, t.Output()
				out, err := cmd.Output()
				if err != nil {
					t.Fatalf("%s ended with %v, and printed:\n%s", command, err, out)
				}
				return string(out)
			}
			page.Paste(t, dir, strings.Join(d.urls, ","))
			if folder == "typescript" {
				shell(strings.Replace(tutorial.Command(t, "npm install "), "FILE", "../../perdure-*.tgz", 1))
			}
			page.Follow(t, shell)
		})
	}
}
