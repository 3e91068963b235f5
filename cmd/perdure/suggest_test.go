package main

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Errors suggest the command or flag that the user probably meant, also if another program has
// another word for it.
func TestSuggestions(t *testing.T) {
	for typed, want := range map[string]string{
		"statsu":                `did you mean "status"? See perdure --help`,
		"store create orders":   `did you mean "perdure endpoint create"?`,
		"subscribe default":     `did you mean "sub"?`,
		"apply realm.yaml":      `did you mean "realm apply"?`,
		"export main":           `did you mean "amqp export" or "state export" or "store export"?`,
		"dev kil":               `did you mean "kill"?`,
		"comp":                  `did you mean "completion"?`,
		"x":                     `there are: amqp, backup, bench`,
		"sub default --conut 2": `unknown flag: --conut; did you mean --count?`,
		"sub default --idle 2s": `unknown flag: --idle; did you mean --idle-timeout?`,
		"sub default --zipfile": `unknown flag: --zipfile; see perdure sub --help`,
		"store export main orders --output a.csv": `"a.csv" is neither json nor csv; to write to a file, end the command with > a.csv; see`,
		"status -x": `unknown shorthand flag: 'x' in -x; see perdure status --help`,
	} {
		if code, _, errs := output(t, "", strings.Fields(typed)...); code != cli.ExitUsage || !strings.Contains(errs, want) {
			t.Errorf("%s: %d, %swant %s", typed, code, errs, want)
		}
	}
}
