package clustercmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// RemovedView is the output of `server delete -o json`. Its JSON keys are stable.
type RemovedView struct {
	Server  string `json:"server"`
	Removed bool   `json:"removed"` // false if the realm did not know the server
}

// DeleteCommand returns perdure server delete.
func DeleteCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete SERVER",
		Short: "Forget a server that the realm no longer needs",
		Long: "The server must be stopped. It must not be a core server, and must host no service: see perdure\n" +
			"realm core and perdure server drain. The command deletes no files. If the server starts again, it\n" +
			"joins the realm as a new one.\n\n" +
			"You may repeat the command: if the realm has no such server, it changes nothing and ends with 0.\n" +
			"It then suggests a similar name, if the realm has one.",
		Example: "  perdure server delete s1",
		Args:    cli.OneArg("SERVER"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.EditFlags(cmd)
	return conn.RunCall(func(ctx context.Context, c *client.Client, args []string) error {
		removed, err := admin.New(c).RemoveServer(ctx, args[0], owner.Options(p)...)
		switch {
		case err != nil:
			return err
		case *output == cli.FormatJSON:
			return p.WriteJSON(p.Stdout, RemovedView{args[0], removed})
		case removed:
			fmt.Fprintf(p.Stdout, "server %s is removed\n", cli.Cell(args[0]))
		default:
			fmt.Fprintf(p.Stdout, "the realm has no server %s; nothing was changed%s\n", cli.Cell(args[0]), suggestServer(ctx, c, args[0]))
		}
		return nil
	})
}

// suggestServer returns a question that names a server with a similar name, or "". It prefers servers
// that are down, because only those can be removed.
func suggestServer(ctx context.Context, c *client.Client, word string) string {
	status, err := c.Admin().Status(ctx)
	if err != nil {
		return "" // the command has succeeded without it
	}
	var down, all []string
	for _, s := range status.Servers {
		if s.Name == word {
			continue // a server has not heard of the removal yet
		}
		all = append(all, s.Name)
		if !s.Up {
			down = append(down, s.Name)
		}
	}
	if name := cmp.Or(usertext.Nearest(word, down), usertext.Nearest(word, all)); name != "" {
		return "; did you mean " + cli.Cell(name) + "?"
	}
	return ""
}
