package clustercmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// ServerListCommand returns perdure server ls.
func ServerListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List the servers of the realm",
		Example: "  perdure server ls\n  perdure server ls -o json",
	}
	return listing(p, cmd, func(v StatusView) any { return map[string]any{"servers": v.Servers} }, printServers)
}

func clusterListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List clusters",
		Example: "  perdure cluster ls\n  perdure cluster ls -o json",
	}
	return listing(p, cmd, func(v StatusView) any { return map[string]any{"clusters": v.Clusters} }, func(l *layout, v StatusView) {
		var rows [][]any
		for _, c := range v.Clusters {
			state := "active"
			switch {
			case c.Leader == "":
				state = "no leader"
			case c.Suspended:
				state = "suspended"
			case c.ReadOnly != nil:
				state = "read-only"
			}
			rows = append(rows, []any{cli.Cell(c.Name), cli.Cell(c.Durability), cli.Cell(c.Leader), len(c.Services), len(c.Stores), state})
		}
		l.table([]cli.Column{
			{Title: "cluster", Elastic: true}, {Title: "durability"}, {Title: "leader", Elastic: true}, {Title: "services"}, {Title: "stores"}, {Title: "state"},
		}, rows)
	})
}

// listing completes a command that prints a part of the status.
func listing(p *cli.Program, cmd *cobra.Command, part func(StatusView) any, print func(*layout, StatusView)) *cobra.Command {
	cmd.Args = cli.NoArgs
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunCall(func(ctx context.Context, c *client.Client, _ []string) error {
		s, err := health.Status(ctx, c)
		if err != nil {
			return err
		}
		v := viewOf(s)
		return p.Print(*output, part(v), func(w io.Writer) { print(&layout{w: w, width: p.Width()}, v) })
	})
}
