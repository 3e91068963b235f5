//go:build amqp && linux

package amqp

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A suite is the tests of another project. The script run compiles it into a folder, and lists its tests there in NAME.txt.
type suite struct {
	name     string
	variable string // names the folder
	atOnce   int    // how many of its tests may use one broker at a time
	// run runs the first of the tests, and may continue with the next ones while they pass.
	run func(ctx context.Context, s side, program string, tests []string) []result
}

var suites = []suite{
	{"java", "PERDURE_TEST_JAVA_SUITE", 1, runJava},
	{"amqp091", "PERDURE_TEST_GO_SUITES", 1, runGo},
	{"watermill", "PERDURE_TEST_GO_SUITES", 4, runGo},
	{"gocdk", "PERDURE_TEST_GO_SUITES", 1, runGo},
}

// testsOfBroker is about how many tests one broker gets. A larger suite runs on several brokers side by side.
const testsOfBroker = 100

type verdict string

const passed, failed, skipped verdict = "PASS", "FAIL", "SKIP"

type result struct {
	verdict verdict
	message string
}

// results has the last result of each test on each side.
type results struct {
	sync.Mutex
	of map[[2]string]result // by side and test
}

// TestSuites fails for each test that RabbitMQ passes and the door does not.
func TestSuites(t *testing.T) {
	t.Parallel()
	for _, u := range suites {
		t.Run(u.name, func(t *testing.T) {
			t.Parallel()
			tests := u.tests(t)
			all := &results{of: map[[2]string]result{}}
			t.Cleanup(func() { u.compare(t, tests, all) })
			for _, name := range sides(t) {
				for i, part := range deal(tests, 1+len(tests)/testsOfBroker) {
					t.Run(fmt.Sprint(name, "-", i+1), func(t *testing.T) {
						t.Parallel()
						s := open(t, name)
						if u.name == "java" { // it also tries wrong passwords
							s.secure(t)
						}
						var running sync.WaitGroup
						for _, share := range deal(part, u.atOnce) {
							running.Go(func() { u.runAll(t, name, s, share, all) })
						}
						running.Wait()
					})
				}
			}
		})
	}
}

func (u suite) program() string { return filepath.Join(os.Getenv(u.variable), u.name) }

// tests returns the names of the tests that the flags choose.
func (u suite) tests(t *testing.T) []string {
	list, err := os.ReadFile(u.program() + ".txt")
	if err != nil {
		t.Fatalf("%v; run the test with integration/amqp/run", err)
	}
	tests := slices.DeleteFunc(strings.Fields(string(list)), func(test string) bool {
		return !chosen(t, test) || *onlySide == door && *only == "" && unfit[u.name+"/"+test] != ""
	})
	if len(tests) == 0 {
		t.Fatalf("no test of this suite matches -only %q", *only)
	}
	return tests
}

// deal divides tests into at most n parts.
func deal(tests []string, n int) [][]string {
	parts := make([][]string, min(n, len(tests)))
	for i, test := range tests {
		parts[i%n] = append(parts[i%n], test)
	}
	return parts
}

// runAll runs tests one after the other, and repeats each one that fails unexpectedly.
func (u suite) runAll(t *testing.T, name string, s side, tests []string, all *results) {
	for try := 1; len(tests) > 0; {
		for _, r := range u.run(t.Context(), s, u.program(), tests) {
			test := tests[0]
			all.Lock()
			all.of[[2]string{name, test}] = r
			all.Unlock()
			if r.verdict != passed || try > 1 {
				t.Logf("%s on %s, try %d: %s %s", r.verdict, name, try, test, r.message)
			}
			expected := unfit[u.name+"/"+test] != "" || name == door && refused[u.name+"/"+test] != ""
			if r.verdict == failed && !expected && try < *tries {
				try++
				break
			}
			tests, try = tests[1:], 1
		}
	}
}

func (u suite) compare(t *testing.T, tests []string, all *results) {
	for _, name := range sides(t) {
		count := map[verdict]int{}
		for _, test := range tests {
			count[all.of[[2]string{name, test}].verdict]++
		}
		t.Logf("%s on %s: %d of %d passed, %d failed, %d skipped", u.name, name, count[passed], len(tests), count[failed], count[skipped])
	}
	for _, test := range tests {
		ours, theirs := all.of[[2]string{door, test}], all.of[[2]string{rabbitmq, test}]
		feature, isUnfit := refused[u.name+"/"+test], unfit[u.name+"/"+test] != ""
		switch {
		case *onlySide != door && theirs.verdict != passed && !isUnfit:
			t.Errorf("%s: RabbitMQ does not pass it, and the list unfit lacks it: %s %s", test, theirs.verdict, theirs.message)
		case *onlySide == rabbitmq, isUnfit && theirs.verdict != passed:
		case feature != "" && !strings.Contains(ours.message, feature):
			t.Errorf("%s: the door should refuse %s by name: %s %s", test, feature, ours.verdict, ours.message)
		case feature == "" && ours.verdict != passed:
			t.Errorf("%s: only RabbitMQ passes it: %s %s", test, ours.verdict, ours.message)
		}
	}
}

// goProblem finds the lines that a Go test has logged, and the beginning of a panic.
var goProblem = regexp.MustCompile(`(?m)^( +\w+\.go:\d+: .*(\n {8}.*)*|panic: .*)`)

// runGo runs one test in a process of its own, so that a test that hangs or panics takes no other with it.
func runGo(ctx context.Context, s side, program string, tests []string) []result {
	env := []string{"AMQP_URL=" + url, "WATERMILL_TEST_AMQP_URI=" + url}
	out, err := s.run(ctx, *limit+10*time.Second, env, program,
		"-test.v", "-test.short", "-test.timeout", limit.String(), "-test.run", "^"+strings.ReplaceAll(tests[0], "/", "$/^")+"$")
	r := result{verdict: failed}
	switch {
	case strings.Contains(out, "using the fake"): // Go CDK does that if it cannot connect, and passes
	case strings.Contains(out, "--- SKIP: "+tests[0]):
		r.verdict = skipped
	case strings.Contains(out, "--- PASS: "+tests[0]+" "):
		return []result{{verdict: passed}}
	}
	problems := goProblem.FindAllString(out, -1)
	if len(problems) == 0 {
		problems = []string{fmt.Sprint(err, " ", out)}
	}
	r.message = brief(strings.Join(problems[max(0, len(problems)-3):], " | "))
	return []result{r}
}

var javaResult = regexp.MustCompile(`(?m)^result (PASS|FAIL|SKIP) (.*)$`)

// runJava runs tests with programs/Runner.java.
func runJava(ctx context.Context, s side, program string, tests []string) (list []result) {
	env := []string{"CLASSPATH=" + program + ":" + os.Getenv("CLASSPATH")}
	args := slices.Concat(java, []string{"Runner", fmt.Sprint(limit.Milliseconds())}, tests)
	out, err := s.run(ctx, time.Duration(1+len(tests))**limit, env, args...)
	for _, m := range javaResult.FindAllStringSubmatch(out, -1) {
		list = append(list, result{verdict(m[1]), brief(m[2])})
	}
	if len(list) == 0 {
		return []result{{failed, brief(fmt.Sprint(err, " ", out))}}
	}
	return list
}
