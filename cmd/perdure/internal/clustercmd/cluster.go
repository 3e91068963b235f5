package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Command returns perdure cluster.
func Command(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "cluster",
		Short: "List, check, suspend, lead, save, load, resume and back up clusters",
		Long:  "These commands act on a whole cluster while it runs.",
		Example: "  perdure cluster health\n" +
			"  perdure cluster suspend main\n" +
			"  perdure cluster save main\n" +
			"  perdure cluster backup main\n" +
			"  perdure cluster resume main",
	})
	cmd.AddCommand(
		clusterVerb(p, &cobra.Command{
			Use:   "suspend {CLUSTER | --all}",
			Short: "Pause a cluster: keep its messages, stop publishing and delivery",
			Long: "Publishers and new subscribers wait, or get SUSPENDED, until the cluster is resumed. Nothing\n" +
				"expires. The command returns when subscribers have acknowledged their messages, or after the\n" +
				"cluster's suspend_grace. You can repeat it, for example if the grace is longer than --timeout.",
			Example: "  perdure cluster suspend main --timeout 30s\n" +
				"  perdure cluster suspend --all -o json",
		}, Suspend),
		clusterVerb(p, &cobra.Command{
			Use:   "resume {CLUSTER | --all}",
			Short: "Resume a suspended cluster",
			Long: "Waiting publishers and subscribers continue by themselves. You can repeat the command.\n" +
				"If a store moves, the command waits for its copy. After LOADING, repeat it.",
			Example: "  perdure cluster resume main\n" +
				"  perdure cluster resume --all",
		}, resumeCluster),
		clusterReadOnlyCommand(p, true), clusterReadOnlyCommand(p, false),
		clusterListCommand(p), clusterHealthCommand(p), clusterLeadCommand(p), clusterSaveCommand(p), clusterBackupCommand(p), clusterLoadCommand(p), clusterRestoreCommand(p),
		clusterForceQuorumCommand(p), clusterRecoverCommand(p), clusterDiscardCommand(p), clusterVerifyCommand(p),
	)
	return cmd
}
