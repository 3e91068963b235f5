//go:build h2spec

package h2spec

import (
	"encoding/xml"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// passed runs h2spec, and returns the titles of the cases that have passed, by their ids.
func passed(t *testing.T, program, address string, args ...string) map[string]string {
	host, port, _ := net.SplitHostPort(address)
	file := filepath.Join(t.TempDir(), "report.xml")
	output, _ := exec.Command(program, append(args, "--strict", "--host", host, "--port", port, "--junit-report", file)...).CombinedOutput() // some fail
	var report struct {
		Suites []struct {
			Cases []struct {
				Section string     `xml:"package,attr"`
				Title   string     `xml:"classname,attr"`
				Trouble []struct{} `xml:",any"` // failed or skipped
			} `xml:"testcase"`
		} `xml:"testsuite"`
	}
	text, err := os.ReadFile(file)
	if err != nil || xml.Unmarshal(text, &report) != nil {
		t.Errorf("h2spec has written no report: %v\n%s", err, output)
	}
	cases := map[string]string{}
	for _, suite := range report.Suites {
		for i, c := range suite.Cases {
			if len(c.Trouble) == 0 {
				cases[fmt.Sprintf("%s/%d", c.Section, i+1)] = c.Title
			}
		}
	}
	return cases
}

func TestLeanTransportPassesWhatGRPCGoPasses(t *testing.T) {
	program := filepath.Join(t.TempDir(), "h2spec")
	if out, err := exec.Command("go", "-C", "../../tools/h2spec", "build", "-o", program, "github.com/summerwind/h2spec/cmd/h2spec").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	usual, lean := harness.New(t, 1), harness.New(t, 1)
	lean.Nodes[0].SetVariable("PERDURE_TEST_ALL_LEAN=1")
	usual.StartAll()
	lean.StartAll()
	var want map[string]string
	var beside sync.WaitGroup
	beside.Go(func() { want = passed(t, program, usual.Nodes[0].Client, "--timeout", "1") })
	got := passed(t, program, lean.Nodes[0].Client, "--timeout", "1")
	beside.Wait()
	t.Logf("grpc-go passes %d cases, and the lean transport %d", len(want), len(got))
	if len(want) < 50 {
		t.Fatal("too few cases have run")
	}
	for id, title := range want {
		// A second may be too short on a busy machine. A server that stalls can also pass a case by chance.
		again := func(f *harness.Fleet) bool {
			return len(passed(t, program, f.Nodes[0].Client, id, "--timeout", "10")) > 0
		}
		if got[id] == "" && !again(lean) && again(usual) {
			t.Errorf("only grpc-go passes %s: %s", id, title)
		}
	}
	// Only the lean transport refuses data on a stream that has not begun.
	if idle := "http2/5.1/1"; len(passed(t, program, lean.Nodes[0].Client, idle, "--timeout", "10")) == 0 {
		t.Errorf("the server fails %s; does the lean transport serve h2spec?", idle)
	}
}
