//go:build versions

package lastclient

import (
	"encoding/json"
	"flag"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

var source = flag.String("source", "", "the folder with the source of the last release")

// differences has the tests of the release that fail with this version, as folder/TestName, each with its reason.
// A reason says why a program can live with the difference. The table is empty after a release.
var differences = map[string]string{
	"client/TestClientsContinueThroughClassChanges":  "it feeds a map by publishing; such a program gives its store maps: shared",
	"client/TestTableTakesNoValueOfAnIndependentMap": "it expects a table to fail beside an independent map, and the table now skips the puts",
	"client/TestStorageClasses":                      "it counts stores, and each part now has a built-in one",
	"client/TestManaging":                            "it counts stores, and replaces text in the stored definition, which now has the safe defaults written out",
	"client/TestRevisionsFromBeforeARestore":         "it expects a restored store to give a revision again, which could then name another value",
	"client/TestIDsRiseWithoutSurvivors":             "it expects a restored store to continue with the next id; its ids still rise",
	"client/TestRaiseLevels":                         "it expects level 4 to be the newest",
	"client/TestRealmCalls":                          "its fake server expects the method that deletes, which ApplyRealm now calls only with AllowDelete",
}

// withdrawn has the tests of the release that use a name which its manual does not show, and which this version lacks.
// They would not compile. The keys are their files.
var withdrawn = map[string]string{"client/traps_test.go": "TestSharingMapsAreReported", "client/subscribe_prefetch_test.go": "TestRaisePrefetch"}

// respelled replaces such names where other tests need the same function or file.
var respelled = strings.NewReplacer("EndedDeliveries()", "FailedDeliveries()", " HoldLevel: hold,", "",
	"s.RaisePrefetch(4)\n\t\ts.RaisePrefetch(1)\n", "r.check(s.SetPrefetch(r.ctx, 4))\n")

// ofOlderServers has the tests that need a server from before release 0.6, a fake of one, or a realm below level 4.
// They do not run, because some would never end.
var ofOlderServers = strings.Fields(`
	client/TestAwaitedAcknowledgementsLeaveWhenTheWorkIsDone client/TestCallsThatNoServerKnows client/TestEarlierServerIsNamed
	client/TestEarlierServersAndDurables client/TestEarlierServersRefuseLimits client/TestFullStoreKeepsDeadLetters client/TestKeepMessages
	client/TestLeadCluster client/TestMergeAsksForUrgentMessagesAgain client/TestOneServerKnowsTheCall client/TestPublishKeyIsNeverSentWithoutASession
	client/TestPublishKeyIsWithheldFromAnEarlierVersion client/TestRangeNeverMixesTwoMoments client/TestStreamsEndAtLastingFaults
	client/TestStreamsResumeAlike client/TestSubjectsAtEarlierServers client/TestSubscribeRefusals client/TestTransactionInFullStoreRaisesLevel`)

// tags selects all tests of the release.
const tags = "integration"

// retries is how often a test with an unexpected result runs again, alone. The tests of a release use the real clock, so a busy
// machine can fail one, and nobody can correct it any more. A difference shows in every run.
const retries = 3

// A releasedTest is one test, example or fuzz target in the binary of its package.
type releasedTest struct{ binary, dir, name string }

// run gives the test a process of its own, so that its panic or its leak fails no other one.
func (r releasedTest) run() (passed bool, output []byte) {
	cmd := exec.Command(r.binary, "-test.run", "^"+r.name+"$", "-test.timeout", "5m")
	cmd.Dir = filepath.Join(*source, r.dir)
	output, err := cmd.CombinedOutput()
	return err == nil, output
}

func TestLastClient(t *testing.T) {
	if !filepath.IsAbs(*source) {
		t.Fatal("-source must be the absolute path of the last release's source; .ci/run lastclient unpacks it")
	}
	tests := build(t)
	for name, reason := range differences {
		if _, ok := tests[name]; !ok || reason == "" {
			t.Errorf("differences: the release has no test %s, or its reason is missing", name)
		}
	}
	for _, name := range ofOlderServers {
		if _, ok := tests[name]; !ok {
			t.Errorf("ofOlderServers: the release has no test %s", name)
		}
		delete(tests, name)
	}
	var (
		mu         sync.Mutex
		unexpected []string
	)
	t.Cleanup(func() { // after the parallel subtests
		for _, name := range unexpected {
			confirm(t, name, tests[name])
		}
	})
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if passed, _ := tests[name].run(); passed == (differences[name] != "") {
				mu.Lock()
				defer mu.Unlock()
				unexpected = append(unexpected, name)
			}
		})
	}
}

// confirm reports a test if each further run has the unexpected result, too.
func confirm(t *testing.T, name string, test releasedTest) {
	var passed bool
	var output []byte
	for range retries {
		if passed, output = test.run(); passed == (differences[name] == "") {
			t.Logf("%s had its expected result only in a further run", name)
			return
		}
	}
	if passed {
		t.Errorf("%s passes; remove it from differences", name)
	} else {
		t.Errorf("%s of the release fails; keep the old behaviour, or give the reason in differences:\n%s", name, output)
	}
}

// build compiles the external tests of the release in place of ours, for client and each package below it.
func build(t *testing.T) map[string]releasedTest {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	moved := exportedNames(t, filepath.Join(root, "client", "admin"))
	replace, dirs := map[string]string{}, map[string]bool{}
	for _, file := range testFiles(t, root) {
		replace[filepath.Join(root, file)] = "" // hides it
	}
	for _, file := range testFiles(t, *source) {
		released := filepath.Join(*source, file)
		head, err := parser.ParseFile(token.NewFileSet(), released, nil, parser.PackageClauseOnly)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(head.Name.Name, "_test") {
			replace[filepath.Join(root, file)], dirs[filepath.Dir(file)] = adapted(t, released, withdrawn[file], moved), true
		}
	}
	work := t.TempDir()
	overlay := filepath.Join(work, "overlay.json")
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // it has only texts
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		t.Fatal(err)
	}
	tests := map[string]releasedTest{}
	for dir := range dirs {
		binary := filepath.Join(work, filepath.Base(dir)+".test")
		output(t, "go", "test", "-C", root, "-c", "-vet=off", "-tags", tags, "-overlay", overlay, "-o", binary, "./"+dir)
		for name := range strings.FieldsSeq(output(t, binary, "-test.list", "^(Test|Example|Fuzz)")) {
			tests[dir+"/"+name] = releasedTest{binary, dir, name}
		}
	}
	if len(tests) < 200 {
		t.Fatalf("only %d tests were found in %s", len(tests), *source)
	}
	return tests
}

// adapted returns the path of a respelled copy of a file. The copy lacks the function, unless that is "".
func adapted(t *testing.T, file, function string, moved map[string]bool) string {
	saved, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text := respelled.Replace(string(saved))
	if function != "" {
		before, rest, found := strings.Cut(text, "\nfunc "+function+"(")
		_, after, ends := strings.Cut(rest, "\n}\n")
		if !found || !ends {
			t.Fatalf("%s has no function %s; remove it from withdrawn", file, function)
		}
		text = before + after
	}
	text = withAdminPackage(t, text, moved)
	path := filepath.Join(t.TempDir(), filepath.Base(file))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// testFiles returns the test files in and below the folder client of a source, as paths below that source.
func testFiles(t *testing.T, source string) (files []string) {
	err := fs.WalkDir(os.DirFS(source), "client", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, "_test.go") {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func output(t *testing.T, program string, args ...string) string {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return string(out)
}
