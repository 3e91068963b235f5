//go:build versions

package versions

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/fleet"
)

// upgraded is the way "stopped" with realm upgrade before the work. The facts stay the same at the newest level.
const upgraded = "upgraded"

// TestLastGolden opens the files of release 0.4.0, and continues their work. Their README describes each way.
func TestLastGolden(t *testing.T) {
	both(t)
	lookAtGolden(t, "0.4.0", map[string]string{
		"stopped": "data", "killed": "data", upgraded: "data", "backup": "backup", "series": "series",
		"state": "state", "behind": "behind", "returned": "returned", "sites-series": "sites-series",
	})
}

// TestGoldenOfRelease does the same for each later release.
func TestGoldenOfRelease(t *testing.T) {
	both(t)
	ways := map[string]map[string]string{
		"0.5.0": {
			"stopped": "data", "killed": "data", upgraded: "data", "backup": "backup", "state": "state",
			"behind": "behind", "returned": "returned", "importing": "importing", "vacated": "vacated",
		},
		"0.6.0": {
			"stopped": "data", "killed": "data", upgraded: "data", "backup": "backup", "state": "state",
			"behind": "behind", "export": "export", "memory": "memory", "habits": "habits",
		},
	}
	if ways[lastRelease] == nil {
		t.Errorf("release %s has no golden files; add them to testdata, and list their ways", lastRelease)
	}
	for release := range ways {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			lookAtGolden(t, release, ways[release])
		})
	}
}

// lookAtGolden runs the script look.py of a release once for each way. The map gives each way its file of expected facts.
func lookAtGolden(t *testing.T, release string, ways map[string]string) {
	folder, err := filepath.Abs("testdata/golden-" + release)
	if err != nil {
		t.Fatal(err)
	}
	program, err := filepath.Abs(*newProgram)
	if err != nil {
		t.Fatal(err)
	}
	for way, facts := range ways {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			ports, err := fleet.FreePorts(6) // 18 ports: up to six for each of three servers
			if err != nil {
				t.Fatal(err)
			}
			environ := []string{"GOLDEN_PORTS=" + strings.Trim(fmt.Sprint(ports), "[]")}
			if way == upgraded {
				way, environ = "stopped", append(environ, "GOLDEN_UPGRADE=yes")
			}
			cmd := exec.CommandContext(within(t, 15*time.Minute), "python3", "-B", filepath.Join(folder, "look.py"), program, way)
			cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // the script then kills its servers
			cmd.Env = append(os.Environ(), environ...)
			var found, problems strings.Builder
			cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &found, &problems
			if err := cmd.Run(); err != nil {
				t.Fatalf("look.py: %v\n%s", err, &problems)
			}
			compareFacts(t, values(t, strings.NewReader(found.String())), filepath.Join(folder, "expected", facts+".jsonl.gz"))
		})
	}
}
