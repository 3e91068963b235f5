package opscmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Commands returns the commands of this package.
func Commands(p *cli.Program) []*cobra.Command {
	return []*cobra.Command{eventsCommand(p), logCommand(p), doctorCommand(p), explainCommand(p)}
}

// unreached returns the error of a command that some servers did not answer, or nil.
func unreached(what string, problems []admin.ServerProblem) error {
	var missing []string
	for _, p := range problems {
		missing = append(missing, p.Server+": "+p.Message)
	}
	return cli.Incomplete(what, missing)
}
