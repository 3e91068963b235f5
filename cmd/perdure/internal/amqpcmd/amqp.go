package amqpcmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Command returns perdure amqp.
func Command(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:     "amqp",
		Short:   "Manage what programs for RabbitMQ use",
		Example: "  perdure amqp",
	})
	return cmd
}
