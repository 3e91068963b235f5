package realmcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// UpgradeView is the output of `realm upgrade -o json`.
type UpgradeView struct {
	Raised []client.Raised `json:"raised"`
}

// upgradeCommand returns perdure realm upgrade.
func upgradeCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Raise the realm and all clusters to the newest level",
		Long: "This closes the way back: releases that lack the level then refuse the data directories and saved states.\n\n" +
			"A level says which corrections of replicated behaviour are in force. A new realm begins at the newest one.\n" +
			"After an upgrade, this command raises it everywhere, and ends a hold by perdure server --hold-level. Only\n" +
			"level 1 also rises by itself. All servers must run this release. You can repeat the command.",
		Example: "  perdure realm upgrade\n" +
			"  perdure realm upgrade --yes -o json",
		Args: cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	yes := cli.YesFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		if *output == cli.FormatTable || !*yes && p.Interactive() {
			fmt.Fprintln(p.Stderr, "This closes the way back: releases that lack the level then refuse the data directories and saved states.")
		}
		if err := p.CheckYes(cmd, *yes); err != nil {
			return err
		}
		if !*yes && p.Ask("Continue? [y/N]") != "y" {
			return errDeclined
		}
		return conn.Call(cmd.Context(), "realm upgrade", func(ctx context.Context, c *client.Client) error {
			done, err := c.Admin().RaiseLevels(ctx)
			if *output == cli.FormatJSON && err == nil {
				return p.WriteJSON(p.Stdout, UpgradeView{done})
			}
			if *output == cli.FormatTable {
				printRaised(p, done)
			}
			if err != nil && len(done) > 0 {
				return fmt.Errorf("the realm has level %d, but not all clusters have; repeat the command: %w", done[0].Level, err)
			}
			return err
		})
	})
}

func printRaised(p *cli.Program, list []client.Raised) {
	for _, r := range list {
		group := "the realm"
		if r.Cluster != "" {
			group = "cluster " + usertext.Shown(r.Cluster)
		}
		if r.Before < r.Level {
			fmt.Fprintf(p.Stdout, "%s rose from level %d to %d\n", group, r.Before, r.Level)
		} else {
			fmt.Fprintf(p.Stdout, "%s has level %d already\n", group, r.Level)
		}
	}
}
