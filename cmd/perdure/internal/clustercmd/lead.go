package clustercmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// LeadView is the output of `cluster lead -o json`.
type LeadView struct {
	Cluster string `json:"cluster"`
	Service string `json:"service"`
	Server  string `json:"server"`
	// Preferred is another service, which gets the leadership back by itself.
	Preferred string `json:"preferred,omitempty"`
}

func clusterLeadCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lead CLUSTER SERVICE",
		Short: "Make a service the leader of its cluster",
		Long: "The present leader waits until the service has everything, and hands leadership over, as it\n" +
			"does when its server stops. Clients continue with the new leader by themselves. If the service\n" +
			"cannot lead, nothing changes, and the command says why. You can repeat the command.",
		Example: "  perdure cluster lead main main-2\n" +
			"  perdure cluster lead main main-1 -o json",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) < 2:
				return cli.Usagef(cmd, "give the names of a CLUSTER and of its SERVICE; perdure status lists them")
			case len(args) > 2:
				return cli.Usagef(cmd, "unknown argument %q; give one CLUSTER and one SERVICE", args[2])
			}
			return nil
		},
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunCall(func(ctx context.Context, c *client.Client, args []string) error {
		l, err := admin.New(c).LeadCluster(ctx, args[0], args[1])
		if err != nil {
			return err
		}
		if l.Preferred != "" && *output != cli.FormatJSON {
			fmt.Fprintf(p.Stderr, "perdure: warning: the realm definition prefers service %s: it leads again when it has been up to date for 30 s\n", cli.Cell(l.Preferred))
		}
		view := LeadView{args[0], args[1], l.Server, l.Preferred}
		return p.Printf(*output, view, "cluster %s: led by service %s on server %s\n", cli.Cell(args[0]), cli.Cell(args[1]), cli.Cell(l.Server))
	})
}
