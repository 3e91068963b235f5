package main

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/server"
)

// A releasedCommand is one line of the list of the last release's commands.
type releasedCommand struct {
	args     []string // with all flags
	settings []setting
}

// A setting is a variable, the flag that it sets, and a valid value.
type setting struct{ variable, flag, value string }

// released returns the commands of the last release.
func released(t *testing.T) (commands []releasedCommand) {
	t.Helper()
	text, err := os.ReadFile("testdata/commands-0.6.0.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	connection := strings.TrimPrefix(lines[1], "CONNECTION")
	for _, line := range lines[2:] {
		var c releasedCommand
		var flag, value string
		for _, word := range strings.Fields(strings.Replace(line, " CONNECTION", connection, 1))[1:] {
			if variable, ok := strings.CutPrefix(word, "$"); ok {
				c.settings = append(c.settings, setting{variable, flag, value})
				continue
			}
			if long, ok := strings.CutPrefix(word, "--"); ok {
				flag, value, _ = strings.Cut(long, "=")
			}
			c.args = append(c.args, word)
		}
		commands = append(commands, c)
	}
	return commands
}

// variablesOf returns all variables that some commands read.
func variablesOf(commands []releasedCommand) map[string]bool {
	all := map[string]bool{}
	for _, c := range commands {
		for _, s := range c.settings {
			all[s.variable] = true
		}
	}
	return all
}

// inherit lets a command read an environment, and returns its warnings. The command forgets what it read before.
func inherit(cmd *cobra.Command, environ ...string) (warnings string, err error) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		f.Changed = false
		delete(f.Annotations, cli.FromVariable)
	})
	var said strings.Builder
	cmd.SetErr(&said)
	err = (&cli.Program{Environ: environ}).FromEnvironment(cmd)
	return said.String(), err
}

// find returns the command that some arguments select.
func find(t *testing.T, root *cobra.Command, args ...string) *cobra.Command {
	t.Helper()
	cmd, _, err := root.Find(args)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return cmd
}

// Every command of the last release accepts its arguments, flags and variables. The scripts run the spellings that
// have become aliases.
func TestCommandsOfPreviousRelease(t *testing.T) {
	typed, inherited := rootFor(t, &cli.Program{}), rootFor(t, &cli.Program{}) // for the command line, and for the environment
	for _, c := range released(t) {
		if err := checkArguments(typed, c.args, true); err != nil {
			t.Errorf("%q: %v", c.args, err)
			continue
		}
		for _, s := range c.settings {
			cmd := find(t, inherited, c.args...)
			if _, own := cmd.Annotations[cli.OwnEnvironment]; own {
				continue // TestDocumentedServerConfiguration and package server check these
			}
			_, err := inherit(cmd, s.variable+"="+s.value)
			if from := cmd.Flags().Lookup(s.flag).Annotations[cli.FromVariable]; err != nil || !slices.Equal(from, []string{s.variable}) {
				t.Errorf("%s: --%s does not read %s: %v", cmd.CommandPath(), s.flag, s.variable, err)
			}
		}
	}
}

// captured returns the flags below root that read a variable of a release, although their command did not.
func captured(t *testing.T, root *cobra.Command) (flags []string) {
	commands := released(t)
	all := variablesOf(commands)
	all["PERDURE_CLIENT_PASSWORD"] = true // it has no flag
	was := map[*cobra.Command][]releasedCommand{}
	for _, c := range commands {
		cmd := find(t, root, c.args...)
		was[cmd] = append(was[cmd], c)
	}
	shared := variablesOf(was[find(t, root, "client", "ls")]) // those of the connection, and -o
	cli.EachCommand(root, func(cmd *cobra.Command) {
		own := variablesOf(was[cmd])
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			for _, name := range append([]string{f.Name}, f.Annotations["aliases"]...) {
				if v := cli.EnvName(cmd, name); all[v] && !own[v] && (was[cmd] != nil || !shared[v]) {
					flags = append(flags, cmd.CommandPath()+" --"+name)
				}
			}
		})
	})
	return flags
}

func TestNewFlagsReadNoReleasedVariable(t *testing.T) {
	for _, flag := range captured(t, rootFor(t, &cli.Program{})) {
		t.Errorf("%s reads a variable that scripts may set for another command; give the flag another name", flag)
	}
}

// A new flag needs only its declaration. The check finds the cases in which that is not enough.
func TestVariablesOfNewFlags(t *testing.T) {
	all := rootFor(t, &cli.Program{})
	added := &cobra.Command{Use: "fly-by"}
	find(t, all, "realm").AddCommand(added)
	cli.ConnectionFlags(added)
	cli.OutputFlag(added)
	added.Flags().Int("count", 0, "")
	find(t, all, "status").Flags().Int("count", 0, "")
	cli.OutputFlag(find(t, all, "tls", "init"))
	for command, want := range map[string]string{
		"realm fly-by --count": "PERDURE_REALM_FLY_BY_COUNT", "realm fly-by --output": "PERDURE_OUTPUT",
		"realm fly-by --connect": "PERDURE_CONNECT", "realm fly-by --user": "PERDURE_CLIENT_USER",
		"status --count": "PERDURE_STATUS_COUNT", "tls init --output": "PERDURE_TLS_INIT_OUTPUT",
	} {
		words, flag, _ := strings.Cut(command, " --")
		cmd := find(t, all, strings.Fields(words)...)
		if _, err := inherit(cmd, "PERDURE_COUNT=1"); err != nil || cmd.Flags().Changed(flag) {
			t.Errorf("%s reads PERDURE_COUNT: %v", command, err)
		}
		value := cmp.Or(cmd.Flags().Lookup(flag).DefValue, "x")
		if _, err := inherit(cmd, want+"="+value); err != nil || !cmd.Flags().Changed(flag) {
			t.Errorf("%s does not read %s: %v", command, want, err)
		}
	}
	if got := captured(t, all); len(got) > 0 {
		t.Errorf("these flags capture variables: %q", got)
	}
	find(t, all, "server").Flags().Int("count", 0, "")
	find(t, all, "tls").Flags().String("cert", "", "")
	if got, want := captured(t, all), []string{"perdure server --count", "perdure tls --cert"}; !slices.Equal(got, want) {
		t.Errorf("the check finds %q, want %q", got, want)
	}
}

// A server refuses a variable that resembles one of its own. It must accept those of all other commands.
func TestServerAcceptsVariablesOfCommands(t *testing.T) {
	all := variablesOf(released(t))
	cli.EachCommand(rootFor(t, &cli.Program{}), func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) { all[cli.EnvName(cmd, f.Name)] = true })
	})
	delete(all, "PERDURE_CONFIG") // it names a file
	for _, variable := range slices.Sorted(maps.Keys(all)) {
		flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
		server.Flags(flags)
		if _, err := server.LoadConfig(flags, []string{variable + "=1"}); err != nil && strings.Contains(err.Error(), variable+" is not known") {
			t.Error(err)
		}
	}
}
