package tablecmd

import (
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func frontCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "front",
		Short: "Distribute queries over table servers",
		Long: "Runs a front end until Ctrl-C. It has no data, and does not connect to the realm. If a table server fails or\n" +
			"is silent, the front end moves its queries to another one. Their clients get a new snapshot.",
		Example: "  perdure table front --back 127.0.0.1:7500,127.0.0.1:7501 --strategy least-loaded",
		Args:    cli.NoArgs,
	}
	back := cmd.Flags().String("back", "", "addresses of table servers, with commas")
	strategy := cmd.Flags().String("strategy", string(client.FirstServer), "which server gets a query: first, round-robin or least-loaded")
	strategies := []string{string(client.FirstServer), string(client.RoundRobin), string(client.LeastLoaded)}
	cli.Choices(cmd, "strategy", strategies...)
	var network listening
	network.flags(cmd, "127.0.0.1:7510")
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *back == "" {
			return cli.Usagef(cmd, "no table servers given; name them with --back")
		}
		logger := newLogger(p, *output)
		config, err := network.secure(cmd, logger)
		if err != nil {
			return err
		}
		remote, err := network.remote(cmd, *back, client.TableStrategy(*strategy), client.TableLogger(logger))
		if err != nil {
			return err
		}
		l, err := network.listen()
		if err != nil {
			return err
		}
		defer l.Close()
		if err := (ReadyView{Address: l.Addr().String()}).print(p, *output); err != nil {
			return err
		}
		return client.ServeTable(cmd.Context(), l, remote, config, client.TableInsecure(network.insecure))
	}
	return cmd
}
