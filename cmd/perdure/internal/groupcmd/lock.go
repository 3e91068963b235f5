package groupcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// lockView is a lock. Its JSON keys are stable.
type lockView struct {
	Name      string       `json:"name"`
	Token     uint64       `json:"token"`
	TokenText uint64       `json:"token_text,string"` // JavaScript and jq round large numbers
	Holder    memberView   `json:"holder"`
	Waiting   []memberView `json:"waiting"`
}

// LockCommand returns perdure lock.
func LockCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "lock",
		Short: "Show and steal the locks of programs",
		Long: "Programs request locks with the Go client. A lock lives in the cluster of an endpoint.\n" +
			"For the edit lock of the realm, see perdure realm lock.",
		Example: "  perdure lock ls default",
	})
	cmd.AddCommand(lockListCommand(p), lockStealCommand(p))
	return cmd
}

func locks(ctx context.Context, c *client.Client, endpoint string) ([]lockView, error) {
	list, err := c.Admin().Locks(ctx, endpoint)
	views := []lockView{}
	for _, l := range list {
		if members := viewsOf(l.Members); len(members) > 0 {
			views = append(views, lockView{l.Name, l.Token, l.Token, members[0], members[1:]})
		}
	}
	return views, err
}

func lockListCommand(p *cli.Program) *cobra.Command {
	return calling(&cobra.Command{
		Use:     "ls ENDPOINT",
		Short:   "List the locks in the cluster of an endpoint",
		Long:    "Lists the locks that clients hold, each with its fencing token and the number of waiting clients.",
		Example: "  perdure lock ls default\n  perdure lock ls default -o json",
	}, func(ctx context.Context, c *client.Client, args []string, output cli.Format) error {
		list, err := locks(ctx, c, args[0])
		switch {
		case err != nil:
			return err
		case output == cli.FormatJSON:
			return p.WriteJSON(p.Stdout, map[string]any{"locks": list})
		case len(list) == 0:
			fmt.Fprintln(p.Stdout, "no locks")
			return nil
		}
		var rows [][]any
		for _, l := range list {
			rows = append(rows, []any{cli.Cell(l.Name), l.Holder.name(), fmt.Sprint(l.Token), l.Holder.Since.Format(time.RFC3339), len(l.Waiting)})
		}
		cli.PrintTable(p.Stdout, []string{"LOCK", "HOLDER", "TOKEN", "REQUESTED", "WAITING"}, rows)
		return nil
	})
}

func lockStealCommand(p *cli.Program) *cobra.Command {
	return calling(&cobra.Command{
		Use:   "steal ENDPOINT LOCK",
		Short: "Take a lock from its holder",
		Long: "Steals the lock and returns it at once, so the next waiting client gets it. From then on, the cluster\n" +
			"refuses writes with the token of the earlier holder.",
		Example: "  perdure lock steal jobs nightly",
	}, func(ctx context.Context, c *client.Client, args []string, output cli.Format) error {
		list, err := locks(ctx, c, args[0])
		if err != nil {
			return err
		}
		at := slices.IndexFunc(list, func(l lockView) bool { return l.Name == args[1] })
		if at < 0 {
			return cli.Failuref("INVALID_ARGUMENT", "no client holds lock %q; perdure lock ls %s lists the locks", args[1], cli.ShellQuote(args[0]))
		}
		l, err := c.Lock(ctx, args[0], args[1], client.Steal())
		if err != nil {
			return err
		}
		_ = l.Return(ctx) // it fails only if the lock has passed on already
		view := map[string]any{"lock": args[1], "from": list[at].Holder.Client, "token": l.Token(), "token_text": fmt.Sprint(l.Token())}
		return p.Printf(output, view, "stole lock %s from %s; tokens up to %d are outdated\n", cli.Cell(args[1]), list[at].Holder.name(), l.Token())
	})
}
