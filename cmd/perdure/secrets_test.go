//go:build integration && unix

package main

import (
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Secrets are in every place where users can put them. None of them comes out again: not in outputs,
// errors, logs, or files of the server.
func TestSecretsStayInside(t *testing.T) {
	t.Parallel()
	f, c := startServers(t, 1, 0, "--log-level", "debug")
	const good, wrong, first = "canary-good-7f3a", "canary-wrong-91bc", "canary-first-55de"
	token := "canary." + base64.RawURLEncoding.EncodeToString([]byte("canary-token")) + ".canary"
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	goodFile, wrongFile, tokenFile := file("good", good), file("wrong", wrong+"\n"), file("token", token)
	now, err := admin.New(c).GetRealm(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	secured := file("realm.yaml", string(now.Document)+`
security:
  users:
    - {name: admin, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}, {may: [publish, subscribe, create-durables], endpoints: ['*']}]}
  issuers:
    - {url: https://login.example, audience: perdure, keys: /nowhere/keys.json}
`)
	var all strings.Builder
	run := func(want int, stdin string, environ []string, args ...string) {
		t.Helper()
		for _, format := range []string{"table", "json"} {
			var out, errs strings.Builder
			environ := append([]string{"PERDURE_CONNECT=" + f.Connect(), "PERDURE_OUTPUT=" + format, "PERDURE_IDLE_TIMEOUT=200ms"}, environ...)
			if got := run(t.Context(), args, strings.NewReader(stdin), &out, &errs, environ); got != want {
				t.Errorf("%q: ended with %d, want %d: %s", args, got, want, &errs)
			}
			all.WriteString(out.String() + errs.String())
			if want == cli.ExitOK && (args[0] == "backup" || args[1] == "add" || args[1] == "apply") {
				break // it cannot be repeated
			}
		}
	}
	run(cli.ExitOK, first, nil, "user", "add", "admin")
	run(cli.ExitUsage, "", nil, "user", "add", "eve", first)
	run(cli.ExitUsage, first+"\n"+first, nil, "user", "add", "eve")
	run(cli.ExitFailed, "", nil, "user", "add", "admin", "--new-password-file", wrongFile)
	run(cli.ExitFailed, "", nil, "user", "add", "a:b", "--new-password-file", wrongFile)
	run(cli.ExitOK, "", nil, "user", "passwd", "admin", "--new-password-file", goodFile)
	run(cli.ExitOK, "", nil, "realm", "apply", secured)
	user := []string{"PERDURE_CLIENT_USER=admin"}
	for _, environ := range [][]string{append(user, "PERDURE_CLIENT_PASSWORD="+good), append(user, "PERDURE_CLIENT_PASSWORD_FILE="+goodFile)} {
		run(cli.ExitOK, "", environ, "realm", "core")
		run(cli.ExitOK, "", environ, "user", "ls")
		run(cli.ExitOK, "", environ, "realm", "get")
		run(cli.ExitOK, "", environ, "sub", "default", "--durable", "d")
		run(cli.ExitUsage, "", environ, "status", "--count", "1")
		run(cli.ExitFailed, "", environ, "status", "--connect", "192.0.2.1:1") // refused before it connects
	}
	run(cli.ExitFailed, "", append(user, "PERDURE_CLIENT_PASSWORD="+wrong), "status")
	run(cli.ExitFailed, "", nil, "status", "--user", "admin", "--password-file", wrongFile)
	run(cli.ExitFailed, "", nil, "pub", "default", "x", "--user", "admin", "--password-file", wrongFile)
	run(cli.ExitFailed, "", nil, "status", "--token-file", tokenFile)
	run(cli.ExitFailed, "", nil, "status", "--token-file", wrongFile)
	backup := filepath.Join(dir, "copy")
	run(cli.ExitOK, "", append(user, "PERDURE_CLIENT_PASSWORD="+good), "backup", "--all", backup)

	server, err := os.ReadFile(f.Nodes[0].Log)
	if err != nil {
		t.Fatal(err)
	}
	all.Write(server)
	for _, root := range []string{f.Nodes[0].Data, backup} {
		_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				text, err := os.ReadFile(path) // the server may remove a file meanwhile
				if err == nil {
					all.Write(text)
				}
			}
			return nil
		})
	}
	for _, expected := range []string{"(UNAUTHENTICATED)", `"user":"admin"`, "a client could not log in", "$argon2id$"} {
		if !strings.Contains(all.String(), expected) {
			t.Errorf("%s is nowhere, so this test does not search everything", expected)
		}
	}
	for _, secret := range []string{good, wrong, first, token} {
		for _, text := range []string{secret, base64.StdEncoding.EncodeToString([]byte("admin:" + secret)), base64.StdEncoding.EncodeToString([]byte(secret))} {
			if at := strings.Index(all.String(), text); at >= 0 {
				t.Errorf("%s is in an output or file: %q", text, all.String()[max(0, at-200):min(all.Len(), at+100)])
			}
		}
	}
}
