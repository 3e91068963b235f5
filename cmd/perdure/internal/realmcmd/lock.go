package realmcmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func lockCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lock",
		Short: "Keep others from changing the realm for a while",
		Long: "Takes the edit lock of the realm, or extends it. Until it expires, only its owner can change the definition\n" +
			"and the core servers; others get REALM_LOCKED. The lock protects against mistakes, not against attacks:\n" +
			"the name of an owner is not a secret, and --steal and --ignore-lock override the lock.",
		Example: "  perdure realm lock\n" +
			"  perdure realm lock --lease 30m\n" +
			"  perdure realm lock --steal",
		Args: cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.OwnerFlag(cmd)
	lease := cmd.Flags().Duration("lease", time.Hour, "how long the lock is held")
	steal := cmd.Flags().Bool("steal", false, "take the lock from another owner")
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		if *lease < time.Second {
			return cli.Usagef(cmd, "--lease %v: it must be at least 1s", *lease)
		}
		return conn.Call(cmd.Context(), "realm lock", func(ctx context.Context, c *client.Client) error {
			lock, err := admin.New(c).LockRealm(ctx, owner.Name(p), *lease, *steal)
			if err != nil {
				return err
			}
			return p.Printf(*output, lock, "%s has locked the realm until %s\n", cli.Cell(lock.Owner), lock.Expires.Local().Format(time.DateTime))
		})
	})
}

func unlockCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unlock",
		Short: "End the edit lock of the realm",
		Example: "  perdure realm unlock\n" +
			"  perdure realm unlock --steal",
		Args: cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.OwnerFlag(cmd)
	steal := cmd.Flags().Bool("steal", false, "end the lock of another owner, too")
	return conn.RunCall(func(ctx context.Context, c *client.Client, _ []string) error {
		if err := admin.New(c).UnlockRealm(ctx, owner.Name(p), *steal); err != nil {
			return err
		}
		return p.Printf(*output, map[string]bool{"locked": false}, "the realm is unlocked\n")
	})
}
