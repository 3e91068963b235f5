package usercmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Command returns perdure user.
func Command(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "user",
		Short: "Manage the users that log in with a password",
		Long: "The users and their passwords are kept by the servers of the realm. The section security of the realm\n" +
			"definition says what each user may do. You can set the password before or after you list the user there.\n\n" +
			"Users with a certificate or a token need no password.",
		Example: "  perdure user create alice\n" +
			"  perdure user passwd alice --new-password-file alice.txt\n" +
			"  perdure user ls",
	})
	cmd.AddCommand(createCommand(p), passwdCommand(p), deleteCommand(p), listCommand(p))
	return cmd
}

func createCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create USER",
		Short: "Give a new user a password",
		Long: "Asks for the password. If the input is not a terminal, its only line is the password.\n" +
			"The servers get only a hash of it.",
		Example: "  perdure user create alice\n" +
			"  perdure user create alice --new-password-file alice.txt",
		Args: onlyName,
	}
	return changing(p, cmd, "has a password", func(ctx context.Context, c *client.Client, name, password string) error {
		defined, err := admin.New(c).AddUser(ctx, name, password)
		if err == nil && !defined {
			fmt.Fprintf(p.Stderr, "perdure: the realm definition does not list user %s yet; next, add the user to its section security, and apply it\n", cli.Cell(name))
		}
		return err
	})
}

func passwdCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "passwd USER",
		Short: "Give a user another password",
		Long: "Asks for the password, as perdure user create does. The servers refuse the old password at once.\n" +
			"With --keep-old they accept both for that time, so that you can update your programs without an outage.",
		Example: "  perdure user passwd alice\n" +
			"  perdure user passwd shop --new-password-file shop.txt --keep-old 1h",
		Args: onlyName,
	}
	keepOld := cmd.Flags().Duration("keep-old", 0, "accept the old password for this long, at most 30 days")
	return changing(p, cmd, "has another password", func(ctx context.Context, c *client.Client, name, password string) error {
		if *keepOld != 0 {
			return admin.New(c).RotatePassword(ctx, name, password, *keepOld)
		}
		return admin.New(c).ChangePassword(ctx, name, password)
	})
}

// onlyName accepts the name of a user. A second argument is probably a password, so it is not printed.
func onlyName(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return cli.Usagef(cmd, "one USER is enough; a password cannot be an argument, because other users of this machine can see it: choose another one")
	}
	return cli.OneArg("USER")(cmd, args)
}

// changed is the output of a command with -o json.
type changed struct {
	Name     string `json:"name"`
	Password bool   `json:"password"` // the user has one
}

// changing completes a command that sets a password.
func changing(p *cli.Program, cmd *cobra.Command, done string, do func(ctx context.Context, c *client.Client, name, password string) error) *cobra.Command {
	file := cmd.Flags().String("new-password-file", "", "file with the password of USER")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		password, err := newPassword(cmd, *file, args[0])
		if err != nil {
			return err
		}
		return conn.Call(cmd.Context(), "user", func(ctx context.Context, c *client.Client) error {
			if err := do(ctx, c, args[0], password); err != nil {
				return err
			}
			return p.Printf(*output, changed{args[0], true}, "user %s %s\n", cli.Cell(args[0]), done)
		})
	})
}

// newPassword returns the password for a user: from a file, from the terminal, or from other input.
func newPassword(cmd *cobra.Command, file, name string) (string, error) {
	if file != "" {
		password, err := cli.ReadSecret(file)
		if err != nil {
			return "", fmt.Errorf("--new-password-file: %w", err)
		}
		cli.WarnOfPassword(cmd, file, password)
		return password, nil
	}
	password, err := cli.AskPassword(cmd.Context(), cmd, "New password of "+cli.Cell(name)+": ")
	if errors.Is(err, cli.ErrNoTerminal) {
		if password, err = cli.SecretLine(cmd.InOrStdin()); err != nil {
			return "", cli.Usagef(cmd, "the password from standard input: %w; or give --new-password-file", err)
		}
		cli.WarnOfPassword(cmd, "standard input", password)
		return password, nil
	} else if err != nil {
		return "", err
	}
	again, err := cli.AskPassword(cmd.Context(), cmd, "The same again: ")
	if err == nil && again != password {
		err = errors.New("the two passwords differ; nothing was changed")
	}
	return password, err
}

func deleteCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete USER",
		Short:   "Delete the password of a user",
		Long:    "The user cannot log in with a password any more. The realm definition stays as it is.",
		Example: "  perdure user delete alice",
		Args:    cli.OneArg("USER"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		return conn.Call(cmd.Context(), "user", func(ctx context.Context, c *client.Client) error {
			if err := admin.New(c).RemoveUser(ctx, args[0]); err != nil {
				return err
			}
			return p.Printf(*output, changed{args[0], false}, "user %s has no password any more\n", cli.Cell(args[0]))
		})
	})
}

func listCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the users with passwords, and those of the realm definition",
		Long: "A user without a password needs a certificate or a token. A user that the definition does not list\n" +
			"can log in, and may do nothing.",
		Example: "  perdure user ls\n  perdure user ls -o json",
		Args:    cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		return conn.Call(cmd.Context(), "user", func(ctx context.Context, c *client.Client) error {
			users, err := admin.New(c).Users(ctx)
			if err != nil {
				return err
			}
			if *output == cli.FormatJSON {
				return p.WriteJSON(p.Stdout, users)
			}
			var rows [][]any
			for _, u := range users.Users {
				password := yes(u.Password)
				if !u.OldUntil.IsZero() {
					password += ", and the old one until " + u.OldUntil.Format(time.RFC3339)
				}
				rows = append(rows, []any{u.Name, password, yes(u.Defined)})
			}
			cli.PrintTable(p.Stdout, []string{"user", "password", "in the definition"}, rows)
			if !users.Secured {
				fmt.Fprintln(p.Stderr, "perdure: the realm definition has no section security, so everyone who can connect may do everything")
			}
			return nil
		})
	})
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
