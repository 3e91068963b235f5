package cli

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/usertext"
)

// Force completes a command that forces a quorum.
type Force struct {
	p       *Program
	conn    *Connection
	output  *Format
	what    string // "cluster" or "realm"
	missing []string
	yes     string
}

// NewForce declares the flags of a command that forces the quorum of a cluster or of the realm.
func NewForce(p *Program, cmd *cobra.Command, what string) *Force {
	f := &Force{p: p, what: what, conn: ConnectionFlags(cmd), output: OutputFlag(cmd)}
	member := "service"
	if what == "realm" {
		member = "core server"
	}
	cmd.Flags().StringSliceVar(&f.missing, "missing", nil, "a "+member+" that is gone for good; may be repeated")
	cmd.Flags().StringVar(&f.yes, "yes-lose-data", "", "name of the "+what+", for scripts: do not ask")
	return f
}

// Run forces the quorum of a cluster, or of the realm if cluster is empty. The user has to type name.
func (f *Force) Run(cmd *cobra.Command, cluster, name string) error {
	if err := f.conn.Check(cmd); err != nil {
		return err
	}
	return f.conn.Work(cmd.Context(), cmd.CommandPath(), func(ctx context.Context, c *client.Client) error {
		plan, err := admin.New(c).ForceQuorum(ctx, cluster, f.missing, false)
		if err != nil {
			return err
		}
		if cluster == "" {
			s, err := c.Admin().Status(ctx)
			if err != nil {
				return err
			}
			if s.Realm != "" && s.Realm != name {
				return wrongName(cmd, f.what, s.Realm, name)
			}
		}
		if *f.output == FormatTable {
			f.show(plan)
		}
		if err := Consent(f.p, cmd, f.what, name, f.yes); err != nil {
			return err
		}
		var done *admin.ForcedQuorum
		if err := f.conn.Await(ctx, Wait{For: "the " + f.what + " to be formed again"}, func(ctx context.Context, _ *Meter) (err error) {
			done, err = admin.New(c).ForceQuorum(ctx, cluster, f.missing, true)
			return err
		}); err != nil {
			return err
		}
		return f.p.Printf(*f.output, done, "%s %s is formed again; perdure status shows when it is ready\n", f.what, Cell(name))
	})
}

func (f *Force) show(plan *admin.ForcedQuorum) {
	var rows [][]any
	for _, m := range plan.Members {
		last := "-"
		if m.LastIndex > 0 {
			last = fmt.Sprintf("%d of term %v", m.LastIndex, usertext.Term(m.LastTerm))
		}
		rows = append(rows, []any{m.Name, m.Server, m.State, last})
	}
	PrintTable(f.p.Stdout, []string{"member", "server", "state", "last entry"}, rows)
	if plan.Source == "" {
		fmt.Fprintf(f.p.Stdout, "\nNo member has usable data: the %s begins empty.\n", f.what)
		return
	}
	fmt.Fprintf(f.p.Stdout, "\nThe %s continues with the data of %s, up to its last usable entry. Later data is lost, even if it was confirmed.\n",
		f.what, Cell(plan.Source))
}

// Consent returns an error unless the user agrees to lose data, by giving the name of what has
// it. typed is the value of the flag --yes-lose-data.
func Consent(p *Program, cmd *cobra.Command, what, name, typed string) error {
	if typed == "" {
		if !IsTerminal(p.Stdout) {
			return Usagef(cmd, "nothing was changed: a script must give --yes-lose-data %s", name)
		}
		fmt.Fprintf(p.Stderr, "Type the name of the %s to continue: ", what)
		line, _ := bufio.NewReader(p.Stdin).ReadString('\n') // an end of the input is no consent
		typed = strings.TrimSpace(line)
		p.line.answered()
	}
	if typed != name {
		return wrongName(cmd, what, name, typed)
	}
	return nil
}

func wrongName(cmd *cobra.Command, what, name, typed string) error {
	return Usagef(cmd, "nothing was changed: the name of the %s is %s, not %q", what, name, typed)
}
