package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func clusterForceQuorumCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "force-quorum CLUSTER",
		Short: "Form a cluster again that has lost its majority; may lose messages",
		Long: "Use this if a majority of the services may have forgotten their data or is gone for good, and\n" +
			"perdure status says that the cluster cannot return. The cluster continues with the most advanced\n" +
			"data of the others. Confirmed messages that only the lost services had are lost. If no service\n" +
			"has data, the cluster begins empty; the command says so before it asks.\n\n" +
			"Name every service whose server does not answer with --missing. If such a server returns, its\n" +
			"service copies the data of the others. A majority of the servers must run: start empty servers\n" +
			"under the names of those that are gone.\n\n" +
			"The command shows the services, and asks you to type the name of the cluster.",
		Example: "  perdure cluster force-quorum main\n" +
			"  perdure cluster force-quorum main --missing main-3 --yes-lose-data main",
		Args: cli.OneArg("CLUSTER"),
	}
	f := cli.NewForce(p, cmd, "cluster")
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return f.Run(cmd, args[0], args[0]) }
	return cmd
}
