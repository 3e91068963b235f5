//go:build versions

package versions

import (
	"strings"
	"testing"
)

// Until the upgrade of the realm, a limit of bytes counts more than bodies. An import must not hide that.
func TestImportOfByteLimitNamesTheUpgrade(t *testing.T) {
	both(t)
	const definition = `realm: tests
clusters: [{name: main, services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]}]
amqp: {vhosts: [{name: /, cluster: main}]}
`
	program := *newProgram
	f := prepare(t, *oldProgram)
	f.StartAll()
	f.Apply(definition)
	restartAs(program, f.Nodes...)
	file := write(t, "queues.json", `{"queues": [{"vhost": "/", "name": "tight", "arguments": {"x-max-length-bytes": 15}}]}`)
	if r := try(t, program, f, "amqp", "import", file, "--dry-run"); r.code != 3 || !strings.Contains(r.errors, "until perdure realm upgrade") {
		t.Errorf("before the upgrade, the import ends with %d:\n%s", r.code, r.errors)
	}
	run(t, program, f, "realm", "upgrade", "--yes")
	if said := run(t, program, f, "amqp", "import", file, "--yes"); strings.Contains(said, "upgrade") {
		t.Errorf("after the upgrade, the import says:\n%s", said)
	}
}
