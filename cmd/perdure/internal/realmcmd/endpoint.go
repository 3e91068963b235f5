package realmcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// EndpointCommand returns perdure endpoint.
func EndpointCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "endpoint",
		Short: "Add endpoints to the realm definition",
		Long: "Adds single endpoints and stores to the realm definition, and keeps the rest of its text. For all other\n" +
			"changes, see perdure realm.",
		Example: "  perdure endpoint create orders --cluster main",
	})
	cmd.AddCommand(endpointCreateCommand(p))
	return cmd
}

func endpointCreateCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an endpoint, and its store if that is missing",
		Long: "Adds an endpoint to the realm definition. Many programs can do that at once. If the endpoint exists already\n" +
			"with the same properties, nothing changes.",
		Example: "  perdure endpoint create orders --cluster main   # creates the store orders, too\n" +
			"  perdure endpoint create audit --store orders --template ftl.standard.template",
		Args: cli.OneArg("NAME"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.EditFlags(cmd)
	var e client.Endpoint
	cmd.Flags().StringVar(&e.Store, "store", "", "the store that the endpoint leads to; unless given, one with the same name")
	cmd.Flags().StringVar(&e.Cluster, "cluster", "", "create the store in this cluster if it does not exist")
	cmd.Flags().StringSliceVar(&e.Templates, "template", nil, "template for the durables that clients create; may be repeated; unless given, ftl.standard.template and ftl.shared.template")
	cmd.Flags().StringVar(&e.DefaultDurable, "default-durable", "", "static durable for subscribers that name none")
	return conn.RunCall(func(ctx context.Context, c *client.Client, args []string) error {
		e.Name = args[0]
		created, err := c.Admin().EnsureEndpoint(ctx, e, owner.ApplyOptions(p)...)
		if err != nil {
			return err
		}
		view := struct {
			Endpoint string `json:"endpoint"`
			Created  bool   `json:"created"`
		}{e.Name, created}
		done := "created"
		if !created {
			done = "exists already"
		}
		return p.Printf(*output, view, "endpoint %s %s\n", cli.Cell(e.Name), done)
	})
}
