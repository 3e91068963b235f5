package opscmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/loglevel"
)

func TestCommandsWithoutServers(t *testing.T) {
	for args, want := range map[string]string{
		"explain reason_store_full":      "What to do: Acknowledge",
		"explain store full":             "docs/operate/failures.md#full-disks",
		"explain tls -o json":            `"source": "client"`,
		"explain":                        "WINDOW_FULL ",
		"explain NO_LAEDER":              "did you mean NO_LEADER?",
		"events --kinds":                 "leader-elected ",
		"events --kind lead":             `"lead" is not a kind`,
		"events --severity loud":         "info, warning or error",
		"events --since soon":            "it must be a time",
		"events --limit -1":              "negative",
		"log level raft":                 "raft=debug",
		"log level --for 5m":             "needs a level",
		"log level debug --for 0":        "positive",
		"log level debug --reset":        "neither levels",
		"log level raft=debug raft=info": "two levels",
	} {
		words := strings.Fields(args)
		if words[0] != "explain" {
			words = append(words, "--connect", nowhere)
		}
		if out, err := execute(t, words...); !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("%s: %s%v; want %s", args, out, err, want)
		}
	}
}

func TestHelpNamesTheComponents(t *testing.T) {
	want := strings.ReplaceAll(strings.Trim(fmt.Sprint(loglevel.Components), "[]"), " ", ", ")
	if help := levelCommand(nil).Long; !strings.HasSuffix(help, want) {
		t.Errorf("the help must end with %s", want)
	}
}

func TestEventLinesFitTheTerminal(t *testing.T) {
	e := admin.RealmEvent{
		Time: time.Now(), Server: "perdure-0", Also: []string{"perdure-1", "perdure-2"}, Severity: "warning", Kind: "cluster-suspended",
		Text: "durable \x1b[2J\nof " + strings.Repeat("a store ", 30),
	}
	for _, width := range []int{0, 40, 80, 200} {
		text := new(eventLines).text(e, width)
		if strings.Contains(text, "\x1b") || !strings.Contains(text, "perdure-0+2") || strings.Count(text, "store") != 30 ||
			strings.Contains(text, e.Kind) != (width == 0 || width == 200) || width == 0 && strings.Count(text, "\n") != 1 {
			t.Errorf("width %d:\n%s", width, text)
		}
		for line := range strings.Lines(text) {
			if width > 0 && len(line)-1 > width {
				t.Errorf("longer than %d: %q", width, line)
			}
		}
	}
	for _, k := range admin.EventKinds() {
		if len(k.Name) > kindWidth {
			t.Errorf("%s is longer than its column", k.Name)
		}
	}
}

func TestSince(t *testing.T) {
	now := time.Date(2026, 11, 22, 12, 0, 0, 0, time.Local)
	cmd := &cobra.Command{}
	cmd.SetErr(io.Discard)
	for text, want := range map[string]time.Duration{"10m": 10 * time.Minute, "1d": 24 * time.Hour, "2026-11-22 11:30": 30 * time.Minute, now.UTC().Format(time.RFC3339): 0, "2026-11-22": 12 * time.Hour} {
		if got, err := parseSince(cmd, text, now); err != nil || now.Sub(got) != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

// --server completes as in all other commands: only the names that begin with the typed text.
func TestServerIsCompleted(t *testing.T) {
	address := admit(t, func(*ward) {})
	for _, command := range [][]string{{"events"}, {"log", "level"}} {
		var out strings.Builder
		// A shell waits only briefly, so a busy machine may give no names at first.
		for try := 0; try < 100 && !strings.Contains(out.String(), "s2"); try++ {
			p, root := &cli.Program{}, &cobra.Command{Use: "perdure"}
			root.AddCommand(Commands(p)...)
			p.CompleteNames(root, nil)
			root.SetOut(&out)
			root.SetErr(io.Discard)
			root.SetArgs(slices.Concat([]string{"__complete"}, command, []string{"--connect", address, "--server", "s2"}))
			if err := root.ExecuteContext(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if text := out.String(); !strings.Contains(text, "s2\n") || strings.Contains(text, "s1") {
			t.Errorf("%v: %q", command, text)
		}
	}
}
