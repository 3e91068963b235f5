//go:build clients && linux

package clients

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// jsRuntime is a host of the package for TypeScript, other than Node.js.
type jsRuntime struct {
	name     string
	variable string // has the path of its program, if the script run could install and start that
	serve    func(t *testing.T, program, address string) *exec.Cmd
	// The result of a request whose first server refuses the connection. NO_REPLIER is the answer of the second server.
	afterRefusal string
}

// With the later date, workerd imitates Node.js.
var jsRuntimes = []jsRuntime{
	{"workerd", "TEST_WORKERD", serveOnWorkerd("2026-06-01"), "OUTCOME_UNKNOWN"},
	{"workerd-like-node", "TEST_WORKERD", serveOnWorkerd("2027-01-01"), "OUTCOME_UNKNOWN"},
	{"deno", "TEST_DENO", serveOnDeno, "NO_REPLIER"},
}

const runtimesRealm = `
realm: tests
clusters:
  - name: main
    stores:
      - {name: orders, endpoint: true, durables: [{name: work, type: shared}]}
      - {name: jobs, endpoint: true}
      - {name: prices, endpoint: true}
      - {name: seats, endpoint: true, maps: shared}
`

// TestRuntimes runs clients/typescript/test/function.js, whose clients have the default options, on workerd and Deno.
func TestRuntimes(t *testing.T) {
	for _, r := range jsRuntimes {
		t.Run(r.name, func(t *testing.T) {
			program := os.Getenv(r.variable)
			if program == "" {
				t.Logf("NOT RUN: %s is empty; integration/clients/run sets it if it can install and start the runtime", r.variable)
				return
			}
			testRuntime(t, r, program)
		})
	}
}

func testRuntime(t *testing.T, r jsRuntime, program string) {
	f := harness.New(t, 1)
	f.ServeHTTP()
	f.StartAll()
	f.Apply(runtimesRealm)
	f.Cluster("main")
	addresses := harness.FreeAddresses(t, 2)
	fn := function{t, addresses[0]}
	live := f.Nodes[0].URL()
	dead := "http://" + addresses[1]
	start(t, r.serve(t, program, fn.address))
	harness.Await(t, patience, r.name, func(ctx context.Context) error {
		_, err := fn.call(ctx, "request", live)
		return err
	})

	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for range 10 {
				fn.expect("publish", live, "stored")
			}
		})
	}
	callers.Wait()
	f.AwaitPending("orders", "work", 80)

	fn.expect("map", live, "Ada")
	fn.expect("consume", live, "bake")
	f.AwaitPending("jobs", "work", 0)

	fn.expect("publish", dead+","+live, "stored")
	fn.expect("request", dead+","+live+","+live, r.afterRefusal) // another list has another client
	fn.expect("request", dead+","+live+","+live, "NO_REPLIER")
	checkLostAnswer(fn)

	for range 100 { // more than the client's places for one endpoint
		fn.expect("abandon", live, "abandoned")
	}
	fn.expect("publish", live, "stored")
}

// checkLostAnswer breaks the connection of a request, after a publish has left a connection for it. Nothing may send the request again.
func checkLostAnswer(fn function) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/requests") {
			requests.Add(1)
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, `{"ids":["1"]}`)
	}))
	defer server.Close()
	fn.expect("publish", server.URL, "stored")
	fn.expect("request", server.URL, "OUTCOME_UNKNOWN")
	if n := requests.Load(); n != 1 {
		fn.t.Errorf("the server has got the request %d times, want once", n)
	}
}

// function is function.js on a runtime.
type function struct {
	t       *testing.T
	address string
}

// call returns the result of an action, or the reason of its error.
func (fn function) call(ctx context.Context, action, servers string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+fn.address+"/"+action+"?servers="+url.QueryEscape(servers), nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func (fn function) expect(action, servers, want string) {
	fn.t.Helper()
	ctx, cancel := context.WithTimeout(fn.t.Context(), patience)
	defer cancel()
	got, err := fn.call(ctx, action, servers)
	if err != nil || got != want {
		fn.t.Errorf("%s at %s gives %q and the error %v, want %q", action, servers, got, err, want)
	}
}

const workerdConfig = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [(name = "main", worker = (modules = [%s], compatibilityDate = %q)), (name = "internet", network = (allow = ["local"]))],
  sockets = [(name = "http", address = %q, http = (), service = "main")]);
`

func serveOnWorkerd(compatibilityDate string) func(t *testing.T, program, address string) *exec.Cmd {
	return func(t *testing.T, program, address string) *exec.Cmd {
		const dist = "node_modules/perdure/dist/"
		module := func(name, path string) string { return fmt.Sprintf("(name = %q, esModule = embed %q)", name, path) }
		modules := []string{module("function.js", "function.js"), module("perdure", dist+"index.js")}
		files, err := filepath.Glob(filepath.Join(*installed, dist, "*.js"))
		must(t, err)
		for _, file := range files {
			name := filepath.Base(file)
			modules = append(modules, module(name, dist+name))
		}
		config := filepath.Join(*installed, "workerd.capnp") // its paths are relative to it
		must(t, os.WriteFile(config, fmt.Appendf(nil, workerdConfig, strings.Join(modules, ", "), compatibilityDate, address), 0o600))
		return exec.Command(program, "serve", config)
	}
}

func serveOnDeno(t *testing.T, program, address string) *exec.Cmd {
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	cmd := exec.Command(program, "serve", "--allow-net", "--no-prompt", "--cached-only", "--host", host, "--port", port, "function.js")
	cmd.Dir = *installed
	cmd.Env = append(os.Environ(), "DENO_NO_UPDATE_CHECK=1", "DENO_DIR="+t.TempDir())
	return cmd
}
