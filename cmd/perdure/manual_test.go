package main

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/docpage"
	"github.com/perdure/perdure/server"
)

var update = flag.Bool("update", false, "write the generated parts of the manual")

func TestManualIsCurrent(t *testing.T) {
	for name, text := range map[string]string{"commands": helpOfCommands(t), "settings": tableOfSettings()} {
		if err := docpage.Check("../../docs/reference/"+name+".md", name, text, *update); err != nil {
			t.Error(err)
		}
	}
}

// helpOfCommands returns a section with the help of each command. Cobra's generator of Markdown would change * and _ in the help.
func helpOfCommands(t *testing.T) string {
	var b strings.Builder
	section := func(level int, title string, args ...string) {
		var help strings.Builder
		if code := run(t.Context(), args, nil, &help, &help, nil); code != 0 {
			t.Fatalf("%q: exit status %d: %s", args, code, &help)
		}
		text, _, _ := strings.Cut(help.String(), "\nUse \"perdure ")
		text, _, _ = strings.Cut(text, "\nFor --connect, ")
		lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.HasPrefix(line, "  -h, --help ") })
		text = strings.TrimSuffix(strings.TrimSpace(strings.Join(lines, "\n")), "\n\nFlags:")
		fmt.Fprintf(&b, "\n%s %s\n\n```text\n%s\n```\n", strings.Repeat("#", level), title, text)
	}
	section(2, "Flags for the connection", "help", "connection")
	var walk func(cmd *cobra.Command, path []string)
	walk = func(cmd *cobra.Command, path []string) {
		for _, below := range cmd.Commands() {
			args := append(slices.Clone(path), below.Name())
			if !below.IsAvailableCommand() || slices.Contains([]string{"completion", "help"}, args[0]) {
				continue
			}
			section(min(len(args), 2)+1, below.CommandPath(), append(args, "--help")...)
			if args[0] != "bench" { // its twenty scenarios repeat the same flags
				walk(below, args)
			}
		}
	}
	walk(root(&cli.Program{}), nil)
	return strings.TrimPrefix(b.String(), "\n")
}

func tableOfSettings() string {
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	flags.SortFlags = false
	server.Flags(flags)
	rows := [][]string{{"key", "default", "meaning"}}
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name == "config" { // a file cannot name itself
			return
		}
		byDefault := ""
		if f.DefValue != "" {
			byDefault = "`" + f.DefValue + "`"
		}
		meaning := strings.NewReplacer("*", `\*`, "https://HOST,...", "`https://HOST,...`").Replace(f.Usage)
		rows = append(rows, []string{"`" + strings.ReplaceAll(f.Name, "-", "_") + "`", byDefault, meaning})
	})
	return docpage.Table(rows...)
}
