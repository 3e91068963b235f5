//go:build integration

package dataapi

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/testnet"
)

// The test reads the options of curl itself. If the machine has curl, it also runs that. In the printed answers,
// ... stands for any text, and RECEIPT and VERSION for texts that later commands use.
//
//lint:ignore house the program curl connects through sockets
func TestCurlExamples(t *testing.T) {
	t.Parallel()
	page := strings.ReplaceAll(string(must(os.ReadFile("../../docs/develop/http.md"))), "\\\n", "")
	examples := regexp.MustCompile(`(?m)^\$ curl (.*)\n(.*)`).FindAllStringSubmatch(page, -1)
	if len(examples) < 3 || len(examples) != strings.Count(page, "\n$ ") {
		t.Fatalf("%d examples", len(examples))
	}
	follow := func(t *testing.T, n *node, run func(visitor, []string) string) {
		n.Apply(firstrealm.Default("dev", []string{"s1"}))
		must(n.Connect().Admin().EnsureDurable(t.Context(), "default", "work", client.Shared()))
		v := n.visit(nil)
		known := map[string]string{"http://127.0.0.1:7403": v.Origin}
		for _, e := range examples {
			args := regexp.MustCompile(`'[^']*'|\S+`).FindAllString(e[1], -1)
			for i := range args {
				args[i] = strings.Trim(args[i], "'")
				for name, value := range known {
					args[i] = strings.ReplaceAll(args[i], name, value)
				}
			}
			want := regexp.MustCompile("^" + strings.NewReplacer(`\.\.\.`, ".*", "RECEIPT", `(?P<RECEIPT>[\w-]+)`, "VERSION", `(?P<VERSION>[\w@]+)`).Replace(regexp.QuoteMeta(e[2])) + "\n$")
			got := run(v, args)
			found := want.FindStringSubmatch(got)
			if found == nil {
				t.Fatalf("curl %s\nprints %s\nnot    %s", e[1], got, e[2])
			}
			for i, name := range want.SubexpNames()[1:] {
				known[name] = found[i+1]
			}
		}
	}
	t.Run("without curl", func(t *testing.T) {
		t.Parallel()
		testnet.Bubble(t, func(t *testing.T) { follow(t, start(t, 1, nil)[0], likeCurl) })
	})
	if curl, err := exec.LookPath("curl"); err == nil {
		t.Run("curl", func(t *testing.T) {
			t.Parallel()
			n := open(apitest.OnSockets(t, 1), nil)[0] // curl is another process
			n.AwaitReady()
			follow(t, n, func(_ visitor, args []string) string {
				out, err := exec.CommandContext(t.Context(), curl, append([]string{"-q", "-sS", "--noproxy", "*"}, args...)...).CombinedOutput()
				if err != nil {
					t.Errorf("curl %q: %v", args, err)
				}
				return string(out)
			})
		})
	}
}

// likeCurl sends the request that curl sends for the options of the examples.
func likeCurl(v visitor, args []string) string {
	method, path, body := "", "", any(nil)
	for ; len(args) > 0; args = args[1:] {
		switch option := args[0]; option {
		case "-X":
			method, args = args[1], args[1:]
		case "-H":
			name, value, _ := strings.Cut(args[1], ": ")
			v, args = v.With(name, value), args[1:]
		case "-d":
			body, args = args[1], args[1:]
		default:
			var ours bool
			if path, ours = strings.CutPrefix(option, v.Origin); !ours {
				v.T.Fatalf("the test does not know the argument %s", option)
			}
		}
	}
	if body != nil && v.Header.Get("Content-Type") == "" {
		v = v.With("Content-Type", formType)
	}
	if method == "" {
		method = map[bool]string{true: "GET", false: "POST"}[body == nil]
	}
	return v.Ask(method+" "+path, body).Text
}
