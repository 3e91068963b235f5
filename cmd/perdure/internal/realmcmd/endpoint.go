package realmcmd

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/realm"
)

// EndpointCommand returns perdure endpoint.
func EndpointCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "endpoint",
		Short: "List endpoints, and add them to the realm definition",
		Long: "Adds single endpoints and stores to the realm definition, and keeps the rest of its text. For all other\n" +
			"changes, see perdure realm.",
		Example: "  perdure endpoint ls\n  perdure endpoint create orders --cluster main",
	})
	cmd.AddCommand(endpointListCommand(p), endpointCreateCommand(p))
	return cmd
}

// EndpointView is an endpoint in the output of `endpoint ls -o json`.
type EndpointView struct {
	Name           string   `json:"name"`
	Store          string   `json:"store"`
	DefaultDurable string   `json:"default_durable,omitempty"`
	Templates      []string `json:"templates,omitempty"`
	Confined       bool     `json:"confined,omitempty"`
	Subjects       []string `json:"subjects,omitempty"`
}

func endpointListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List endpoints",
		Example: "  perdure endpoint ls\n  perdure endpoint ls -o json",
		Args:    cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunCall(func(ctx context.Context, c *client.Client, _ []string) error {
		r, err := cli.Definition(ctx, c, 0, "the present definition")
		if err != nil {
			return err
		}
		list, rows, heads := []EndpointView{}, [][]any{}, []string{"endpoint", "store", "default durable", "templates"}
		if slices.ContainsFunc(r.Endpoints, func(e realm.Endpoint) bool { return len(e.Subjects) > 0 }) {
			heads = append(heads, "subjects")
		}
		for _, e := range r.Endpoints {
			list = append(list, EndpointView{e.Name, e.Store, e.DefaultDurable, e.Templates, e.Confined, e.Subjects})
		}
		for _, e := range storename.WithoutInner(r.Endpoints, func(e realm.Endpoint) string { return e.Name }) {
			row := []any{cli.Cell(e.Name), cli.Cell(e.Store), cli.Cell(e.DefaultDurable), cli.Cell(strings.Join(e.Templates, ", ")), cli.Cell(strings.Join(e.Subjects, ", "))}
			rows = append(rows, row[:len(heads)])
		}
		return p.Print(*output, map[string]any{"endpoints": list}, func(w io.Writer) {
			cli.PrintTable(w, heads, rows)
		})
	})
}

func endpointCreateCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "create ENDPOINT",
		SuggestFor: []string{"store create", "store add"},
		Short:      "Create an endpoint, and its store if that is missing",
		Long: "Adds an endpoint to the realm definition. Many programs can do that at once. If the endpoint exists already\n" +
			"with the same properties, nothing changes.",
		Example: "  perdure endpoint create orders --cluster main   # creates the store orders, too\n" +
			"  perdure endpoint create audit --store orders --template ftl.standard.template\n" +
			"  perdure endpoint create flights --cluster main --subject 'flights.>'",
		Args: cli.OneArg("ENDPOINT"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.EditFlags(cmd)
	var e client.Endpoint
	cmd.Flags().StringVar(&e.Store, "store", "", "the store that the endpoint leads to; unless given, one with the same name")
	cmd.Flags().StringVar(&e.Cluster, "cluster", "", "create the store in this cluster if it does not exist")
	cmd.Flags().StringSliceVar(&e.Templates, "template", nil, "template for the durables that clients create; may be repeated; unless given, ftl.standard.template and ftl.shared.template")
	cmd.Flags().StringVar(&e.DefaultDurable, "default-durable", "", "static durable for subscribers that name none")
	cmd.Flags().StringArrayVar(&e.Subjects, "subject", nil, "pattern of the subjects that lead to the endpoint, such as 'orders.>'; may be repeated")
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
