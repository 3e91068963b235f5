package amqpcmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Command returns perdure amqp.
func Command(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:     "amqp",
		Short:   "Manage the queues, exchanges and connections of AMQP",
		Example: "  perdure amqp queues\n  perdure amqp connections\n  perdure amqp purge orders",
	})
	cmd.AddCommand(append(listCommands(p), purgeCommand(p), deleteCommand(p), importCommand(p))...)
	return cmd
}
