//go:build integration && unix

package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

const contentRealm = `realm: dev
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - {name: orders, max_message_size: 1KiB, durables: [{name: kitchen, type: shared, dead_letter: failed}]}
      - {name: failed, durables: [{name: kept, type: standard}]}
      - {name: closed, durables: [{name: kept, type: standard}]}
      - {name: default}
endpoints:
  - {name: orders, store: orders, default_durable: kitchen}
  - {name: closed, store: closed}
`

// Messages are stored, refused, delivered and rejected. Their bodies, keys and values are in no error,
// log, audit log or event.
func TestContentStaysOutOfLogsAndErrors(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit.log")
	f, c := startServers(t, 1, 0, "--log-level", "debug", "--audit-log", audit)
	const canary = "canary-4c1d"
	var told strings.Builder
	command := func(want int, stdin string, args ...string) string {
		t.Helper()
		code, out, errs := output(t, stdin, append(args, "--connect", f.Connect(), "--timeout", "1m")...)
		if code != want {
			t.Fatalf("%q ended with %d: %s", args, code, errs)
		}
		told.WriteString(errs)
		return out
	}
	command(cli.ExitOK, contentRealm, "realm", "apply", "-", "--allow-delete")
	commit := func(endpoint string, padding int) error {
		m, err := message.FromRecord([]byte(`{"fields": {"f": "` + canary + `"}, "headers": {"h": "` + canary + `"}, "key": "` + canary + `", "body": "` + canary + strings.Repeat(" ", padding) + `"}`))
		if err == nil {
			_, err = c.Tx().Publish(endpoint, m).Commit(t.Context())
		}
		return err
	}
	if err := commit("orders", 0); err != nil {
		t.Fatal(err)
	}
	command(cli.ExitOK, "", "cluster", "read-only", "main", "--store", "closed")
	for endpoint, padding := range map[string]int{"orders": 2000, "closed": 0, "none": 0} {
		err := commit(endpoint, padding)
		if err == nil {
			t.Fatalf("%s accepts the transaction", endpoint)
		}
		told.WriteString(err.Error())
		body := canary + strings.Repeat(" ", padding)
		command(cli.ExitFailed, "", "pub", endpoint, body, "--header", "h="+canary)
		told.WriteString(refusedPost(t, f.Nodes[0].Ops, endpoint, `{"messages": [{"fields": {"f": "`+canary+`"}, "body": "`+body+`"}]}`))
	}
	// The answer to malformed input may quote it for its sender. The logs must not.
	refusedPost(t, f.Nodes[0].Ops, "orders", `{"messages": [{"fields": {"f": {"_time": "`+canary+`"}}}]}`)

	rejectNext(t, c, "orders")
	told.WriteString(command(cli.ExitOK, "", "events"))
	for _, path := range []string{f.Nodes[0].Log, audit} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		told.Write(text)
	}
	for line := range strings.Lines(told.String()) {
		// pub repeats its own arguments in the command that continues it.
		if strings.Contains(line, canary) && !strings.HasPrefix(line, "  continue with: perdure pub ") {
			t.Errorf("content of a message is in %s", line)
		}
	}
}

// refusedPost publishes over HTTP, and returns the error.
func refusedPost(t *testing.T, ops, endpoint, body string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+ops+"/api/v1/endpoints/"+endpoint+"/messages?timeout=1m", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	request.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode < 400 {
		t.Fatalf("%s answers %d, %s, %v", endpoint, answer.StatusCode, text, err)
	}
	return string(text)
}

// rejectNext makes a dead letter of the next message.
func rejectNext(t *testing.T, c *client.Client, endpoint string) {
	t.Helper()
	sub, err := c.Subscribe(t.Context(), endpoint)
	if err != nil {
		t.Fatal(err)
	}
	d, err := sub.Receive(t.Context())
	if err == nil {
		err = d.Reject("burnt")
	}
	if err == nil {
		err = sub.Close(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}
