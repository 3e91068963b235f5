package main

import (
	"io"
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// A flag and its variable can also be given by their aliases. If both names are given, the last flag
// counts, and the variable of the flag's own name. A flag comes before each variable.
func TestAliases(t *testing.T) {
	for _, tc := range []struct {
		command, flag, alias string
		variable, old        string
		one, two             string // values
	}{
		{"bench publish", "wait-each", "sync", "PERDURE_BENCH_WAIT_EACH", "PERDURE_BENCH_SYNC", "true", "false"},
		{"bench stream", "wait-each", "sync", "PERDURE_BENCH_WAIT_EACH", "PERDURE_BENCH_SYNC", "true", "false"},
		{"bench publish", "atomic-batch", "together", "PERDURE_BENCH_ATOMIC_BATCH", "PERDURE_BENCH_TOGETHER", "5", "6"},
		{"bench match", "atomic-batch", "together", "PERDURE_BENCH_ATOMIC_BATCH", "PERDURE_BENCH_TOGETHER", "5", "6"},
		{"store import", "new-session", "again", "PERDURE_NEW_SESSION", "PERDURE_AGAIN", "true", "false"},
		{"sub", "type", "kind", "PERDURE_TYPE", "PERDURE_KIND", "shared", "map"},
		{"events", "count", "limit", "PERDURE_COUNT", "PERDURE_LIMIT", "5", "6"},
		{"store export", "match", "matcher", "PERDURE_MATCH", "PERDURE_MATCHER", "{}", `{"a":1}`},
		{"restore", "check", "dry-run", "PERDURE_RESTORE_CHECK", "PERDURE_RESTORE_DRY_RUN", "true", "false"},
		{"cluster save", "file", "output", "PERDURE_SAVE_FILE", "PERDURE_SAVE_OUTPUT", "a", "b"},
	} {
		check := func(want string, environ []string, args ...string) {
			t.Helper()
			p := &cli.Program{Environ: environ}
			cmd, _, err := rootFor(t, p).Find(strings.Fields(tc.command))
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.ParseFlags(args); err != nil {
				t.Fatalf("%s %q: %v", tc.command, args, err)
			}
			cmd.SetErr(io.Discard)
			if err := p.FromEnvironment(cmd); err != nil {
				t.Fatalf("%s %q: %v", tc.command, environ, err)
			}
			if got := cmd.Flags().Lookup(tc.flag).Value.String(); got != want {
				t.Errorf("%s %q %q: --%s is %s, want %s", tc.command, environ, args, tc.flag, got, want)
			}
		}
		flag, alias := "--"+tc.flag+"=", "--"+tc.alias+"="
		check(tc.one, nil, flag+tc.one)
		check(tc.one, nil, alias+tc.one)
		check(tc.two, nil, flag+tc.one, alias+tc.two)
		check(tc.one, nil, alias+tc.two, flag+tc.one)
		check(tc.one, []string{tc.variable + "=" + tc.one})
		check(tc.one, []string{tc.old + "=" + tc.one, tc.variable + "="})
		check(tc.one, []string{tc.variable + "=" + tc.one, tc.old + "=" + tc.two})
		check(tc.one, []string{tc.variable + "=" + tc.two, tc.old + "=" + tc.two}, alias+tc.one)

		code, help, _ := output(t, "", append(strings.Fields(tc.command), "--help")...)
		if code != cli.ExitOK || strings.Contains(help, "--"+tc.alias+" ") || !strings.Contains(help, "["+tc.variable+"]") {
			t.Errorf("%s: help shows the alias --%s, or lacks %s:\n%s", tc.command, tc.alias, tc.variable, help)
		}
	}
}
