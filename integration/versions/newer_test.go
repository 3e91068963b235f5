//go:build versions

package versions

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// These tests imitate the files of a later version, and give them to this one.

const upgradeAdvice = "upgrade this program"

// A forgery is a backup that a test changes. Its checksums stay right.
type forgery struct {
	t        *testing.T
	dir      string
	manifest *backup.Manifest
}

// forge adds a backup to a series.
func forge(t *testing.T, f *harness.Fleet, series string) forgery {
	made := values(t, strings.NewReader(run(t, *newProgram, f, "backup", "--all", series, "--keep-last", "2", "-o", "json")))
	dir := fmt.Sprint(field(made[0], "dir"))
	b, err := backup.Read(dir)
	must(t, err)
	return forgery{t, dir, b.Manifest}
}

func (g forgery) saveManifest() {
	text, err := json.Marshal(g.manifest)
	must(g.t, err)
	must(g.t, os.WriteFile(filepath.Join(g.dir, "manifest.json"), text, 0o600))
}

// edit changes a file, and returns its path.
func (g forgery) edit(file *backup.File, change func([]byte) []byte) string {
	path := filepath.Join(g.dir, file.Name)
	content, err := os.ReadFile(path)
	must(g.t, err)
	content = change(content)
	must(g.t, os.WriteFile(path, content, 0o600))
	file.Bytes, file.SHA256 = uint64(len(content)), fmt.Sprintf("%x", sha256.Sum256(content))
	g.saveManifest()
	return path
}

// state gives the state file a level and further records, and returns its path.
func (g forgery) state(level store.Level, more ...statefile.Record) string {
	return g.edit(&g.manifest.Clusters[0].File, func(file []byte) []byte {
		each := func(put func(statefile.Record) error) {
			_, _, err := statefile.Verify(bytes.NewReader(file), func(r statefile.Record) error {
				if r.Section() == statefile.SectionPages {
					return nil // the further records take their place
				}
				return put(r)
			})
			must(g.t, err)
			for _, r := range more {
				_ = put(r) // a tally refuses an unknown form, and a writer repeats its error in Close
			}
		}
		m, _, err := statefile.Verify(bytes.NewReader(file), nil)
		must(g.t, err)
		tally := statefile.NewTally(m.LastSession)
		each(tally.Put)
		m.Level, m.Summary = uint32(level), tally.Summary()
		g.manifest.Clusters[0].StateHash = m.StateHash
		var out bytes.Buffer
		w, err := statefile.NewWriter(&out, m)
		must(g.t, err)
		each(w.Put)
		_, err = w.Close()
		must(g.t, err)
		return out.Bytes()
	})
}

func oneServer(t *testing.T) *harness.Fleet {
	f := harness.New(t, 1)
	f.Nodes[0].Program = *newProgram
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: []string{"s1"}}))
	run(t, *newProgram, f, "pub", "main", "one")
	return f
}

func advisesUpgrade(t *testing.T, f *harness.Fleet, reason string, args ...string) {
	t.Helper()
	r := try(t, *newProgram, f, args...)
	if r.code == 0 || !strings.Contains(r.errors, upgradeAdvice) || !strings.Contains(r.errors, "("+reason+")") || strings.Contains(r.errors, "altered") {
		t.Errorf("%q ends with %d; want %s and the advice to upgrade: %s", args, r.code, reason, r.errors)
	}
}

func TestStatesOfLaterVersion(t *testing.T) {
	both(t)
	f := oneServer(t)
	const later = store.NewestLevel + 1
	ownerless := &statefile.Page{Owner: 1000}
	refuses(t, *newProgram, f, "STATE_ALTERED", "state", "verify", forge(t, f, t.TempDir()).state(store.NewestLevel, ownerless))

	g := forge(t, f, t.TempDir())
	unknown := g.state(later, ownerless)
	for _, args := range [][]string{
		{"state", "verify", unknown}, {"state", "export", unknown}, {"state", "diff", unknown, unknown},
		{"cluster", "load", "main", unknown}, {"restore", g.dir}, {"restore", g.dir, "--check"},
	} {
		advisesUpgrade(t, f, "STATE_NEWER", args...)
	}

	const pageOutlet = 49
	g = forge(t, f, t.TempDir())
	g.state(later, &statefile.Page{Durable: true, Kind: pageOutlet})
	advisesUpgrade(t, f, "STATE_NEWER", "restore", g.dir, "--check")
	const pageClock = 16
	advisesUpgrade(t, f, "STATE_NEWER", "state", "export", forge(t, f, t.TempDir()).state(later, &statefile.Page{Kind: pageClock, Value: []byte{0xff}}))

	// A later level may add a kind of page. The commands of this version still read such a state.
	g = forge(t, f, t.TempDir())
	known := g.state(later, &statefile.Page{Kind: 250, Value: []byte("new")})
	run(t, *newProgram, f, "restore", g.dir, "--check")
	wantBodies(t, run(t, *newProgram, f, "state", "export", known), "one")
	for _, file := range []string{unknown, known} {
		_, err := admin.New(f.Client()).LoadCluster(within(t, time.Minute), "main", admin.LoadRequest{Open: func() (io.ReadCloser, error) { return os.Open(file) }})
		if !errors.Is(err, client.ErrStateNewer) || !strings.Contains(err.Error(), upgradeAdvice+" on the servers") {
			t.Errorf("the server's load: %v", err)
		}
	}
}

func TestBackupsOfLaterVersion(t *testing.T) {
	both(t)
	f := oneServer(t)
	g := forge(t, f, t.TempDir())
	g.edit(&g.manifest.File, func(text []byte) []byte { return append(text, "tides: high\n"...) })
	advisesUpgrade(t, f, "REALM_INVALID", "restore", g.dir, "--check")

	series := t.TempDir()
	older := forge(t, f, series)
	g = forge(t, f, series)
	g.manifest.Format = 1000
	g.saveManifest()
	if _, err := backup.Read(g.dir); !errors.Is(err, backup.NoBackup) || !errors.Is(err, backup.ErrNewer) {
		t.Errorf("Read: %v", err)
	}
	advisesUpgrade(t, f, "FAILED", "restore", g.dir, "--check")
	advisesUpgrade(t, f, "FAILED", "restore", series, "--check")
	advisesUpgrade(t, f, "FAILED", "restore", series, "--check", "--newest")
	if r := try(t, *newProgram, f, "restore", series, "--check"); !strings.Contains(r.errors, "folder of an older backup") {
		t.Errorf("the refusal does not name the way to an older backup: %+v", r)
	}
	run(t, *newProgram, f, "restore", older.dir, "--check")
	run(t, *newProgram, f, "backup", "--all", series, "--keep-last", "1")
	if r := try(t, *newProgram, f, "backup", "ls", series, "-o", "json"); !strings.Contains(r.output, `"unreadable"`) {
		t.Errorf("the later backup is deleted, or counts as damaged: %+v", r)
	}
}

func TestExportsOfLaterVersion(t *testing.T) {
	both(t)
	f := oneServer(t)
	lines, table := run(t, *newProgram, f, "store", "export", "main"), run(t, *newProgram, f, "store", "export", "main", "-o", "csv")
	advisesUpgrade(t, f, "INVALID_ARGUMENT", "store", "import", "main", write(t, "in.jsonl", strings.Replace(lines, "{", `{"tide":1,`, 1)))
	advisesUpgrade(t, f, "INVALID_ARGUMENT", "store", "import", "main", write(t, "in.csv", strings.ReplaceAll(table, "\n", ",_tide\n")))
	for _, head := range []string{`{"import":2}`, `{"import":1,"tide":1,"session":7}`} {
		advisesUpgrade(t, f, "INVALID_ARGUMENT", "store", "import", "main", write(t, "in.jsonl", lines), "--session", write(t, "session", head+"\n"))
	}
	if r := try(t, *newProgram, f, "store", "import", "main", write(t, "own.jsonl", `{"tide":1}`)); r.code == 0 || strings.Contains(r.errors, upgradeAdvice) {
		t.Errorf("a file that is not an export: %+v", r)
	}
}
