package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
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
			"definition lacks after perdure realm force-quorum. It also deletes old copies that a server cannot\n" +
			"set aside, for example because its disk is too small.\n\n" +
			"The command shows the files, and asks you to type the name of the cluster. The exit status is 3 if\n" +
			"a server of the cluster does not answer, or if only some files were deleted.",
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
				if err := admin.New(c).DiscardState(ctx, f.Server, f.File); err != nil {
					what := fmt.Sprintf("%d of %d files were deleted", len(view.Deleted), len(old))
					if len(view.Deleted) > 0 {
						return cli.Incomplete(what, []string{cli.Describe(err).Message})
					}
					return fmt.Errorf("%s: %w", what, err)
				}
				view.Deleted = append(view.Deleted, f)
			}
			if err := p.Print(*output, view, func(w io.Writer) {
				if len(old) > 0 {
					fmt.Fprintf(w, "deleted %s\n", cli.CountOf(len(old), "file"))
				}
			}); err != nil {
				return err
			}
			return cli.Incomplete("these servers do not answer, and may keep old data; start them, and repeat the command", silentServers(status, args[0]))
		})
	})
}

// silentServers returns the servers of a cluster that are down.
func silentServers(status *client.Status, cluster string) (names []string) {
	for _, s := range status.Servers {
		hosts := func(c client.ClusterStatus) bool {
			return (c.Name == cluster || c.PartOf == cluster) && slices.ContainsFunc(c.Services, func(v client.ServiceStatus) bool { return v.Server == s.Name })
		}
		if !s.Up && slices.ContainsFunc(status.Clusters, hosts) {
			names = append(names, s.Name)
		}
	}
	return names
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
			what = "it has nothing to recover"
		} else if f.SetAside {
			what = "the cluster may have lost some of it"
		}
		if f.InLog {
			what = "not in a file yet; " + what
		}
		rows = append(rows, []any{f.Server, f.File, cli.Grouped(f.Messages), cli.BytesText(f.Bytes), what})
	}
	cli.PrintTable(p.Stdout, []string{"server", "file", "messages", "size", "old data"}, rows)
}
