package realmcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

func realmCoreCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "core [NAME,NAME,...]",
		Short: "Show or change the core servers, which keep the realm definition",
		Long: "Without names, the command shows the core servers and their states.\n\n" +
			"With names, it makes exactly these servers the core servers, while clients work. There must be 1, 3,\n" +
			"5 or 7, and all of them must run. A server that is not named any more may be dead. The command returns\n" +
			"when the new core servers have their copies of the realm definition. The others then work as auxiliary\n" +
			"servers. To stop such a server for good, also move its services: see perdure server drain.",
		Example: "  perdure realm core\n" +
			"  perdure realm core s1,s2,s4          # s4 takes the place of s3\n" +
			"  perdure realm core s1,s2,s3,s4,s5",
		Args: cobra.ArbitraryArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.EditFlags(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		var names []string
		for _, arg := range args {
			for name := range strings.SplitSeq(usertext.OneLineList(arg), ",") {
				if name = strings.TrimSpace(name); name != "" {
					names = append(names, name)
				}
			}
		}
		if len(args) > 0 && len(names) == 0 {
			return cli.Usagef(cmd, "give the names of all core servers, with commas between")
		}
		call := conn.Call
		if len(names) > 0 {
			call = conn.Work
		}
		return call(cmd.Context(), "realm core", func(ctx context.Context, c *client.Client) error {
			core, err := admin.New(c).CoreServers(ctx)
			if len(names) > 0 && err == nil {
				wait := cli.Wait{For: "the new core servers to get their copies", Unfinished: "the core servers are still changing"}
				wait.Lacks = func(ctx context.Context) []string { return coreLacks(ctx, c) }
				err = conn.Await(ctx, wait, func(ctx context.Context, _ *cli.Meter) (err error) {
					core, err = admin.New(c).ChangeCoreServers(ctx, names, owner.Options(p)...)
					return err
				})
			}
			if err != nil {
				return err
			}
			return p.Print(*output, core, func(w io.Writer) { printCore(w, core) })
		})
	})
}

// coreLacks describes a change of the core servers. It returns nothing if none is known to be under way.
func coreLacks(ctx context.Context, c *client.Client) []string {
	core, err := admin.New(c).CoreServers(ctx)
	if err != nil || !core.Changing {
		return nil
	}
	var states []string
	for _, s := range core.Servers {
		states = append(states, cli.Cell(s.Name+": "+s.State))
	}
	return []string{strings.Join(states, ", "), "keep these servers running, and repeat the command to wait for them"}
}

// printCore prints the core servers, and the value of --core with which servers find them.
func printCore(w io.Writer, core *admin.CoreServers) {
	var rows [][]any
	var list []string
	for _, s := range core.Servers {
		state := s.State
		if s.Leaving {
			state += ", leaving"
		} else {
			list = append(list, s.Name+"="+s.Address)
		}
		rows = append(rows, []any{s.Name, state, s.Address})
	}
	cli.PrintTable(w, []string{"server", "state", "address"}, rows)
	fmt.Fprintf(w, "\nservers find them with --core %s\n", cli.Cell(strings.Join(list, ",")))
}
