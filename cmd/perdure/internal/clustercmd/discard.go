package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// DiscardView is the output of `cluster discard -o json`.
type DiscardView struct {
	Cluster string            `json:"cluster"`
	Deleted []client.OldState `json:"deleted"`
}

func clusterDiscardCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "discard CLUSTER",
		Short: "Delete the old data that remains after a cluster was formed again",
		Long: "When a cluster has lost its majority and is formed again, servers keep files with its old data.\n" +
			"Files of services that were missing may have messages that the cluster lost: look at them first,\n" +
			"with perdure state export on that server. The same holds for files with messages that the\n" +
			"definition lacks after perdure realm force-quorum.\n\n" +
			"The command shows the files, and asks you to type the name of the cluster.",
		Example: "  perdure cluster discard main\n" +
			"  perdure cluster discard main --yes-lose-data main",
		Args: cli.OneArg("CLUSTER"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	yes := cmd.Flags().String("yes-lose-data", "", "name of the cluster, for scripts: do not ask")
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		return conn.Work(cmd.Context(), cmd.CommandPath(), func(ctx context.Context, c *client.Client) error {
			view := DiscardView{Cluster: args[0], Deleted: []client.OldState{}}
			status, err := c.Admin().Status(ctx)
			if err != nil {
				return err
			}
			var old []client.OldState
			for _, f := range status.SetAside {
				if name, _, _ := strings.Cut(f.Cluster, "/"); f.Cluster == args[0] || name == args[0] {
					old = append(old, f.OldState)
				}
			}
			if len(old) == 0 { // otherwise the definition may lack the cluster
				if _, err := StatusOf(ctx, c, args[0]); err != nil {
					return err
				}
			}
			for _, part := range status.Clusters {
				if part.Name == args[0] || part.PartOf == args[0] {
					old = append(old, part.OldStates...)
				}
			}
			if *output == cli.FormatTable {
				showOldStates(p, args[0], old)
			}
			if len(old) > 0 {
				if err := cli.Consent(p, cmd, "cluster", args[0], *yes); err != nil {
					return err
				}
			}
			for _, f := range old {
				if err := c.Admin().DiscardState(ctx, f.Server, f.File); err != nil {
					return fmt.Errorf("%d of %d files were deleted: %w", len(view.Deleted), len(old), err)
				}
				view.Deleted = append(view.Deleted, f)
			}
			return p.Print(*output, view, func(w io.Writer) {
				if len(old) > 0 {
					fmt.Fprintf(w, "deleted %s\n", cli.CountOf(len(old), "file"))
				}
			})
		})
	})
}

func showOldStates(p *cli.Program, cluster string, old []client.OldState) {
	if len(old) == 0 {
		fmt.Fprintf(p.Stdout, "cluster %s: the servers that answer keep no old data\n", cli.Cell(cluster))
		return
	}
	var rows [][]any
	for _, f := range old {
		what := "an epoch of the cluster began with it"
		if f.Lossless {
			what = "the promotion lost nothing confirmed of it"
		} else if f.SetAside {
			what = "the cluster may have lost some of it"
		}
		rows = append(rows, []any{f.Server, f.File, cli.Grouped(f.Messages), cli.BytesText(f.Bytes), what})
	}
	cli.PrintTable(p.Stdout, []string{"server", "file", "messages", "size", "old data"}, rows)
}
