//go:build unix

package manual

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// direction is what a reader knows about a command besides its text.
type direction struct {
	before func(*reader) // what the page asks for in words
	after  func(*reader) // checks the effect
	prints string        // a part of what the page promises
	status int           // the exit status that the page promises
	once   bool          // the page has the command twice, and it takes long

	// by runs a command that needs more than a shell, such as a server with a name of its own.
	by func(r *reader, command string) (printed string)

	// instead runs in place of a command that cannot run here, such as one for another
	// machine; why is the reason. It does as much of the command as possible.
	// With only a reason, nothing runs.
	instead, why string
}

// directions has the directions for the commands of each page. The test runs commands
// without one as they are.
var directions = map[string]map[string]direction{
	"README.md": {
		"CGO_ENABLED=0 go test ./...": {instead: "go list ./...", why: "this test is one of them"},
	},
	"docs/operate/backup.md": {
		"perdure backup /backups/2026-11-22":  {prints: ": backed up"},
		"perdure restore /backups/2026-11-22": {before: (*reader).replaceServers, prints: ": restored"},
		"perdure restore /backups/2026-11-22 --map-server s1=n1 --map-server s2=n2 --map-server s3=n3": {before: (*reader).renameServers},

		"perdure durable restore flights audit /backups/2026-11-22": {
			before: func(r *reader) { r.run("perdure durable purge flights audit --yes") }, prints: "restored",
		},
	},
	"docs/develop/durables.md": {
		"perdure sub orders --durable audit --ack --count 3":     {prints: "three"},
		"perdure sub orders --durable mailing --idle-timeout 1s": {prints: "one"},
	},
	"docs/develop/maps.md": {
		"perdure sub prices --durable latest --idle-timeout 1s": {prints: "gold  2  2410"},
		"perdure map get prices table gold":                     {prints: "2420"},
	},
	"docs/develop/filters.md": {
		"perdure sub --subject 'orders.*.new' --durable new --ack --count 1": {prints: "one pizza"},
	},
	"docs/develop/groups.md": {
		"perdure sub orders --durable billing --standby --ack --count 1": {prints: "one"},
		"perdure group show orders M1":                                   {prints: "keeps 1 unfinished message"},
		"perdure group release orders M1":                                {prints: "released 1 message"},
	},
	"docs/operate/realm.md": {
		"perdure realm plan shop.yaml": {prints: "stores[orders]"},
		"perdure realm edit":           {instead: "EDITOR=true perdure realm edit --yes", why: "there is nobody to edit"},
		"perdure realm rollback 1":     {instead: "perdure realm rollback 1 --yes", why: asks},
		"perdure cluster suspend main": {before: (*reader).changeDurability},
	},
	"docs/operate/security.md": {
		"perdure realm can-i shop publish orders --file secure.yaml": {prints: "yes: shop has {may: [publish, subscribe], endpoints: [orders]}"},

		"perdure user create admin --tls-dir tls/admin":    {instead: "echo 'a long secret' | perdure user create admin --tls-dir tls/admin", why: asksPassword},
		"perdure user ls --user admin --tls-ca tls/ca.crt": {instead: "PERDURE_CLIENT_PASSWORD='a long secret' perdure user ls --user admin --tls-ca tls/ca.crt", why: asksPassword, prints: "admin"},
	},
	"docs/develop/tables.md": {
		"perdure table serve orders --key guest --log-dir b --listen 127.0.0.1:7501 --peers 127.0.0.1:7500": {prints: "source: peer"},

		`perdure table query 127.0.0.1:7510 '{"state":"open"}' --once`: {prints: "message 3\nrow     bob  2  " + `{"guest":"bob","state":"open"}` + "\nend"},
		"perdure table query 127.0.0.1:7502 --once -o json":            {prints: `"body":"2410"}` + "\n" + `{"event":"end"`},
	},
	"docs/reference/state-files.md": {
		"perdure state diff main.state old.state": {status: 1, prints: "flights"},
		"perdure state show main.state":           {prints: "cluster main, realm revision "},
		"perdure state verify main.state":         {prints: "main.state: valid: "},

		"perdure cluster restore main --from-server s1 " + scheduled: {before: (*reader).findScheduledBackup},
	},
}

// preparations are what readers have done before they open a page.
var preparations = map[string]func(*reader){
	"docs/develop/go.md": func(r *reader) {
		r.run("perdure dev --realm shop.yaml")
	},
	"docs/operate/backup.md": func(r *reader) {
		r.replaceRealm()
		r.publishFlights()
	},
	"docs/operate/failures.md":    (*reader).replaceRealm,
	"docs/operate/recovery.md":    (*reader).replaceRealm,
	"docs/operate/maintenance.md": (*reader).replaceRealm,
	"docs/operate/monitoring.md":  (*reader).replaceRealm,
	"docs/operate/security.md": func(r *reader) {
		r.run("perdure tls init --servers s1=127.0.0.1,s2=127.0.0.1,s3=127.0.0.1 --clients admin,shop")
		r.run("perdure server")
		r.run("perdure realm apply secure.yaml --tls-dir tls/admin")
	},
	"docs/operate/realm.md":         runs("perdure dev"),
	"docs/reference/state-files.md": (*reader).saveStates,
	"docs/operate/upgrading.md":     (*reader).replaceRealm,
}

// definitions has the page of each file that readers save. The content is the first
// block of language yaml on that page.
var definitions = map[string]string{
	"shop.yaml":     "docs/operate/realm.md",
	"maps.yaml":     "docs/develop/maps.md",
	"durables.yaml": "docs/develop/durables.md",
	"groups.yaml":   "docs/develop/groups.md",
	"realm.yaml":    "docs/reference/definition.md",
	"server.yaml":   "docs/reference/settings.md",
	"tables.yaml":   "docs/develop/tables.md",
	"secure.yaml":   "docs/operate/security.md",
}

// TestDirectionsNameCommands finds directions for commands that no page has any more.
// With -v, it lists the commands that do not run as they are written.
func TestDirectionsNameCommands(t *testing.T) {
	has := map[string][]string{}
	for _, p := range readPages(t) {
		for _, b := range p.blocks {
			has[p.name] = append(has[p.name], b.commands()...)
		}
	}
	for page, list := range directions {
		for command, d := range list {
			if !slices.Contains(has[page], command) {
				t.Errorf("%s does not have the command %q; correct or remove its direction", page, command)
			}
			if d.instead != "" && d.why == "" {
				t.Errorf("%s: %s: a command is replaced for a reason", page, command)
			}
			if d.why != "" {
				t.Logf("%s: %s: %s", page, command, d.why)
			}
		}
	}
}

// shows returns a step that runs a command, which must print a text.
func shows(command, text string) func(*reader) {
	return func(r *reader) { r.contains(command, r.run(command), text) }
}

// runs returns a step that runs a command.
func runs(command string) func(*reader) {
	return func(r *reader) { r.run(command) }
}

// publishFlights publishes the sample data.
func (r *reader) publishFlights() { r.run("perdure pub flights --jsonl flights.jsonl") }

// changeDurability gives a store another durability in the file of the definition that the servers have.
func (r *reader) changeDurability() {
	r.run("perdure realm apply shop.yaml")
	r.run("perdure pub orders one")
	r.run("sed -i.bak 's/byte_limit: 1GiB/durability: async/' shop.yaml && ! cmp shop.yaml shop.yaml.bak")
}

// replaceServers stops the servers, and starts new ones with empty data directories.
func (r *reader) replaceServers() {
	r.stopAll()
	r.run("rm -rf " + r.path("servers") + "/*")
	r.run("perdure server")
}

// renameServers starts empty servers with other names.
func (r *reader) renameServers() {
	core := r.core
	r.core = []string{"n1", "n2", "n3"}
	r.replaceServers()
	r.core = core
}

// asks says why a command cannot run without a terminal.
const asks = "it asks for a name"

// asksPassword says why a command cannot run without a terminal.
const asksPassword = "it asks for a password"

// replaceRealm starts new servers with an unused cluster.
func (r *reader) replaceRealm() {
	r.replaceServers()
	r.run("perdure realm apply realm.yaml")
}

// scheduled is the name of a scheduled backup.
const scheduled = "main.main-1.20261122T130000Z.state"

// findScheduledBackup starts new servers, one of which has a scheduled backup.
func (r *reader) findScheduledBackup() {
	r.replaceRealm()
	text, err := os.ReadFile(r.path("main.state"))
	if err != nil {
		r.t.Fatal(err)
	}
	r.write("servers/s1/state/"+scheduled, string(text))
}

// saveStates makes the files that docs/reference/state-files.md looks into.
func (r *reader) saveStates() {
	r.run("perdure dev --realm realm.yaml")
	r.publishFlights()
	r.run("perdure cluster backup main --file old.state")
	r.run("perdure pub flights late")
	r.run("perdure cluster backup main --file main.state")
}

// redirect replaces the directories and ports that belong to the machine by those of the reader.
func (r *reader) redirect(command string) string {
	places := slices.Concat(r.places, []string{"/backups/", r.path("backups") + "/", "/etc/perdure/", r.path("") + "/"})
	return strings.NewReplacer(places...).Replace(r.redirectTables(command))
}

var lengths = regexp.MustCompile(`--(count|duration|runs|kills) \S+`)

// shorten makes a benchmark short. It changes the flags that the page gives, and
// returns variables for the flags that the page does not give.
func shorten(command, duration string) (short string, environ []string) {
	short = lengths.ReplaceAllStringFunc(command, func(flag string) string {
		name, _, _ := strings.Cut(flag, " ")
		return name + " " + map[string]string{"--count": "200", "--duration": duration, "--runs": "1", "--kills": "1"}[name]
	})
	environ = []string{"PERDURE_BENCH_BACKLOG=1000"}
	if !strings.Contains(command, "failover") { // which needs three
		environ = append(environ, "PERDURE_BENCH_SERVERS=1")
	}
	if !strings.Contains(command, "--count") { // which excludes the others
		environ = append(environ, "PERDURE_BENCH_WARMUP=20ms", "PERDURE_BENCH_DURATION="+duration)
	}
	return short, environ
}
