package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// listAfter returns the value of a flag of a new command, after the command line or the flag's variable has given it a text.
func listAfter(t *testing.T, path []string, flag, text string, byVariable bool) string {
	t.Helper()
	p := &cli.Program{Stdout: io.Discard, Stderr: io.Discard}
	cmd, _, err := root(p).Find(path)
	if err != nil {
		t.Fatal(err)
	}
	cmd.SetErr(io.Discard)
	if byVariable {
		p.Environ = []string{cli.EnvName(cmd, flag) + "=" + text, "PERDURE_CONTEXT=none"}
		err = p.FromEnvironment(cmd)
	} else {
		err = cmd.Flags().Set(flag, text)
	}
	if err != nil {
		t.Errorf("%s --%s %q: %v", cmd.CommandPath(), flag, text, err)
	}
	return cmd.Flags().Lookup(flag).Value.String()
}

func TestListsTakeLineBreaks(t *testing.T) {
	t.Parallel()
	tried := map[string]bool{}
	cli.EachCommand(root(&cli.Program{Stdout: io.Discard, Stderr: io.Discard}), func(cmd *cobra.Command) {
		path := strings.Fields(cmd.CommandPath())[1:]
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			kind := f.Value.Type()
			_, repeatable := f.Value.(pflag.SliceValue)
			isList := strings.HasSuffix(kind, "Slice") || kind == "numbers" || f.Name == "connect" || f.Name == "ids" || f.Name == "map-server" ||
				f.Name == "durable" && cmd.CommandPath() == "perdure sub"
			if !isList && !repeatable || tried[f.Name+" "+kind] {
				return
			}
			tried[f.Name+" "+kind] = true
			commas, lines := "1,2,3", "1\r\n2,\n\n 3\n"
			if kind == "durationSlice" {
				commas, lines = "1s,2s", "1s\r\n2s\r\n"
			}
			for _, byVariable := range []bool{false, true} {
				got, want := listAfter(t, path, f.Name, lines, byVariable), listAfter(t, path, f.Name, commas, byVariable)
				if (got == want) != (isList || byVariable) { // on the command line, a value such as that of --field keeps its line breaks
					t.Errorf("%s --%s, by variable %v: lines give %q, and commas %q", cmd.CommandPath(), f.Name, byVariable, got, want)
				}
			}
		})
	})
	if !tried["servers stringSlice"] || !tried["field stringArray"] {
		t.Errorf("the test has tried only %v", tried)
	}
}
