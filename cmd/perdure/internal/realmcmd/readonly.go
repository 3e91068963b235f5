package realmcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// realmReadOnlyCommand returns perdure realm read-only, or read-write.
func realmReadOnlyCommand(p *cli.Program, readOnly bool) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "read-only",
		Short: "Refuse new messages, durables and definitions in the whole realm",
		Long: "Publishers get READ_ONLY, and realm apply does, too, unless it only moves, adds or removes services.\n" +
			"Delivery and acknowledgements continue. If the realm definition has windows for the realm itself\n" +
			"(read_write), the next switch of a window ends the state. You can repeat the command.",
		Example: "  perdure realm read-only\n" +
			"  perdure realm read-only -o json",
		Args: cobra.NoArgs,
	}
	if !readOnly {
		cmd.Use, cmd.Short = "read-write", "Accept new messages, durables and definitions in the realm again"
		cmd.Long = "Clusters and stores that are read-only by themselves stay so, and the command names them."
		cmd.Example = "  perdure realm read-write\n" +
			"  perdure realm read-write -o json"
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunCall(func(ctx context.Context, c *client.Client, _ []string) error {
		s, err := admin.New(c).SetReadOnly(ctx, "", "", readOnly)
		if err != nil {
			return err
		}
		result := cli.NewReadOnlyResult("", "", readOnly, s)
		if *output == cli.FormatJSON {
			return p.WriteJSON(p.Stdout, result)
		}
		return p.PrintReadOnly(result)
	})
}
