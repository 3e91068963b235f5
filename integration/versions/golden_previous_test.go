//go:build versions

package versions

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

const goldenPrevious = "testdata/golden-0.2.0/"

var goldenAdmin = []string{"PERDURE_CLIENT_USER=admin", "PERDURE_CLIENT_PASSWORD=golden-test-password"}

// values decodes a sequence of JSON values. Numbers keep all their digits.
func values(t *testing.T, r io.Reader) (list []any) {
	t.Helper()
	d := json.NewDecoder(r)
	d.UseNumber()
	for d.More() {
		var v any
		if err := d.Decode(&v); err != nil {
			t.Fatal(err)
		}
		list = append(list, v)
	}
	return list
}

// packedValues is values for a compressed file.
func packedValues(t *testing.T, file string) []any {
	t.Helper()
	return values(t, bytes.NewReader(unzip(t, file)))
}

// unzip returns the content of a compressed file.
func unzip(t *testing.T, file string) []byte {
	t.Helper()
	packed, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(r)
	must(t, err)
	return content
}

// has reports whether got has all of want. A later version may add keys to objects.
func has(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		for key, v := range want {
			if !has(field(got, key), v) {
				return false
			}
		}
		return true
	case []any:
		got, _ := got.([]any)
		return slices.EqualFunc(got, want, has)
	}
	return reflect.DeepEqual(got, want)
}

func field(object any, key string) any {
	m, _ := object.(map[string]any)
	return m[key]
}

// inspection compares a realm with what release 0.2.0 found in it.
type inspection struct {
	t        *testing.T
	f        *harness.Fleet
	environ  []string
	facts    map[string][]any
	answers  map[string][]any // by command
	restored fileEnds         // nil unless the stores are restored
}

func inspect(t *testing.T, f *harness.Fleet, expected string, environ ...string) *inspection {
	t.Helper()
	x := &inspection{t, f, environ, map[string][]any{}, map[string][]any{}, nil}
	for _, v := range packedValues(t, goldenPrevious+"expected/"+expected+".jsonl.gz") {
		what := v.([]any)[0].(string)
		x.facts[what] = append(x.facts[what], v.([]any)[1])
	}
	return x
}

// ask runs a command of this version once, and returns the values that it prints.
func (x *inspection) ask(args ...string) []any {
	x.t.Helper()
	key := strings.Join(args, " ")
	if _, ok := x.answers[key]; !ok {
		r := tryWith(x.t, *newProgram, x.f, x.environ, append(args, "-o", "json")...)
		if r.code != 0 {
			x.t.Fatalf("%s: exit status %d\n%s", key, r.code, r.errors)
		}
		x.answers[key] = values(x.t, strings.NewReader(r.output))
	}
	return x.answers[key]
}

// find returns the present values of a fact about the contents. ok is false for other facts.
func (x *inspection) find(what string) (got []any, ok bool) {
	kind, name, _ := strings.Cut(what, " ")
	store, durable, _ := strings.Cut(name, "/")
	switch kind {
	case "definition":
		return []any{field(x.ask("realm", "get")[0], "document")}, true
	case "message":
		return x.ask("browse", store), true
	case "value":
		return x.ask("map", "ls", store, durable), true
	case "letter":
		return x.ask("deadletter", "ls", "failed"), true
	case "file":
		return x.ask("state", "verify", goldenPrevious+name), true
	case "export":
		return x.ask("state", "export", goldenPrevious+name), true
	case "durable":
		all, _ := field(x.ask("durable", "ls", store)[0], "durables").([]any)
		return slices.DeleteFunc(slices.Clone(all), func(d any) bool { return field(d, "name") != durable }), true
	case "pending", "deliveries":
		ids, counts := []any{}, map[string]any{}
		for _, m := range x.ask("browse", store, "--durable", durable) {
			id, _ := field(m, "id").(json.Number)
			ids, counts[id.String()] = append(ids, id), field(m, "count")
		}
		return []any{map[string]any{"pending": ids, "deliveries": counts}[kind]}, true
	}
	return nil, false
}

func (x *inspection) compare(what string, got []any) {
	x.t.Helper()
	if want := x.facts[what]; len(want) == 0 || !has(got, want) {
		x.t.Errorf("%s is\n%.60v\nwant\n%.60v", what, got[:min(5, len(got))], want[:min(5, len(want))])
	}
}

// contents compares the definition, and all messages, values, durables and dead letters.
func (x *inspection) contents() {
	x.t.Helper()
	compared := 0
	for _, what := range slices.Sorted(maps.Keys(x.facts)) {
		if got, ok := x.find(what); ok {
			x.compare(what, got)
			compared += len(got)
		}
	}
	if compared < 1000 {
		x.t.Errorf("only %d facts were compared", compared)
	}
}

// continues redrives the dead letters, and checks that stores give the next id to a new message.
func (x *inspection) continues() {
	x.t.Helper()
	x.compare("redriven", []any{field(x.ask("deadletter", "redrive", "failed")[0], "letters")})
	x.ask("cluster", "resume", "held")
	for _, endpoint := range []string{"orders", "views", "moved", "parcels"} {
		what, got := "next id of "+endpoint, []any{field(x.ask("pub", endpoint, "next")[0], "first_id")}
		x.restored.renumbered(got, x.facts[what])
		x.compare(what, got)
	}
}

// table starts the live table on its log, and compares its rows.
func (x *inspection) table(dir string) {
	x.t.Helper()
	cmd := command(x.t, *newProgram, x.f, x.environ, "table", "serve", "guests", "--key", "guest", "--log-dir", dir, "--listen", "127.0.0.1:0", "-o", "json")
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		x.t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }() // the error says that it was killed
	var ready struct {
		Address string
		Table   json.RawMessage
	}
	if err := json.NewDecoder(out).Decode(&ready); err != nil {
		x.t.Fatalf("the table does not start: %v", err)
	}
	x.compare("table", values(x.t, bytes.NewReader(ready.Table)))
	x.compare("table event", x.ask("table", "query", ready.Address, "--once"))
}

// unpack unpacks an archive into dir, without its first directory. Tar restores sparse files as such.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	if out, err := exec.CommandContext(within(t, time.Minute), "tar", "-xf", archive, "--strip-components", "1", "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v\n%s", err, out)
	}
}

// startFour starts the servers of the golden realm.
func startFour(f *harness.Fleet) {
	core := slices.Delete(strings.Split(f.Core(), ","), 2, 3)
	for _, n := range f.Nodes {
		n.Program = *newProgram
		n.StartWith("--core", strings.Join(core, ","))
	}
}

// TestPreviousGoldenData opens the data directories of release 0.2.0, and the log of its live table.
func TestPreviousGoldenData(t *testing.T) { atBothLevels(t, previousGoldenData) }

func previousGoldenData(t *testing.T, upgrade bool) {
	f, log := harness.New(t, 4), t.TempDir()
	f.Tolerate("may have forgotten") // the part in memory
	unpack(t, goldenPrevious+"data.tar.gz", filepath.Dir(f.Nodes[0].Data))
	unpack(t, goldenPrevious+"table-log.tar.gz", log)
	startFour(f)
	rise(t, f, goldenAdmin, upgrade)
	x := inspect(t, f, "data", goldenAdmin...)
	x.contents()
	x.table(log)
	x.continues()
}

// TestPreviousGoldenBackup restores a backup of release 0.2.0 on empty servers.
func TestPreviousGoldenBackup(t *testing.T) {
	both(t)
	f := harness.New(t, 4)
	f.Tolerate("a state is being loaded") // a scheduled backup may be due during the restore
	startFour(f)
	for _, n := range f.Nodes {
		n.Ready()
	}
	x := inspect(t, f, "backup", goldenAdmin...)
	x.ask("restore", goldenPrevious+"backup")
	x.restored = endsOfFiles(t, goldenPrevious)
	x.contents()
	x.continues()
}

// TestPreviousGoldenState reads the state files of release 0.2.0, and loads one into a single server.
func TestPreviousGoldenState(t *testing.T) {
	both(t)
	f := harness.New(t, 1)
	f.Nodes[0].Program = *newProgram
	f.StartAll()
	x := inspect(t, f, "state")
	x.ask("realm", "apply", goldenPrevious+"realm-of-one.yaml")
	x.ask("cluster", "restore", "main", goldenPrevious+"main.state")
	x.contents()
}
