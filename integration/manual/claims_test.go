//go:build unix

package manual

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/internal/tutorial"
)

// claim says what tests some blocks. It has one of use, test and why.
type claim struct {
	page, lang, begins string // select the blocks; no page stands for all

	use  func(*reader, block) // TestPages calls it at the block's place in the page
	test string               // the file and the name of another test, which reads the block from the page
	why  string               // nothing runs the block
}

// claims has all blocks but the commands and the Go code that TestPages runs. The first row that selects a block holds.
var claims = []claim{
	{page: "docs/operate/backup.md", lang: "text", begins: "backup_to:", use: (*reader).scheduleBackups},
	{page: "docs/operate/backup.md", lang: "json", use: (*reader).parseForBucket},
	{page: "docs/reference/state-files.md", lang: "yaml", begins: "clusters:", use: (*reader).validateClusters},
	{page: "docs/reference/cli.md", lang: "yaml", begins: "current:", use: (*reader).editContexts},
	{page: "docs/reference/http-details.md", lang: "text", begins: "/v1/", use: (*reader).getKeys},
	{page: "docs/operate/monitoring.md", lang: "console", begins: "$ curl -fo cpu.pprof", use: (*reader).takeProfile},
	{page: "docs/operate/security.md", begins: `{"time":`, use: (*reader).compareAuditRecord},
	{page: "docs/operate/security.md", lang: "yaml", begins: "env:", use: (*reader).startInPod},
	{page: "docs/operate/sites.md", lang: "yaml", begins: "realm: shop\nsites:\n  - {name: east", use: (*reader).applySites},
	{page: "docs/develop/tables.md", begins: "begin ", use: func(r *reader, b block) { r.contains("the last command", r.printed, b.text) }},

	{lang: "yaml", begins: "realm:", test: validDefinitions},
	{lang: "yaml", begins: "issuers:", test: validDefinitions},
	{lang: "yaml", begins: "users:", test: validDefinitions},
	{page: "docs/reference/commands.md", lang: "text", test: "cmd/perdure/manual_test.go TestManualIsCurrent"},
	{page: "docs/rabbitmq/behaviour.md", lang: "python", begins: "import pika", test: "integration/amqp/manual_test.go TestManual"},
	{page: "docs/operate/machines.md", lang: "console", test: "integration/buckets/production_linux_test.go TestProduction"},
	{page: "docs/reference/admin-api.md", lang: "console", begins: "$ curl ", test: "gateway/httpapi/docs_test.go TestCurlExamples"},
	{page: "docs/develop/http.md", lang: "console", begins: "$ curl ", test: "gateway/dataapi/docs_test.go TestCurlExamples"},
	{page: "docs/operate/monitoring.md", lang: "console", begins: "prometheus ", test: "integration/manual/prometheus_test.go TestPrometheus"},
	{page: "docs/operate/monitoring.md", lang: "yaml", begins: "scrape_configs:", test: "integration/manual/prometheus_test.go TestPrometheus"},
	{page: "docs/develop/testing.md", lang: "yaml", test: "server/config_standalone_test.go TestImageAcceptsTheDocumentedVariables"},
	{page: "docs/develop/testing.md", lang: "java", test: "server/config_standalone_test.go TestImageAcceptsTheDocumentedVariables"},
	{page: "docs/reference/settings.md", lang: "yaml", test: "cmd/perdure/docs_test.go TestDocumentedServerConfiguration"},
	{page: "docs/develop/go.md", lang: "text", begins: "WARN a publish waits", test: "client/publish_room_test.go TestClientLogsTroubleByDefault"},
	{page: "docs/operate/monitoring.md", lang: "text", begins: "durable billing ", test: "client/publish_room_test.go TestHealthNamesWhatRefuses"},
	{page: "docs/operate/upgrading.md", lang: "text", begins: "durable ticks ", test: "integration/versions/defaults_test.go TestUpgradeToSafeDefaults"},
	{page: tutorial.Page, lang: "sh", begins: "perdure dev --", test: "integration/manual/tutorial_test.go TestTutorial"},
	{page: tutorial.Page, lang: "text", test: "integration/manual/tutorial_test.go TestTutorial"},
	{page: tutorial.Page, lang: "go", test: quotedPrograms},
	{page: tutorial.Page, lang: "python", test: quotedPrograms},
	{page: tutorial.Page, lang: "ts", test: quotedPrograms},
	{page: tutorial.Page, lang: "java", test: quotedPrograms},

	{page: "docs/start/concepts.md", begins: `cluster "main"`, why: "it is a drawing"},
	{page: "docs/rabbitmq/moving.md", lang: "text", test: "integration/amqp/move_test.go TestMove"},
	{page: "docs/rabbitmq/moving.md", lang: "json", begins: `{"queues"`, test: "integration/amqp/devices_test.go TestDevices"},
	{page: "docs/operate/monitoring.md", begins: "level=WARN ", why: "it is a line of the log; the tests of gateway/amqp cause such lines"},
	{page: "docs/operate/recovery.md", begins: "no server has a whole copy", why: "it is an error message; server/integration/damage_decay_test.go causes that error"},
}

const (
	validDefinitions = "realm/docs_test.go TestDocumentedDefinitionsAreValid"
	quotedPrograms   = "integration/manual/tutorial_test.go TestTutorialQuotesItsPrograms"
)

// claimOf returns the index of the block's claim, or -1.
func claimOf(p page, b block) int {
	return slices.IndexFunc(claims, func(c claim) bool {
		return (c.page == "" || c.page == p.name) && c.lang == b.lang && strings.HasPrefix(strings.TrimSpace(b.text), c.begins)
	})
}

// followBlock does with a block what the page asks for.
func (r *reader) followBlock(b block) {
	switch i := claimOf(r.page, b); {
	case i >= 0:
		if use := claims[i].use; use != nil {
			use(r, b)
		}
	case b.lang == "go":
		r.followCode(b)
	default:
		r.followCommands(b)
	}
}

// followCommands runs the commands of a block, which begins in the reader's directory.
func (r *reader) followCommands(b block) {
	r.inside = ""
	for _, command := range b.commands() {
		if lacksDirection(r.page, b, command) {
			r.t.Fatalf("%s needs a direction", command)
		}
		r.follow(command)
	}
}

// lacksDirection reports whether a command is unsafe to run unseen. Blocks of language console
// have commands that change the machine, such as those with sudo.
func lacksDirection(p page, b block, command string) bool {
	_, has := directions[p.name][command]
	return b.lang == "console" && !has && !strings.HasPrefix(command, "perdure ") && !strings.HasPrefix(command, "cd ")
}

// TestEveryBlockIsClaimed finds blocks that no test reads, and claims without a block or a test.
// With -v, it lists the blocks that nothing runs.
func TestEveryBlockIsClaimed(t *testing.T) {
	used := map[int]bool{}
	for _, p := range readPages(t) {
		for _, b := range p.blocks {
			i := claimOf(p, b)
			used[i] = true
			followed := p.name != tutorial.Page && (b.lang == "go" || len(b.commands()) > 0)
			if i < 0 && !followed {
				t.Errorf("%s:%d: no test reads this block; give commands the language sh, or add a row to claims", p.name, b.line)
			} else if i >= 0 && claims[i].why != "" {
				t.Logf("%s:%d: %s", p.name, b.line, claims[i].why)
			}
			for _, command := range b.commands() {
				if i < 0 && lacksDirection(p, b, command) {
					t.Errorf("%s:%d: %s may change the machine; add it to directions", p.name, b.line, command)
				}
			}
		}
	}
	for i, c := range claims {
		if !used[i] {
			t.Errorf("%s has no block of language %q that begins with %q; correct or remove its claim", c.page, c.lang, c.begins)
		}
		if c.use != nil || c.why != "" {
			continue
		}
		file, name, _ := strings.Cut(c.test, " ")
		if text, err := os.ReadFile(checkout + "/" + file); err != nil || !strings.Contains(string(text), "\nfunc "+name+"(") {
			t.Errorf("a claim names the test %q, which does not exist", c.test)
		}
	}
}
