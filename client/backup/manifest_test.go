package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/realm"
)

func TestClusterFiles(t *testing.T) {
	var clusters []realm.Cluster
	for _, name := range []string{"main", "Main", "é", ".hidden", "a/b", strings.Repeat("x", 120), "cluster-8", "manifest.json", "cluster-3"} {
		clusters = append(clusters, realm.Cluster{Name: name})
	}
	got := clusterFiles(clusters)
	want := []string{"main.state", "cluster-2.state", "cluster-3.state", "cluster-4.state", "cluster-5.state", "cluster-6.state", "cluster-8.state", "manifest.json.state", "cluster-9.state"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func exampleManifest() *Manifest {
	sum := strings.Repeat("0f", 32)
	return &Manifest{
		Format: newestFormat, Version: "v", Made: time.Unix(1_790_000_000, 0).UTC(), Realm: "demo", Revision: 3,
		File: File{realmName, 10, sum},
		Clusters: []Cluster{
			{Name: "main", File: File{"main.state", 1000, sum}, Applied: 7, StateHash: "ab", Messages: 5},
			{Name: "é", File: File{"cluster-2.state", 2000, sum}, Applied: 8, StateHash: "cd", Messages: 6},
		},
	}
}

func TestManifestIsReadBack(t *testing.T) {
	m := exampleManifest()
	b, err := m.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := parseManifest(b)
	if err != nil || got.File != m.File || !slices.Equal(got.Clusters, m.Clusters) || !got.Made.Equal(m.Made) || got.Realm != m.Realm || got.Revision != m.Revision {
		t.Errorf("%+v, %v", got, err)
	}
	if id := m.File.loadID(); id != 0x0f0f0f0f0f0f0f0f {
		t.Errorf("load %x", id)
	}
	zero := File{SHA256: strings.Repeat("00", 32)}
	if zero.loadID() == 0 {
		t.Error("a load without a name")
	}
}

// The text of a manifest is a format: versions before and after this one read it.
func TestManifestFormat(t *testing.T) {
	complete := exampleManifest()
	complete.Format, complete.Clusters = 1, complete.Clusters[:1]
	incomplete := exampleManifest()
	incomplete.Format, incomplete.Clusters = 2, incomplete.Clusters[1:]
	incomplete.Clusters[0].Service = "é-1"
	incomplete.Missing = []Missing{{"main", "nobody leads"}}
	for file, m := range map[string]*Manifest{"complete": complete, "incomplete": incomplete} {
		want, err := os.ReadFile(filepath.Join("testdata", file+".json"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := m.encode(); err != nil || string(got) != string(want) {
			t.Errorf("%s: %s, %v; want %s", file, got, err, want)
		}
		if got, err := parseManifest(want); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%s: %+v, %v; want %+v", file, got, err, m)
		}
	}
}

// A restore opens the files that the list names, so these must be bare file names.
func TestManifestRefused(t *testing.T) {
	for name, spoil := range map[string]func(*Manifest){
		"newer":          func(m *Manifest) { m.Format = newestFormat + 1 },
		"no format":      func(m *Manifest) { m.Format = 0 },
		"path":           func(m *Manifest) { m.Clusters[0].File.Name = "../main.state" },
		"absolute":       func(m *Manifest) { m.File.Name = "/etc/passwd" },
		"hidden":         func(m *Manifest) { m.File.Name = ".realm" },
		"empty":          func(m *Manifest) { m.File.Name = "" },
		"itself":         func(m *Manifest) { m.File.Name = manifestName },
		"file twice":     func(m *Manifest) { m.Clusters[1].File.Name = "main.state" },
		"cluster twice":  func(m *Manifest) { m.Clusters[1].Name = "main" },
		"missing twice":  func(m *Manifest) { m.Missing = []Missing{{Name: "main"}} },
		"nameless":       func(m *Manifest) { m.Clusters[1].Name = "" },
		"sum of letters": func(m *Manifest) { m.File.SHA256 = "xyz" },
		"short sum":      func(m *Manifest) { m.File.SHA256 = "0f" },
	} {
		m := exampleManifest()
		spoil(m)
		b, err := m.encode()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parseManifest(b); err == nil {
			t.Errorf("%s: it is accepted", name)
		}
	}
	for _, text := range []string{"", "{", "[]", `{"format":1,"more":1}`, strings.Repeat(" ", maxManifest+1)} {
		if _, err := parseManifest([]byte(text)); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
}

// All clusters of a backup are copied under the same definition. If the definition changes, the
// backup starts again.
func TestBackupIsOfOneDefinition(t *testing.T) {
	gone := errors.New("cluster gone")
	for _, tc := range []struct {
		began, ended []uint64
		fails        error // the first time
		want         string
		times        int
	}{
		{began: []uint64{3}, ended: []uint64{3}, times: 1},
		{began: []uint64{3, 4}, ended: []uint64{4, 4}, times: 2},
		{began: []uint64{3, 4}, ended: []uint64{4, 4}, fails: gone, times: 2},
		{began: []uint64{3}, ended: []uint64{3}, fails: gone, want: "cluster gone", times: 1},
		{began: []uint64{0}, fails: gone, want: "cluster gone", times: 1},
		{began: []uint64{1, 2, 3, 4, 5}, ended: []uint64{2, 3, 4, 5, 6}, want: "the realm definition changed", times: 5},
	} {
		times := 0
		err := steady(func() (uint64, error) {
			times++
			if times == 1 {
				return tc.began[0], tc.fails
			}
			return tc.began[times-1], nil
		}, func() (uint64, error) { return tc.ended[times-1], nil })
		if times != tc.times || (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: %d times, %v", tc, times, err)
		}
	}
}

func TestFileChecked(t *testing.T) {
	f := File{"x", 5, "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"} // of hello
	if err := f.check(t.Context(), strings.NewReader("hello")); err != nil {
		t.Error(err)
	}
	for _, other := range []string{"hellO", "hello!", "hell", ""} {
		if err := f.check(t.Context(), strings.NewReader(other)); !errors.Is(err, Different) {
			t.Errorf("%q: %v", other, err)
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.check(ended, strings.NewReader("hello")); !errors.Is(err, context.Canceled) {
		t.Errorf("after its context has ended: %v", err)
	}
}
