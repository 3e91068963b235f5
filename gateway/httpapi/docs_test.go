//go:build integration

package httpapi

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

// devRealm is the realm of perdure dev, on one server.
const devRealm = `realm: dev
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores: [{name: default}]
endpoints:
  - {name: default, store: default, templates: [ftl.standard.template, ftl.shared.template]}
`

// The test reads the options of curl itself. If the machine has curl, it also runs that.
//
//lint:ignore house the program curl connects through sockets
func TestCurlExamples(t *testing.T) {
	t.Parallel()
	page := strings.ReplaceAll(string(must(os.ReadFile("../../docs/reference/admin-api.md"))), "\\\n", "")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "realm.yaml"), []byte(devRealm+"  - {name: second, store: default}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	examples := regexp.MustCompile(`(?m)^\$ curl (.*)\n(.*)`).FindAllStringSubmatch(page, -1)
	if len(examples) == 0 || len(examples) != strings.Count(page, "\n$ ") {
		t.Fatalf("%d examples", len(examples))
	}
	follow := func(t *testing.T, n *node, run func(visitor, []string) string) {
		n.Apply(devRealm)
		v := n.visit(nil)
		eventually(t, "the realm is healthy", func() bool { return v.Ask("GET /health", nil).At("healthy") == "true" })
		for _, e := range examples {
			args := regexp.MustCompile(`'[^']*'|\S+`).FindAllString(strings.Replace(e[1], "http://127.0.0.1:7402", v.Origin, 1), -1)
			for i := range args {
				args[i] = strings.Trim(args[i], "'")
			}
			got := regexp.MustCompile(`(?m)^\{"progress".*\n`).ReplaceAllString(run(v, args), "")
			if !strings.HasPrefix(got, e[2]) {
				t.Errorf("curl %s\nprints %s\nnot    %s", e[1], got, e[2])
			}
		}
	}
	t.Run("without curl", func(t *testing.T) {
		t.Parallel()
		testnet.Bubble(t, func(t *testing.T) {
			follow(t, start(t, 1, nil)[0], func(v visitor, args []string) string { return likeCurl(v, dir, args) })
		})
	})
	if curl, err := exec.LookPath("curl"); err == nil {
		t.Run("curl", func(t *testing.T) {
			t.Parallel()
			n := open(apitest.OnSockets(t, 1), nil)[0] // curl is another process
			n.AwaitReady()
			follow(t, n, func(_ visitor, args []string) string {
				cmd := exec.CommandContext(t.Context(), curl, append([]string{"-q", "-sS", "--noproxy", "*"}, args...)...)
				cmd.Dir = dir
				out, err := cmd.CombinedOutput()
				if err != nil {
					t.Errorf("curl %q: %v", args, err)
				}
				return string(out)
			})
		})
	}
}

// likeCurl sends the request that curl sends for the options of the examples.
func likeCurl(v visitor, dir string, args []string) string {
	method, path, body, inQuery := "GET", "", "", false
	for len(args) > 0 {
		option := args[0]
		next := func() string { args = args[1:]; return args[0] }
		switch option {
		case "-G":
			inQuery = true
		case "-X":
			method = next()
		case "-H":
			name, value, _ := strings.Cut(next(), ": ")
			v = v.With(name, value)
		case "-d":
			body = next()
		case "--data-binary":
			body = string(must(os.ReadFile(filepath.Join(dir, strings.TrimPrefix(next(), "@")))))
		case "--data-urlencode":
			name, value, _ := strings.Cut(next(), "=")
			body = name + "=" + url.QueryEscape(value)
		default:
			var ours bool
			if path, ours = strings.CutPrefix(option, v.Origin); !ours {
				v.T.Fatalf("the test does not know the argument %s", option)
			}
		}
		args = args[1:]
	}
	if inQuery {
		path, body = path+"?"+body, ""
	}
	if body != "" && v.Header.Get("Content-Type") == "" {
		v = v.With("Content-Type", "application/x-www-form-urlencoded")
	}
	return v.Raw(method+" "+path, body).Text
}
