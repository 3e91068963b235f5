//go:build versions

package versions

import (
	"strings"
	"testing"
)

// In a matcher of the last release, true tests whether a field is present. Its durable keeps that meaning, and its programs still subscribe.
func TestOldMatchersKeepTheirMeaning(t *testing.T) {
	both(t)
	const paid = `{"paid":true}`
	const definition = `realm: tests
clusters:
  - name: main
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores: [{name: orders, endpoint: true, durables: [{name: listed, type: shared, matcher: {paid: true}}]}]
`
	old, program := *oldProgram, *newProgram
	f := prepare(t, old)
	f.StartAll()
	f.Apply(definition)
	run(t, old, f, "durable", "create", "orders", "made", "--match", paid)
	restartAs(program, f.Nodes...)
	said := run(t, program, f, "realm", "upgrade", "--yes")
	for _, want := range []string{"durable listed of store orders keeps", "durable made of store orders keeps", `{"paid":{"exists":true}}`, `{"paid":{"truthy":true}}`} {
		if !strings.Contains(said, want) {
			t.Errorf("the upgrade does not say %q:\n%s", want, said)
		}
	}
	run(t, program, f, "realm", "apply", write(t, "realm.yaml", definition))
	run(t, program, f, "durable", "change", "orders", "made", "--match", paid)
	run(t, old, f, "durable", "create", "orders", "new", "--match", paid)
	run(t, old, f, "pub", "orders", "unpaid", "--field", "paid:bool=false")
	run(t, old, f, "pub", "orders", "settled", "--field", "paid:bool=true")
	for durable, want := range map[string]string{"listed": "unpaid", "made": "unpaid", "new": "settled"} {
		if got := run(t, old, f, "sub", "orders", "--durable", durable, "--match", paid, "--ack", "--count", "1"); !strings.Contains(got, want) {
			t.Errorf("durable %s begins with %q, want %s", durable, got, want)
		}
	}
	run(t, program, f, "durable", "create", "orders", "made", "--match", `{"paid":{"exists":true}}`)
	refuses(t, program, f, "MATCHER_MISMATCH", "durable", "create", "orders", "made", "--match", `{"paid":{"truthy":true}}`)
}
