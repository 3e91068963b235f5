package clustercmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// ReadOnlyView is the output of `cluster read-only -o json` and `cluster read-write -o json`.
type ReadOnlyView struct {
	Clusters []cli.ReadOnlyResult `json:"clusters"`
}

// clusterReadOnlyCommand returns perdure cluster read-only, or read-write.
func clusterReadOnlyCommand(p *cli.Program, readOnly bool) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "read-only {CLUSTER | --all}",
		Short: "Refuse new messages, durables and definitions for a cluster or a store",
		Long: "Publishers get READ_ONLY. Delivery and acknowledgements continue. If the realm definition has\n" +
			"windows (read_write) for the cluster or store, the next switch of a window ends the state.\n" +
			"The command returns when the cluster has applied it. You can repeat the command.",
		Example: "  perdure cluster read-only main\n" +
			"  perdure cluster read-only main --store orders",
	}
	if !readOnly {
		cmd.Use, cmd.Short = "read-write {CLUSTER | --all}", "Accept new messages, durables and definitions again"
		cmd.Long = "A store accepts messages if it is read-write, and its cluster and the realm are, too. If not,\n" +
			"the command says what is still read-only. You can repeat the command."
		cmd.Example = "  perdure cluster read-write main --store orders\n" +
			"  perdure cluster read-write --all -o json"
	}
	store := cmd.Flags().String("store", "", "only this store")
	do := func(ctx context.Context, c *client.Client, name string) (cli.ReadOnlyResult, error) {
		s, err := admin.New(c).SetReadOnly(ctx, name, *store, readOnly)
		if err != nil {
			return cli.ReadOnlyResult{}, err
		}
		return cli.NewReadOnlyResult(name, *store, readOnly, s), nil
	}
	return oneOrAll(p, cmd, do, func(done []cli.ReadOnlyResult, output cli.Format) error {
		if output == cli.FormatJSON {
			return p.WriteJSON(p.Stdout, ReadOnlyView{done})
		}
		var errs []error
		for _, r := range done {
			errs = append(errs, p.PrintReadOnly(r))
		}
		return errors.Join(errs...)
	})
}
