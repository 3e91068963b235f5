package realmcmd

import (
	"fmt"
	"io"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// changeView is a change in JSON, with the messages that it deletes or the data that it copies.
type changeView struct {
	client.Change
	Holds  *cli.HeldMessages `json:"holds,omitempty"`
	Copies *copiedData       `json:"copies,omitempty"`
}

// printChanges prints the changes of a plan, or those that were applied.
func printChanges(p *cli.Program, file, what string, o *Impact, output cli.Format) error {
	view := o.view()
	if output != cli.FormatJSON {
		for _, w := range view.Warnings {
			fmt.Fprintln(p.Stderr, cli.ProblemLine(file, w))
		}
	}
	if err := p.Print(output, view, func(w io.Writer) {
		var rows [][]any
		for _, c := range view.Changes {
			effect := ""
			if c.Copies != nil {
				effect = c.Copies.String()
			} else if c.Holds != nil {
				effect = cli.Deletion{Path: c.Path, HeldMessages: *c.Holds}.Effect()
			}
			rows = append(rows, []any{c.Action, c.Path, c.Detail, effect})
		}
		if len(rows) > 0 {
			cli.PrintTable(w, []string{"action", "path", "detail", "effect"}, rows)
		}
		fmt.Fprintf(w, "%s revision %v: %s\n", what, usertext.Revision(view.Revision), cli.CountOf(len(rows), "change"))
	}); err != nil {
		return err
	}
	return cli.Incomplete("the definition is applied, but these clusters still work with an earlier one", o.Plan.Unfinished)
}

// PlanView is the output of `realm plan -o json` and `realm apply -o json`.
type PlanView struct {
	Revision uint64           `json:"revision"`
	Changes  []changeView     `json:"changes"`
	Warnings []client.Problem `json:"warnings"`
}

func (o *Impact) view() PlanView {
	v := PlanView{Revision: o.Plan.Revision, Changes: []changeView{}, Warnings: []client.Problem{}}
	for _, c := range o.Plan.Changes {
		view := changeView{Change: c}
		if h, deletes := o.holds[c.Path]; deletes && c.Destroys {
			view.Holds = &h
		}
		if d, copies := o.copies[c.Path]; copies {
			view.Copies = &d
		}
		v.Changes = append(v.Changes, view)
	}
	v.Warnings = append(v.Warnings, o.Plan.Warnings...)
	return v
}
