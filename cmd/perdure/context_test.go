package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

const twoContexts = `current: prod
contexts:
  prod: {connect: "127.0.0.1:1,127.0.0.1:2", tls_ca: /ca, tls_cert: /cert, tls_key: /key, user: alice, password_file: /alice, timeout: 1 min}
  test: {connect: "127.0.0.1:3", token_file: /token}
`

// Flags come before variables, and these before the context. Servers that are named otherwise get
// nothing of a context.
func TestContextPrecedence(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "perdure"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "perdure", "contexts.yaml"), []byte(twoContexts), 0o600); err != nil {
		t.Fatal(err)
	}
	const (
		prod  = "connect=127.0.0.1:1,127.0.0.1:2 timeout=1m0s "
		tls   = "tls-ca=/ca tls-cert=/cert tls-key=/key "
		alice = "user=alice password-file=/alice "
		test  = "connect=127.0.0.1:3 token-file=/token "
		other = "connect=127.0.0.1:9 "
	)
	for _, c := range []struct{ environ, args, want string }{
		{"", "", prod + tls + alice},
		{"PERDURE_CONTEXT=test", "", test},
		{"PERDURE_CONTEXT=prod", "--context test", test},
		{"PERDURE_CONNECT=127.0.0.1:9", "--context test", test},
		{"PERDURE_CONNECT=127.0.0.1:9", "", other},
		{"", "--connect 127.0.0.1:9", other},
		{"", "--connect 127.0.0.1:1", "connect=127.0.0.1:1 "},
		{"PERDURE_CONTEXT=prod", "--connect 127.0.0.1:9", other},
		{"", "--context prod --connect 127.0.0.1:2", "connect=127.0.0.1:2 timeout=1m0s " + tls + alice},
		{"", "--context prod --connect 127.0.0.1:2,127.0.0.1:9", ""},
		{"PERDURE_CONTEXT=prod PERDURE_CONNECT=127.0.0.1:9", "", ""},
		{"PERDURE_CONNECT=127.0.0.1:9 PERDURE_CLIENT_PASSWORD=x", "--context prod", ""},
		{"PERDURE_CONNECT=127.0.0.1:9 PERDURE_CLIENT_TOKEN_FILE=/token", "--context test", "token-file=/token "},
		{"", "--context=", ""},
		{"", "--context nope", ""},
		{"PERDURE_CONNECT=127.0.0.1:9", "--context none", "connect=" + cli.DefaultConnect + " "},
		{"PERDURE_TIMEOUT=2s", "--context test", "connect=127.0.0.1:3 timeout=2s token-file=/token "},
		{"", "--user bob", prod + tls + "user=bob "},
		{"", "--user alice", prod + tls + alice},
		{"PERDURE_CLIENT_PASSWORD=x", "", prod + tls + "user=alice "},
		{"", "--token-file /t", prod + tls + "token-file=/t "},
		{"", "--context test --user bob", "connect=127.0.0.1:3 user=bob "},
		{"", "--tls-dir /d", prod + "tls-dir=/d " + alice},
	} {
		p := &cli.Program{Environ: append(strings.Fields(c.environ), "XDG_CONFIG_HOME="+dir, "PERDURE_DEV_DATA="+dir)}
		cmd, _, err := rootFor(t, p).Find([]string{"status"})
		if err == nil {
			err = cmd.ParseFlags(strings.Fields(c.args))
		}
		if err == nil {
			err = p.FromEnvironment(cmd)
		}
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for name := range strings.FieldsSeq("connect timeout tls-ca tls-cert tls-key tls-dir user password-file token-file") {
			if value := cmd.Flags().Lookup(name).Value.String(); value != "" && value != "10s" {
				got += fmt.Sprintf("%s=%s ", name, value)
			}
		}
		if got != c.want {
			t.Errorf("%s %s: %q, want %q", c.environ, c.args, got, c.want)
		}
	}
}

func TestEveryCommandThatConnectsHasContexts(t *testing.T) {
	cli.EachCommand(rootFor(t, &cli.Program{}), func(cmd *cobra.Command) {
		if f := cmd.Flags().Lookup("connect"); f != nil && f.DefValue == cli.DefaultConnect && cmd.Flags().Lookup("context") == nil {
			t.Errorf("%s has no --context", cmd.CommandPath())
		}
	})
}
