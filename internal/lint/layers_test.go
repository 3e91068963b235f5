package lint

import (
	"slices"
	"strings"
	"testing"
)

// layers lists the packages, bottom first, with what each may import from this
// module. Outside server, a package without a line fails: give it a place here first. x/...
// stands for x and everything below it. Tests may import more, within what the
// compiler allows; but see testOnly.
var layers = []layer{
	{"internal/heap", nil},
	{"internal/version", nil},
	{"internal/recycle", nil},
	{"internal/fifo", nil},
	{"internal/cause", nil},
	{"internal/findings", nil},
	{"api/perdure/v1", of("internal/recycle")},
	{"api/peer/v1", nil},
	{"api/state/v1", nil},
	{"api/table/v1", nil},
	{"internal/wholefile", nil},
	{"internal/tablelog", of("api/table/v1", "internal/wholefile")},
	{"integration/bitrot", of("cluster", "store")},
	{"internal/firstrealm", nil},
	{"internal/fleet", of("internal/findings")},
	{"internal/flights", nil},
	{"internal/lint", nil},
	{"internal/docpage", nil},
	{"internal/testtier", nil},
	{"internal/scripttest", nil},
	{"internal/testwait", nil},
	{"internal/lazy", nil},
	{"internal/amqp", nil},
	{"internal/amqp/storename", nil},
	{"internal/amqp/pattern", nil},
	{"internal/amqp/queuename", nil},
	{"internal/amqp/deadletter", of("internal/amqp/queuename")},
	{"internal/longlock", nil},
	{"internal/idle", nil},
	{"internal/testnet", of("internal/lazy")},
	{"internal/usertext", nil},
	{"internal/standby", of("api/perdure/v1", "internal/usertext")},
	{"internal/certs", of("internal/usertext")},
	{"internal/passwords", nil},
	{"internal/socket", nil},
	{"internal/lean", of("internal/fifo", "internal/longlock", "internal/socket")},
	{"internal/records", of("internal/longlock", "internal/socket")},
	{"internal/histogram", nil},
	{"internal/eventlog", nil},
	{"internal/loglevel", nil},
	{"internal/spannames", nil},
	{"cmd/perdure/internal/reasons", of("internal/cause", "internal/usertext")},

	{"message", of("internal/lazy", "internal/recycle")},
	{"internal/alias", of("message")},
	{"message/portable", of("message", "internal/usertext")},
	{"realm", of("message", "internal/usertext", "internal/amqp/storename", "internal/amqp/pattern")},
	{"realm/catalog", of("realm", "api/state/v1", "internal/usertext")},
	{"realm/schedule", of("realm")},
	{"durable", of("message")},
	{"durable/dispatch", of("durable", "message")},
	{"store", of("internal/alias", "message", "durable", "realm", "store/statefile", "api/state/v1", "internal/usertext", "internal/amqp/storename")},
	{"store/statefile", of("message", "durable", "internal/lazy", "internal/amqp/queuename")},
	{"store/forward", of("message", "store", "api/state/v1")},

	{"cluster", of("internal/fifo", "internal/histogram", "internal/usertext")},
	{"cluster/journal", nil},
	{"cluster/raftlog", of("cluster", "cluster/journal", "internal/heap", "internal/histogram", "internal/usertext")},
	{"cluster/peer", of("cluster", "api/peer/v1", "internal/longlock", "internal/records", "internal/recycle", "internal/socket")},
	{"cluster/promotion", of("cluster")},
	{"internal/flow", nil},
	{"internal/lostquorum", nil},
	{"cluster/clustertest", of("cluster")},

	// The cores of a server. Its other parts need no line: see rows.
	{"server/service", of("internal/fifo", "cluster", "store", "store/statefile", "durable", "durable/dispatch", "message", "api/perdure/v1", "api/state/v1")},
	{"server/service/stored", of("server/service", "cluster", "store", "durable/dispatch", "message", "api/state/v1")},
	{"server/internal/control/placement", []string{"internal/histogram"}},
	{"server/internal/control/watchdog/judge", nil},

	{"internal/forgateway", of("internal/idle")},
	{"client/internal/clienterr", of("api/perdure/v1", "internal/cause")},
	{"client/internal/route", of("client/internal/clienterr", "api/perdure/v1", "internal/lean", "internal/records", "internal/idle", "internal/socket")},
	{"client", of("client/internal/...", "internal/cause", "internal/findings", "api/perdure/v1", "api/table/v1", "message", "internal/longlock",
		"internal/flow", "internal/tablelog", "internal/forgateway", "internal/lean", "internal/recycle", "internal/idle", "internal/usertext")},
	{"client/admin", of("client", "client/internal/...", "api/perdure/v1", "message", "realm", "internal/eventlog", "internal/passwords", "internal/standby",
		"internal/longlock", "internal/usertext")},
	{"client/tracing", of("client", "message", "internal/spannames")},
	{"client/health", of("client", "internal/usertext", "internal/amqp/queuename", "internal/amqp/deadletter", "internal/amqp/storename")},
	{"client/backup", of("internal/firstrealm", "client", "realm", "message", "store/statefile", "internal/wholefile", "internal/usertext")},
	{"client/backup/internal/bucket", of("client/backup")},
	{"client/backup/backups", of("client", "client/backup", "client/backup/internal/bucket", "internal/wholefile", "message")},
	{"client/outcome", of("client")},
	{"gateway/amqp/amqpview", of("client", "internal/amqp/wire", "message")},
	{"client/importer", of("internal/alias", "internal/wholefile", "client", "message", "message/portable", "realm", "client/outcome", "internal/usertext",
		"internal/amqp/queuename", "internal/amqp/deadletter", "internal/amqp/storename")},
	{"bench/internal/chart", nil},
	{"bench/internal/delay", nil},
	{"bench", of("client", "message", "bench/internal/chart", "bench/internal/delay", "internal/fleet", "internal/certs")},
	{"server/testrig", of("server")},
	{"embedded/whole", of("embedded", "server")},
	{"perduretest", of("server/testrig", "embedded/whole", "internal/testwait", "server", "client", "message", "api/perdure/v1", "internal/testnet")},

	// The APIs over HTTP are clients of their own server. Package embedded gives them to package server.
	{"gateway/httpjson", of("server/fault", "server/meter", "client", "realm", "message", "api/perdure/v1", "internal/usertext",
		"gateway/amqp/amqpview", "message/portable")},
	{"gateway/openapi", of("gateway/httpjson")},
	{"gateway/openapi/openapitest", nil},
	{"gateway/apitest", of("gateway/httpjson", "gateway/openapi/openapitest", "server", "client", "internal/certs", "internal/testnet",
		"server/testrig", "internal/testwait")},
	{"gateway/dataapi", of("gateway/httpjson", "gateway/openapi", "server/inproc", "server/access", "server/fault", "client", "realm", "message", "api/perdure/v1",
		"internal/histogram", "internal/longlock", "internal/recycle", "internal/usertext", "server/meter", "server/metrics", "internal/forgateway")},
	{"gateway/amqp/rabbit", of("gateway/amqp", "internal/passwords", "internal/usertext", "realm", "internal/amqp/queuename", "internal/amqp/pattern")},
	{"internal/amqp/wire", nil},
	{"gateway/amqp/internal/channelstate", of("internal/amqp/wire")},
	{"internal/amqp/routing", of("internal/amqp/wire")},
	{"internal/amqp/topology", of("internal/amqp/wire", "internal/amqp/routing", "internal/amqp/queuename", "internal/amqp/pattern")},
	{"gateway/amqp/internal/vhost", of("internal/amqp/wire", "internal/amqp/routing", "internal/amqp/topology",
		"client", "message", "realm", "internal/amqp/deadletter", "internal/forgateway", "internal/amqp/queuename", "internal/cause")},
	{"gateway/amqp/amqptool", of("client", "gateway/amqp/amqpview", "internal/amqp/routing", "internal/amqp/topology",
		"gateway/amqp/internal/vhost", "internal/amqp/wire", "message", "realm", "internal/amqp/deadletter", "internal/amqp/queuename")},
	{"gateway/amqp", of("gateway/amqp/internal/...", "internal/amqp/...", "internal/idle", "server/inproc", "server/access", "server/meter", "server/metrics", "client", "realm", "message",
		"client/health", "gateway/amqp/amqpview", "internal/longlock", "internal/version", "gateway/amqp/amqptool", "internal/eventlog", "internal/amqp/deadletter",
		"internal/forgateway", "internal/recycle", "internal/socket", "internal/usertext", "server/audit", "internal/cause", "internal/findings")},
	{"embedded/internal/autobackup", of("client", "client/backup", "client/backup/backups", "server/inproc", "server/metrics", "server/states")},
	{"embedded/internal/setup", of("client", "gateway/amqp", "gateway/amqp/rabbit", "internal/firstrealm", "internal/passwords", "internal/usertext",
		"realm", "realm/catalog", "server", "server/fault", "server/inproc")},
	{"gateway/console", nil},
	{"gateway/amqp/amqpapi", of("gateway/amqp", "gateway/amqp/amqptool", "gateway/amqp/amqpview", "gateway/amqp/internal/...", "internal/amqp/...", "gateway/amqp/rabbit",
		"gateway/httpjson", "server/access", "server/fault", "server/inproc", "server/meter", "client", "realm", "message", "internal/usertext", "internal/version")},
	{"gateway/httpapi", of("server/inproc", "gateway/httpjson", "gateway/openapi", "server", "server/access", "server/fault", "server/history", "server/meter", "server/states",
		"gateway/amqp/amqpview", "client", "client/backup", "client/health", "realm", "message", "api/perdure/v1", "internal/usertext", "internal/wholefile",
		"gateway/amqp", "gateway/amqp/amqptool", "internal/amqp/deadletter")},

	{"embedded", of("embedded/internal/autobackup", "realm", "gateway/amqp", "gateway/console", "gateway/dataapi", "gateway/httpapi", "server",
		"client/backup/backups", "internal/heap", "internal/loglevel", "gateway/amqp/amqpapi", "embedded/internal/setup")},

	// These only forward old names. No other package in server may import a gateway.

	// The command line. The kit comes first, then the groups of commands.
	{"cmd/perdure/internal/contexts", of("client", "realm", "internal/usertext", "internal/wholefile")},
	{"cmd/perdure/internal/cli", of("internal/wholefile", "internal/version", "cmd/perdure/internal/contexts", "store/statefile", "realm", "client", "message", "api/perdure/v1", "internal/fleet", "internal/usertext", "internal/certs",
		"internal/amqp/queuename", "internal/amqp/deadletter", "internal/amqp/storename")},
	{"cmd/perdure/internal/tlscmd", of("cmd/perdure/internal/cli", "internal/certs", "internal/wholefile", "message", "realm", "server",
		"client/backup/backups")},
	{"cmd/perdure/internal/statecli", of("cmd/perdure/internal/cli", "client", "client/backup", "client/backup/backups", "store", "store/statefile", "message/...",
		"internal/usertext", "internal/amqp/storename")},
	{"cmd/perdure/internal/usercmd", of("cmd/perdure/internal/cli", "client")},
	{"cmd/perdure/internal/realmcmd", of("internal/wholefile", "cmd/perdure/internal/cli", "client", "realm", "message",
		"internal/usertext", "internal/amqp/queuename", "internal/amqp/storename")},
	{"cmd/perdure/internal/clustercmd", of("internal/cause", "cmd/perdure/internal/cli", "client", "client/health", "client/backup", "realm", "store/statefile", "message/...", "internal/usertext", "internal/wholefile",
		"cmd/perdure/internal/statecli", "server/salvage", "store", "client/backup/backups", "internal/amqp/queuename", "gateway/amqp/amqptool", "internal/amqp/storename")},
	{"cmd/perdure/internal/messagecmd", of("internal/cause", "cmd/perdure/internal/cli", "cmd/perdure/internal/statecli", "client", "client/importer", "realm", "store/statefile", "message/...", "client/outcome", "internal/usertext",
		"client/health", "gateway/amqp/amqpview", "internal/amqp/queuename", "internal/alias", "internal/amqp/storename")},
	{"cmd/perdure/internal/tablecmd", of("cmd/perdure/internal/cli", "client", "message", "internal/certs", "internal/usertext")},
	{"cmd/perdure/internal/devcmd", of("cmd/perdure/internal/amqpcmd", "cmd/perdure/internal/cli", "cmd/perdure/internal/contexts", "cmd/perdure/internal/clustercmd", "cmd/perdure/internal/realmcmd", "client", "realm", "internal/fleet", "internal/certs", "internal/wholefile",
		"internal/firstrealm")},
	{"cmd/perdure/internal/groupcmd", of("cmd/perdure/internal/cli", "client")},
	{"cmd/perdure/internal/amqpcmd", of("cmd/perdure/internal/cli", "client", "realm", "gateway/amqp/amqpview", "internal/usertext",
		"gateway/amqp/rabbit", "gateway/amqp", "gateway/amqp/amqptool", "message", "internal/amqp/queuename", "internal/amqp/deadletter")},
	{"cmd/perdure/internal/contextcmd", of("cmd/perdure/internal/cli", "cmd/perdure/internal/contexts", "client")},
	{"cmd/perdure/internal/topcmd", of("cmd/perdure/internal/cli", "client", "internal/usertext", "internal/amqp/storename")},
	{"cmd/perdure/internal/opscmd", of("internal/findings", "cmd/perdure/internal/cli", "client", "server", "realm", "api/perdure/v1", "client/backup/backups", "internal/certs", "internal/loglevel", "cmd/perdure/internal/reasons", "internal/usertext",
		"internal/amqp/deadletter", "internal/amqp/queuename")},
	{"examples/...", of("client", "message", "embedded", "server")},
	{"cmd/perdure/internal/democmd", of("cmd/perdure/internal/cli", "client", "message", "internal/fleet", "internal/flights")},
	{"cmd/perdure/internal/benchcmd", of("cmd/perdure/internal/cli", "client", "bench", "realm", "internal/usertext")},
	{"cmd/perdure", of("cmd/perdure/internal/...", "client/backup/backups", "embedded", "server", "internal/fleet", "internal/loglevel")},

	{"server/integration", nil},
	{"server/internal/sitemodel", nil},
	{"integration/...", of("api/...", "message", "realm/...", "durable/...", "store/...", "cluster/...", "server/...",
		"client", "bench", "embedded", "gateway/amqp", "gateway/dataapi", "internal/fleet", "internal/flights", "internal/heap", "internal/lean",
		"internal/flow", "internal/lostquorum", "internal/testwait", "integration/...", "internal/amqp/queuename")},
}

// rows has the parts of a server, bottom first. A part imports its own row, the rows below it, and belowServer.
// Some parts lie outside the folder of their row, because gateways or commands import them.
var rows = [][]string{
	{"server/internal/base/...", "server/access", "server/audit", "server/fault", "server/meter", "server/metrics", "server/salvage",
		"server/repairplan", "server/service/...", "server/states"},
	{"server/internal/state/..."},
	{"server/internal/control/...", "server/history"},
	{"server/internal/rpc/...", "server/inproc"},
	{"server", "server/internal/inside"},
}

var belowServer = of("api/...", "cluster/...", "durable/...", "internal/...", "message/...", "realm/...", "store/...")

// rowOf returns the index of a package in rows, or -1.
func rowOf(dir string) int {
	return slices.IndexFunc(rows, func(row []string) bool { return matches(dir, row) })
}

func partMayImport(dir, imported string) bool {
	row := rowOf(imported)
	return matches(imported, belowServer) || row >= 0 && row <= rowOf(dir)
}

// testOnly packages hold harnesses. Only tests, integration and other harnesses import them, so
// that no testing code is linked into the program.
var testOnly = []string{
	"cluster/clustertest", "gateway/openapi/openapitest", "gateway/apitest", "integration/bitrot",
	"internal/docpage", "internal/scripttest", "internal/testnet", "server/testrig", "embedded/whole", "internal/testtier", "internal/testwait", "perduretest",
}

type layer struct {
	dir string
	may []string
}

func of(dirs ...string) []string { return dirs }

// place finds the line of a package.
func place(dir string) (layer, bool) {
	for _, l := range layers {
		if matches(dir, []string{l.dir}) {
			return l, true
		}
	}
	return layer{}, false
}

// layerProblems returns the forbidden imports of a package.
func layerProblems(p pkg) []string {
	dir := p.dir()
	l, listed := place(dir)
	if !listed && topFolder(dir) == "server" && rowOf(dir) < 0 {
		return []string{dir + " is in no row; move it below server/internal/rpc, control, state or base, as ARCHITECTURE.md describes"}
	}
	if !listed && rowOf(dir) < 0 {
		return []string{dir + " has no place in layers; give it a line in internal/lint/layers_test.go"}
	}
	var problems []string
	for _, imp := range p.Imports {
		own, ok := strings.CutPrefix(imp, module)
		if !ok {
			continue
		}
		if own == "client/admin" && !strings.HasPrefix(dir, "examples/") {
			own = "client" // a package that may use one may use the other
		}
		if listed && !matches(own, l.may) || !listed && !partMayImport(dir, own) {
			problems = append(problems, dir+" imports "+own+", which is not below it; "+
				"declare the interface where it is used, or move the code down")
			continue
		}
		if matches(own, testOnly) && !matches(dir, testOnly) && !matches(dir, []string{"integration/..."}) {
			problems = append(problems, dir+" imports "+own+" outside its tests; harnesses stay out of the program")
		}
	}
	return problems
}

func TestLayers(t *testing.T) {
	all := mustPackages(t)
	for _, p := range all {
		for _, problem := range layerProblems(p) {
			t.Error(problem)
		}
	}
}

// missing returns the patterns that match no package.
func missing(all []pkg, patterns []string) []string {
	var names []string
	for _, pattern := range patterns {
		if !slices.ContainsFunc(all, func(p pkg) bool { return matches(p.dir(), []string{pattern}) }) {
			names = append(names, pattern)
		}
	}
	return names
}

// TestTablesNamePackages finds lines about packages that do not exist. They
// would permit imports that nobody reviewed.
func TestTablesNamePackages(t *testing.T) {
	named := slices.Concat(pure, testOnly, slices.Concat(rows...))
	for _, l := range layers {
		named = append(append(named, l.dir), l.may...)
	}
	slices.Sort(named)
	for _, name := range missing(mustPackages(t), slices.Compact(named)) {
		t.Errorf("internal/lint names the package %s, which does not exist; remove it from the tables", name)
	}
}

func TestMissingSeesPlantedNames(t *testing.T) {
	all := []pkg{{ImportPath: module + "store"}, {ImportPath: module + "cluster/peer"}}
	got := missing(all, []string{"store", "store/...", "store/pages", "cluster", "cluster/...", "realm/..."})
	if want := []string{"store/pages", "cluster", "realm/..."}; !slices.Equal(got, want) {
		t.Errorf("missing packages: %q, want %q", got, want)
	}
}

func TestLayersSeePlantedImports(t *testing.T) {
	for _, tc := range []struct {
		dir, imports string
		problems     int
	}{
		{"message", "encoding/binary", 0},
		{"message", module + "realm", 1},
		{"durable", module + "message", 0},
		{"durable", module + "durable/dispatch", 1},
		{"client", module + "store", 1},
		{"cluster/raftlog", module + "cluster", 0},
		{"cluster/raftlog", module + "api/state/v1", 1},
		{"server", module + "cluster/clustertest", 1},
		{"server", module + "client", 1},
		{"integration/sim", module + "cluster/clustertest", 0},
		{"server/internal/control/fresh", module + "store", 0},
		{"server/internal/control/fresh", module + "server/fault", 0},
		{"server/internal/control/fresh", module + "server/internal/state/route", 0},
		{"server/internal/control/fresh", module + "server/internal/control/upkeep", 0},
		{"server/internal/control/fresh", module + "server/internal/rpc/admin", 1},
		{"server/internal/control/fresh", module + "server/inproc", 1},
		{"server/internal/rpc/fresh", module + "server", 1},
		{"server/internal/rpc/fresh", module + "gateway/httpapi", 1},
		{"server/internal/base/fresh", module + "server/internal/state/route", 1},
		{"server/service", module + "server/fault", 1},
		{"server/fresh", "fmt", 1},
		{"nowhere", "fmt", 1},
	} {
		got := layerProblems(pkg{ImportPath: module + tc.dir, Imports: []string{tc.imports}})
		if len(got) != tc.problems {
			t.Errorf("%s importing %s: %q, want %d problems", tc.dir, tc.imports, got, tc.problems)
		}
	}
}
