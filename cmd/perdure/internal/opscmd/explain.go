package opscmd

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/reasons"
)

// explanation is the output of `explain -o json`.
type explanation struct {
	Reason    string   `json:"reason"`
	Source    string   `json:"source"` // server, client or command
	Retryable bool     `json:"retryable"`
	Means     string   `json:"means"`
	Do        string   `json:"do"`
	See       []string `json:"see"` // pages of the manual
}

var markdownLink = regexp.MustCompile(`\[([^]]*)\]\(([^)]*)\)`)

func explanationOf(r reasons.Reason) explanation {
	e := explanation{Reason: r.Name, Source: r.From, Retryable: r.Retry != "", See: []string{}}
	for _, link := range markdownLink.FindAllStringSubmatch(r.Means+r.Do, -1) {
		e.See = append(e.See, path.Join("docs/reference", link[2]))
	}
	e.Means, e.Do = markdownLink.ReplaceAllString(r.Means, "$1"), markdownLink.ReplaceAllString(r.Do, "$1")
	return e
}

func explainCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain [REASON]",
		Short: "Say what the reason of an error means, and what to do",
		Long: "Every error ends with its reason in parentheses. Case, punctuation and the prefix REASON_\n" +
			"do not matter. Without a REASON, explain lists all. It needs no server.",
		Example: "  perdure explain STORE_FULL\n  perdure explain no leader\n  perdure explain -o json",
		ValidArgsFunction: func(_ *cobra.Command, args []string, prefix string) (names []string, _ cobra.ShellCompDirective) {
			for _, r := range reasons.All() {
				name := r.Name
				if prefix != strings.ToUpper(prefix) { // shells drop candidates in another case
					name = strings.ToLower(name)
				}
				if len(args) == 0 && strings.HasPrefix(name, prefix) {
					names = append(names, name+"\t"+explanationOf(r).Means)
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
	}
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return listReasons(p, *output)
		}
		name := strings.Join(args, " ")
		r, ok := reasons.Find(name)
		if !ok {
			for _, kind := range admin.EventKinds() {
				if kind.Name == name {
					return cli.Usagef(cmd, "%q is not a reason, but a kind of event: %s; perdure events --kinds lists all", name, kind.Meaning)
				}
			}
			if similar := reasons.Similar(name); len(similar) > 0 {
				return cli.Usagef(cmd, "%q is not a reason; did you mean %s?", name, strings.Join(similar, " or "))
			}
			return cli.Usagef(cmd, "%q is not a reason; perdure explain lists all", name)
		}
		e := explanationOf(r)
		return p.Print(*output, e, func(w io.Writer) {
			fmt.Fprintln(w, e.Reason)
			for _, line := range [][2]string{{"Means", e.Means}, {"What to do", e.Do}, {"Retryable", cmp.Or(r.Retry, "no")}, {"Source", e.Source}, {"Manual", strings.Join(e.See, ", ")}} {
				if line[1] != "" {
					fmt.Fprint(w, wrapped(fmt.Sprintf("  %-12s", line[0]+":"), line[1], p.Width()))
				}
			}
		})
	}
	return cmd
}

func listReasons(p *cli.Program, output cli.Format) error {
	var list []explanation
	for _, r := range reasons.All() {
		list = append(list, explanationOf(r))
	}
	return p.Print(output, map[string]any{"reasons": list}, func(w io.Writer) {
		for _, e := range list {
			fmt.Fprint(w, wrapped(fmt.Sprintf("%-20s", e.Reason), e.Means, p.Width()))
		}
	})
}
