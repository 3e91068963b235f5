package contextcmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/contexts"
)

// View is a context in the output of `context ls -o json`, and the output of `context show -o json`.
type View struct {
	Name     string            `json:"name"`
	Selected bool              `json:"selected"`
	Settings map[string]string `json:"settings"`
}

// List is the output of `context ls -o json`.
type List struct {
	File     string `json:"file"`
	Current  string `json:"current"`
	Contexts []View `json:"contexts"`
}

func viewOf(p *cli.Program, f *contexts.File, c *contexts.Context) View {
	v := View{Name: c.Name, Selected: c.Name == f.Current, Settings: map[string]string{}}
	for key := range c.Values {
		v.Settings[key] = p.ContextValue(c, key)
	}
	return v
}

func listCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List the contexts",
		Long:    "Lists the contexts, and marks the selected one with *.",
		Example: "  perdure context ls\n  perdure context ls -o json",
		Args:    cli.NoArgs,
	}
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		f, err := p.Contexts()
		if err != nil {
			return err
		}
		list := List{Current: f.Current, Contexts: []View{}}
		list.File, _ = p.ContextsPath() // empty if the user has no directory
		for i := range f.Contexts {
			list.Contexts = append(list.Contexts, viewOf(p, f, &f.Contexts[i]))
		}
		switch {
		case *output == cli.FormatJSON:
			return p.WriteJSON(p.Stdout, list)
		case len(list.Contexts) == 0:
			fmt.Fprintln(p.Stdout, "no contexts yet: perdure context create NAME --connect HOST:PORT")
			return nil
		}
		printList(p, list.Contexts)
		warnOfVariables(p, f.Current)
		if _, err := p.SelectedContext(f); err != nil {
			fmt.Fprintf(p.Stderr, "perdure: warning: %v\n", err)
		}
		return nil
	}
	return cmd
}

func printList(p *cli.Program, list []View) {
	t := cli.Table{Columns: []cli.Column{
		{Title: "use"}, {Title: "context"}, {Title: "servers", Elastic: true}, {Title: "tls"}, {Title: "login", Elastic: true}, {Title: "description", Elastic: true},
	}}
	for _, v := range list {
		s := v.Settings
		mark, tls, login := "-", "no", s["user"]
		if v.Selected {
			mark = "*"
		}
		if cmp.Or(s["tls_dir"], s["tls_ca"], s["tls_cert"]) != "" {
			tls = "yes"
		}
		if s["token_file"] != "" {
			login = "(token)"
		}
		t.Rows = append(t.Rows, []string{mark, v.Name, s["connect"], tls, cli.Cell(login), cli.Cell(s["description"])})
	}
	lines, _ := t.Lines(p.Width())
	fmt.Fprintln(p.Stdout, strings.Join(lines, "\n"))
}

func showCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show [CONTEXT]",
		Short:   "Show the settings of a context",
		Long:    "Without a name, the command shows the context of PERDURE_CONTEXT, or the selected one.",
		Example: "  perdure context show\n  perdure context show prod -o json",
		Args:    cli.OptionalArg("CONTEXT"),
	}
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		f, err := p.Contexts()
		if err != nil {
			return err
		}
		name := cmp.Or(p.Variable(cli.ContextVariable), f.Current, contexts.None)
		if len(args) > 0 {
			name = args[0]
		} else if name == contexts.None {
			return cli.Failuref("NOT_FOUND", "no context is selected; perdure context ls lists the names")
		}
		c, err := find(f, name)
		if err != nil {
			return err
		}
		if len(args) == 0 && *output != cli.FormatJSON {
			defer warnOfVariables(p, name)
		}
		return show(p, f, c, *output)
	}
	return cmd
}

func show(p *cli.Program, f *contexts.File, c *contexts.Context, output cli.Format) error {
	v := viewOf(p, f, c)
	if output == cli.FormatJSON {
		return p.WriteJSON(p.Stdout, v)
	}
	line := func(key, value string) { fmt.Fprintf(p.Stdout, "%-13s  %s\n", key, cli.Cell(value)) }
	if v.Selected {
		v.Name += " (selected)"
	}
	line("context", v.Name)
	for _, key := range contexts.Keys {
		if value := v.Settings[key]; value != "" {
			line(key, value)
		}
	}
	path, err := p.ContextsPath()
	line("file", path)
	return err
}
