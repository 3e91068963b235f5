//go:build amqp && linux

package amqp

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// holeFilter must stay: some of the tests that it skips give the broker the names of outside hosts.
const holeFilter = "parameters|federation|shovel|nit tests|feature flags"

// needsHashes matches the two tests that expect the hashes of passwords in an answer.
var needsHashes = regexp.MustCompile(`definition export returns exported definitions$|updates the user with a password hash and hashing function$`)

// holeExceptions has the tests that the door may fail, by what they need. Unless it needs hashes, each must fail at a refused route.
var holeExceptions = map[string]*regexp.Regexp{
	"hashes":                    needsHashes,
	"topic permissions":         regexp.MustCompile(`/topic-permissions`),
	"limits":                    regexp.MustCompile(`(vhost|user)-limits`),
	"another name of the realm": regexp.MustCompile(`PUT /cluster-name`),
}

// holeSpec is a test in the report of Ginkgo.
type holeSpec struct {
	ContainerHierarchyTexts           []string
	LeafNodeType, LeafNodeText, State string
	Failure                           struct{ Message string }
}

// TestRabbitHole runs the suite of a client of the management API. Each side has a network with only loopback.
func TestRabbitHole(t *testing.T) {
	t.Parallel()
	outcomes := map[string]map[string]holeSpec{}
	for _, name := range sides(t) {
		t.Run(name, func(t *testing.T) { outcomes[name] = openProvisioned(t, name).runHole(t) })
	}
	for _, name := range slices.Sorted(maps.Keys(outcomes[rabbitmq])) {
		if spec := outcomes[rabbitmq][name]; spec.State != "passed" && spec.State != "skipped" {
			t.Logf("RabbitMQ fails: %s: %s", name, brief(spec.Failure.Message))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(outcomes[door])) {
		spec := outcomes[door][name]
		reference, compared := outcomes[rabbitmq][name]
		needs := ""
		for what, pattern := range holeExceptions {
			if pattern.MatchString(name) {
				needs = max(needs, what)
			}
		}
		switch {
		case spec.State == "passed", spec.State == "skipped" && reference.State != "passed":
		case needs != "" && (strings.Contains(spec.Failure.Message, "Perdure has no route") || needsHashes.MatchString(name)):
			t.Logf("needs %s: %s", needs, name)
		case compared && reference.State != "passed":
			t.Logf("fails on RabbitMQ too: %s", name)
		default:
			t.Errorf("%s: %s: %s", name, spec.State, brief(spec.Failure.Message))
		}
	}
}

// runHole returns the tests of the suite by their names.
func (s side) runHole(t *testing.T) map[string]holeSpec {
	file := filepath.Join(t.TempDir(), "report.json")
	env := []string{"GOMEGA_DEFAULT_EVENTUALLY_TIMEOUT=20s", "GOMEGA_DEFAULT_EVENTUALLY_POLLING_INTERVAL=100ms"}
	out, failure := s.run(t.Context(), 4**limit, env, os.Getenv("PERDURE_TEST_RABBITHOLE"), "-ginkgo.skip="+holeFilter, "-ginkgo.seed=1",
		"-ginkgo.no-color", "-ginkgo.json-report="+file, fmt.Sprint("-ginkgo.flake-attempts=", *tries))
	var report []struct{ SpecReports []holeSpec }
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &report) != nil || len(report) != 1 {
		t.Fatalf("the suite has left no report: %v, %v\n%s", err, failure, out)
	}
	specs, states := map[string]holeSpec{}, map[string]int{}
	for _, spec := range report[0].SpecReports {
		name := strings.Join(append(spec.ContainerHierarchyTexts, spec.LeafNodeText), " ")
		if spec.LeafNodeType != "It" {
			continue
		}
		states[spec.State]++
		if earlier, repeated := specs[name]; !repeated || earlier.State == "passed" {
			specs[name] = spec
		}
	}
	t.Log(states)
	if states["passed"] < 85 {
		t.Errorf("only %d tests have passed", states["passed"])
	}
	return specs
}
