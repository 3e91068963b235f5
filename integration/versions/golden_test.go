//go:build versions

package versions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// golden is what testdata/golden has pending, by store and durable.
var golden = map[string]uint64{
	"flights/audit": 951, "flights/delays": 1101, "flights/vegas": 400, "flights/dyn-standard": 524, "flights/dyn-shared": 200,
	"loose/keep": 3, "events/keep": 30, "imports/keep": 14460,
}

// hasGolden waits until the servers have everything that testdata/golden has, and compares
// the messages with those that release 0.1.0 has exported from the state files.
func hasGolden(t *testing.T, f *harness.Fleet) {
	t.Helper()
	harness.Await(t, 30*time.Second, "the stores of the golden copies", func(ctx context.Context) error {
		s, err := f.Status(ctx)
		if err != nil {
			return err
		}
		got := map[string]uint64{}
		for _, c := range s.Clusters {
			for _, st := range c.Stores {
				for _, d := range st.Durables {
					got[st.Name+"/"+d.Name] = d.Pending
				}
			}
		}
		if !maps.Equal(got, golden) {
			return fmt.Errorf("pending are %v, want %v", got, golden)
		}
		return nil
	})
	for store, cluster := range map[string]string{"flights": "main", "loose": "main", "events": "quick", "imports": "held"} {
		want := string(unzip(t, "testdata/golden/expected/"+store+".jsonl.gz"))
		if got := run(t, *newProgram, f, "store", "export", cluster, store); got != want {
			t.Errorf("store %s has other messages than release 0.1.0 has saved: %d bytes of text, and %d", store, len(got), len(want))
		}
	}
}

// TestGoldenData opens the data directories of release 0.1.0, and continues an
// import that was interrupted there.
func TestGoldenData(t *testing.T) { atBothLevels(t, goldenData) }

func goldenData(t *testing.T, upgrade bool) {
	f := prepare(t, *newProgram)
	data := filepath.Dir(f.Nodes[0].Data)
	// The archive has sparse files, which tar restores as such.
	if out, err := exec.CommandContext(within(t, time.Minute), "tar", "-xzf", "testdata/golden/data.tar.gz", "-C", data).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v\n%s", err, out)
	}
	for _, n := range f.Nodes {
		n.Start()
	}
	rise(t, f, nil, upgrade)
	hasGolden(t, f)
	run(t, *newProgram, f, "cluster", "resume", "held")
	f.Nodes[0].Ready()

	session, err := os.ReadFile("testdata/golden/in.csv.import")
	if err != nil {
		t.Fatal(err)
	}
	const messages = 100_000
	var in bytes.Buffer
	in.WriteString("origin,delay:int64,_body\n")
	for i := range messages {
		fmt.Fprintf(&in, "LAS,%d,body %d\n", i, i)
	}
	file := filepath.Join(t.TempDir(), "in.csv")
	if err := errors.Join(os.WriteFile(file, in.Bytes(), 0o600), os.WriteFile(file+".import", session, 0o600)); err != nil {
		t.Fatal(err)
	}
	if said := run(t, *newProgram, f, "store", "import", "held", "imports", file); !strings.Contains(said, "85,540") {
		t.Errorf("the import says %s", said)
	}
	stored := json.NewDecoder(strings.NewReader(run(t, *newProgram, f, "store", "export", "held", "imports")))
	for i := range messages {
		var m struct{ Fields struct{ Delay int } }
		if err := stored.Decode(&m); err != nil || m.Fields.Delay != i {
			t.Fatalf("message %d of the import is %+v: %v", i, m, err)
		}
	}
	if stored.More() {
		t.Errorf("there are more than %d messages", messages)
	}
}

// TestGoldenBackup restores a backup of release 0.1.0 on empty servers.
func TestGoldenBackup(t *testing.T) {
	both(t)
	f := prepare(t, *newProgram)
	f.StartAll()
	for _, cluster := range []string{"main", "quick", "held"} {
		run(t, *newProgram, f, "state", "verify", "testdata/golden/backup/"+cluster+".state")
	}
	run(t, *newProgram, f, "restore", "testdata/golden/backup")
	hasGolden(t, f)
}
