package realmcmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func realmForceQuorumCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "force-quorum REALM",
		Short: "Form the realm group again after a majority of the core servers was lost",
		Long: "Use this if a majority of the core servers has lost its data or is gone for good. The realm group\n" +
			"continues with the record of the core server that has the newest one. Definitions that only the\n" +
			"lost servers had are lost. If they had further clusters, stores or durables, the servers set those\n" +
			"messages aside in files, and perdure status says how to get them back. A cluster that has lost\n" +
			"its own majority also needs perdure cluster force-quorum.\n\n" +
			"Name every core server that does not answer with --missing. A majority of the core servers must\n" +
			"run: start empty servers under the names of those that are gone.\n\n" +
			"The command shows the core servers, and asks you to type the name of the realm.",
		Example: "  perdure realm force-quorum shop\n" +
			"  perdure realm force-quorum shop --missing s3 --yes-lose-data shop",
		Args: cli.OneArg("REALM"),
	}
	f := cli.NewForce(p, cmd, "realm")
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return f.Run(cmd, "", args[0]) }
	return cmd
}
