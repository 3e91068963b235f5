package opscmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Commands returns the commands of this package.
func Commands(p *cli.Program) []*cobra.Command {
	return []*cobra.Command{eventsCommand(p), logCommand(p), doctorCommand(p), explainCommand(p)}
}

// completeServer completes the flag --server with the names of the realm's servers.
func completeServer(p *cli.Program, cmd *cobra.Command) {
	_ = cmd.RegisterFlagCompletionFunc("server", func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) { // the flag exists
		return p.CompleteFrom(cmd, func(ctx context.Context, c *client.Client) (names []string, err error) {
			s, err := c.Admin().Status(ctx)
			if err != nil {
				return nil, err
			}
			for _, server := range s.Servers {
				names = append(names, server.Name)
			}
			return names, nil
		}), cobra.ShellCompDirectiveNoFileComp
	})
}

// unreached returns the error of a command that some servers did not answer, or nil.
func unreached(what string, problems []client.ServerProblem) error {
	var missing []string
	for _, p := range problems {
		missing = append(missing, p.Server+": "+p.Message)
	}
	return cli.Incomplete(what, missing)
}
