//go:build versions

package versions

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// A goldenWay is one way back to the state of release 0.3.0.
type goldenWay struct {
	name, facts string             // facts names a file in the folder expected
	servers     int                // two are a realm with sites and without users
	core        string             // the only core server; "": all
	restore     func(*goldenRealm) // fills empty servers; nil: they open the directories in the archive of this way
	upgrade     bool               // run realm upgrade before the work
	parts       string             // the arguments of look.py
}

const (
	lookAtDirectories = "keys work keys moving realm history levels stores links identical versions table table-log " +
		"leases work leases moving transaction subjects rest confined drain identical"
	lookAtPromotion = "caught-up sites identical lost realm levels stores links after-promotion switch west ledger drain switch east ledger identical"
)

var goldenWays = []goldenWay{
	{name: "stopped", facts: "data", servers: 3, parts: lookAtDirectories},
	{name: "stopped", upgrade: true, facts: "data", servers: 3, parts: lookAtDirectories},
	{name: "killed", facts: "data", servers: 3, parts: lookAtDirectories},
	{name: "backup", facts: "backup", servers: 3, restore: restoreBackup,
		parts: "keys work keys moving drained realm levels stores leases work leases moving subjects rest confined drain identical"},
	{name: "state", facts: "state", servers: 1, restore: loadStates,
		parts: "keys work keys moving levels stores links leases work leases moving subjects rest confined drain"},
	// The standby site lacks nearly all entries. It applies them with this version, and then does the work.
	{name: "switched", facts: "switched", servers: 2, core: "s2",
		parts: "caught-up sites identical switch east keys sites realm levels stores links leases sites subjects rest drain switch west ledger identical"},
	{name: "promoted", facts: "promoted", servers: 2, core: "s1", parts: lookAtPromotion},
	{name: "returned", facts: "promoted", servers: 2, core: "s1", parts: lookAtPromotion},
	{name: "sites-backup", facts: "sites-backup", servers: 2, core: "s1", restore: restoreBackup,
		parts: "caught-up drained sites levels stores after-promotion switch west ledger identical"},
}

// TestThirdGolden opens the files of release 0.3.0, and continues their work. Their README describes each way.
func TestThirdGolden(t *testing.T) {
	both(t)
	for _, way := range goldenWays {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			g := openGolden(t, way)
			if way.name == "stopped" {
				rise(t, g.f, g.environ, way.upgrade)
			}
			g.look(way.parts)
			compareFacts(t, g.found, g.file("expected/"+way.facts+".jsonl.gz"))
		})
	}
}

// compareFacts compares facts with those that a release has printed into a file.
func compareFacts(t *testing.T, found []any, file string) {
	t.Helper()
	want := packedValues(t, file)
	if filepath.Base(file) == "state.jsonl.gz" {
		// A state file holds no definition. The test applied this one to a new realm, which wrote its defaults into it.
		found, want = slices.DeleteFunc(found, isDefinition), slices.DeleteFunc(want, isDefinition)
		for _, fact := range found {
			spellAsBefore(fact)
		}
	}
	if restoredFacts.MatchString(filepath.Base(file)) {
		endsOfFiles(t, filepath.Dir(filepath.Dir(file))).renumbered(found, want)
	}
	for i := range min(len(found), len(want)) {
		if !reflect.DeepEqual(found[i], want[i]) {
			t.Fatalf("fact %d is\n%v\nwant\n%v", i+1, found[i], want[i])
		}
	}
	if len(found) != len(want) {
		t.Errorf("%d facts were found, want %d", len(found), len(want))
	}
}

// restoredFacts matches the files of facts that are about restored stores.
var restoredFacts = regexp.MustCompile(`^(sites-)?(backup|series|state)\.`)

// A matcher of the golden definition, and its spelling for a new realm.
const oldPresence, namedPresence = `{"paid":true}`, `{"paid":{"exists":true}}`

// spellAsBefore gives a fact about a durable the old spelling of its matcher.
func spellAsBefore(fact any) {
	parts, _ := fact.([]any)
	for _, part := range parts {
		if keys, ok := part.(map[string]any); ok && keys["matcher"] == namedPresence {
			keys["matcher"] = oldPresence
		}
	}
}

func isDefinition(fact any) bool {
	parts, _ := fact.([]any)
	return len(parts) > 0 && parts[0] == "definition"
}

// goldenRealm is a realm of this version that has the data of one way.
type goldenRealm struct {
	goldenWay
	t       *testing.T
	f       *harness.Fleet
	work    string // the working directory of look.py
	environ []string
	found   []any // the facts so far
}

func openGolden(t *testing.T, way goldenWay) *goldenRealm {
	g := &goldenRealm{goldenWay: way, t: t, f: harness.New(t, way.servers), work: t.TempDir()}
	g.f.Tolerate("may have forgotten") // the part in memory
	if way.restore == nil {
		unpack(t, g.file(way.name+".tar.gz"), filepath.Dir(g.f.Nodes[0].Data))
	}
	log := filepath.Join(g.work, "table-log")
	if err := os.Mkdir(log, 0o700); err != nil {
		t.Fatal(err)
	}
	unpack(t, g.file("table-log.tar.gz"), log)
	first, flags := g.f.Nodes[0], []string(nil)
	if way.core != "" {
		first = g.f.Node(way.core)
		flags = []string{"--core", first.Name + "=" + first.Peer}
	} else {
		g.environ = slices.Clone(goldenAdmin)
	}
	g.environ = append(g.environ, "GOLDEN_HTTP="+first.HTTP)
	for _, n := range g.f.Nodes {
		n.Program, n.ServesHTTP, n.Flags = *newProgram, true, flags
		n.Start()
	}
	for _, n := range g.f.Nodes {
		if way.facts != "promoted" || n == first { // the old site first sets its data aside
			n.Ready()
		}
	}
	if way.restore != nil {
		way.restore(g)
	}
	return g
}

func restoreBackup(g *goldenRealm) {
	g.run("restore", g.file(g.name))
	for _, n := range g.f.Nodes {
		n.Ready()
	}
}

// loadStates loads files that were saved at different moments. So the links must find their positions.
func loadStates(g *goldenRealm) {
	g.look("files users")
	definition, err := os.ReadFile(g.file("realm-of-one.yaml"))
	if err != nil {
		g.t.Fatal(err)
	}
	// A new realm must name the old meaning of true.
	g.run("realm", "apply", write(g.t, "realm.yaml", strings.ReplaceAll(string(definition), oldPresence, namedPresence)))
	for _, link := range []string{"up", "side", "down"} {
		g.run("link", "pause", link)
	}
	for _, cluster := range []string{"depot", "office", "main"} {
		g.run("cluster", "restore", cluster, g.file("state/"+cluster+".state"))
	}
}

func (g *goldenRealm) file(name string) string { return g.absolute("testdata/golden-0.3.0/" + name) }

func (g *goldenRealm) absolute(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		g.t.Fatal(err)
	}
	return path
}

func (g *goldenRealm) run(args ...string) {
	g.t.Helper()
	if r := tryWith(g.t, *newProgram, g.f, g.environ, args...); r.code != 0 {
		g.t.Fatalf("%s: exit status %d\n%s", strings.Join(args, " "), r.code, r.errors)
	}
}

// look runs parts of look.py, and adds their facts.
func (g *goldenRealm) look(parts string) {
	g.t.Helper()
	args := append([]string{g.file("look.py"), g.absolute(*newProgram)}, strings.Fields(parts)...)
	cmd := exec.CommandContext(within(g.t, 15*time.Minute), "python3", args...)
	var facts, problems strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = g.work, &facts, &problems
	cmd.Env = append(command(g.t, *newProgram, g.f, g.environ).Env, "PATH="+os.Getenv("PATH"))
	if err := cmd.Run(); err != nil {
		g.t.Fatalf("look.py %s: %v\n%s", parts, err, &problems)
	}
	g.found = append(g.found, values(g.t, strings.NewReader(facts.String()))...)
}
