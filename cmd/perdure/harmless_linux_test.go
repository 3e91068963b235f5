//go:build integration

package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Commands escape the messages and matchers of clients for a terminal. They escape text and JSON in
// pipes too. Only CSV in a pipe stays as it is.
func TestTextOfClientsStaysText(t *testing.T) {
	t.Parallel()
	f, _ := startServers(t, 1, 0)
	environ := []string{"PERDURE_CONNECT=" + f.Connect(), "PERDURE_TIMEOUT=1m", "TERM=dumb"}
	piped := func(args ...string) string {
		t.Helper()
		var out, errs strings.Builder
		if code := run(t.Context(), args, strings.NewReader(""), &out, &errs, environ); code != cli.ExitOK {
			t.Fatalf("%q ended with %d: %s", args, code, &errs)
		}
		return out.String()
	}
	matcher, err := json.Marshal(map[string]string{"a": hostile})
	if err != nil {
		t.Fatal(err)
	}
	piped("durable", "create", "default", "all")
	piped("durable", "create", "default", "some", "--match", string(matcher))
	piped("pub", "default", hostile, "--header", "h="+hostile)

	m := openTerminal(t)
	for _, command := range []string{
		"browse default", "browse default -o json", "durable peek default all", "durable ls", "durable ls -o json",
		"durable show default some", "durable show default some -o json", "store export main default", "store export main default -o csv",
	} {
		args := strings.Fields(command)
		ended := make(chan int, 1)
		go func() {
			ended <- run(t.Context(), args, strings.NewReader(""), m.program, m.program, environ)
			fmt.Fprint(m.program, "THE END")
		}()
		shown := m.await("THE END")
		if code := <-ended; code != cli.ExitOK || acts(shown) {
			t.Errorf("%s ended with %d, and showed %q", command, code, shown)
		}
		if text := piped(args...); acts(text) != strings.HasSuffix(command, "csv") {
			t.Errorf("%s wrote %q to a pipe", command, text)
		}
	}
	var record struct{ Body string }
	if err := json.Unmarshal([]byte(piped("store", "export", "main", "default")), &record); err != nil || record.Body != hostile {
		t.Errorf("the exported body is %q, %v", record.Body, err)
	}
}

// acts reports whether a text has one of the characters of hostile that act on a terminal.
func acts(text string) bool {
	return strings.ContainsAny(strings.ReplaceAll(text, "\r\n", "\n"), "\x1b\u009b\u202e\r\x7f")
}
