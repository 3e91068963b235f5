package main

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Flags and variables accept the usual spellings of numbers and times.
func TestFlagsAsTyped(t *testing.T) {
	for _, tc := range []struct {
		command, flag, typed, want string
	}{
		{"sub", "count", "010", "10"}, {"sub", "count", " 08 ", "8"}, {"sub", "count", "0x10", "16"},
		{"realm get", "revision", "012", "12"}, {"state diff", "limit", "0100", "100"},
		{"status", "timeout", "5 s", "5s"}, {"status", "timeout", "1d", "24h0m0s"}, {"status", "timeout", "2 min", "2m0s"},
		{"bench publish", "duration", "10 seconds", "10s"},
	} {
		for _, variable := range []bool{false, true} {
			p := &cli.Program{}
			cmd, _, err := rootFor(t, p).Find(strings.Fields(tc.command))
			if err != nil {
				t.Fatal(err)
			}
			if variable {
				p.Environ = []string{cli.EnvName(cmd, tc.flag) + "=" + tc.typed + "\r"}
				err = p.FromEnvironment(cmd)
			} else {
				err = cmd.ParseFlags([]string{"--" + tc.flag, tc.typed})
			}
			if got := cmd.Flags().Lookup(tc.flag).Value.String(); err != nil || got != tc.want {
				t.Errorf("%s --%s %q (variable: %t): %s, %v; want %s", tc.command, tc.flag, tc.typed, variable, got, err, tc.want)
			}
		}
	}
	for typed, want := range map[string]string{"5": "it has no unit; write 5s", "5 M": "it must be a time", "1 week": "it must be a time"} {
		if code, _, errs := output(t, "", "status", "--timeout", typed); code != cli.ExitUsage || !strings.Contains(errs, want) {
			t.Errorf("%q: %d, %s", typed, code, errs)
		}
	}
}
