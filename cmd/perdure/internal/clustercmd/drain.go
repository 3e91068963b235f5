package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// DrainCommand returns perdure server drain.
func DrainCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain SERVER",
		Short: "Move all services off a server",
		Long: "Moves each service of the server to a server that has no other service of the same cluster, while\n" +
			"clients work. The command writes a new revision of the realm definition, prints the changed lines,\n" +
			"and waits until the server can be stopped. If no server is free, it changes nothing. If --timeout\n" +
			"ends the wait, the services continue to move, and the exit status is 3.",
		Example: "  perdure server drain s1\n" +
			"  perdure server drain s1 --to s4",
		Args: cli.OneArg("SERVER"),
	}
	to := cmd.Flags().String("to", "", "server that gets all services")
	return moveCommand(p, cmd, func(args []string) (string, string) { return args[0], *to })
}

// ReplaceCommand returns perdure server replace.
func ReplaceCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "replace SERVER NEW",
		Short: "Move all services of a server to another, also if the old server is dead",
		Long: "Does what perdure server drain SERVER --to NEW does. The services on NEW copy their data from the\n" +
			"others, so SERVER need not run. If NEW is in no site, it also takes the place of SERVER in its site.",
		Example: "  perdure server replace s1 s4",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return cli.Usagef(cmd, "give the SERVER, and the NEW one")
			}
			return nil
		},
	}
	return moveCommand(p, cmd, func(args []string) (string, string) { return args[0], args[1] })
}

// moveCommand completes a command that moves services off a server.
func moveCommand(p *cli.Program, cmd *cobra.Command, names func(args []string) (from, to string)) *cobra.Command {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	owner := cli.EditFlags(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		from, to := names(args)
		var view *admin.Drained
		wait := cli.Wait{For: "the services to leave server " + cli.Cell(from), Unfinished: "the services are still moving"}
		wait.Lacks = func(ctx context.Context) []string { return moveLacks(ctx, c, from) }
		if err := conn.Await(ctx, wait, func(ctx context.Context, meter *cli.Meter) (err error) {
			file := "perdure server " + cmd.Name() + " " + strings.Join(args, " ")
			if view, err = admin.New(c).DrainServer(ctx, file, from, to, owner.ApplyOptions(p)...); err != nil { // this waits for the clusters, too
				return err
			}
			if *output == cli.FormatTable {
				fmt.Fprint(p.Stdout, changedLines(view.Before, view.After))
			}
			return awaitMoved(ctx, c, view, meter)
		}); err != nil {
			return err
		}
		return p.Printf(*output, view, "%s\n", drainedText(view))
	})
}

func drainedText(v *admin.Drained) string {
	name := cli.Cell(v.Server)
	moved := fmt.Sprintf("server %s: %s moved", name, cli.CountOf(len(v.Moved), "service"))
	if len(v.Moved) == 0 {
		moved = fmt.Sprintf("server %s has no services", name)
	}
	if v.Core {
		return moved + "; it is a core server, which keeps the realm definition: perdure realm core gives its place to another server"
	}
	return moved + "; it can be stopped for good"
}

// movedPoll is how often the command looks whether the services have moved.
const movedPoll = 200 * time.Millisecond

// copying says how much the first service that gets a new replica still lacks, or is empty.
func copying(s *client.Status) string {
	for _, c := range s.Clusters {
		for _, svc := range c.Services {
			if svc.State == "rejoining" && c.Leader != "" {
				return svc.Name + ": " + health.ToCome(svc.LagEntries, cmp.Or(svc.Returning, &client.Returning{}).ArrivedBytes)
			}
		}
	}
	return ""
}

// moveLacks says what the services that leave a server still need. It returns nothing if none is known to move.
func moveLacks(ctx context.Context, c *client.Client, from string) []string {
	s, err := c.Admin().Status(ctx)
	if err != nil {
		return nil
	}
	i := slices.IndexFunc(s.Clusters, func(c client.ClusterStatus) bool { return c.Resizing })
	if i < 0 {
		return nil
	}
	return []string{
		cmp.Or(copying(s), "cluster "+cli.Cell(s.Clusters[i].Name)+" does not have its new services yet; see perdure status"),
		fmt.Sprintf("keep the data of server %s; perdure server drain %[1]s waits again", cli.Cell(from)),
	}
}

// awaitMoved waits until the clusters have their new services.
func awaitMoved(ctx context.Context, c *client.Client, v *admin.Drained, meter *cli.Meter) error {
	for {
		s, err := c.Admin().Status(ctx)
		if err != nil {
			return err
		}
		if v.Done(s) {
			return nil
		}
		meter.Note(copying(s))
		if !cli.Sleep(ctx, movedPoll) {
			return fmt.Errorf("the services are still moving, and continue to do so: see perdure status: %w", context.Cause(ctx))
		}
	}
}

// changedLines shows the lines that differ. Both documents have the same number of lines.
func changedLines(before, after []byte) string {
	var text strings.Builder
	old, lines := bytes.Split(before, []byte("\n")), bytes.Split(after, []byte("\n"))
	for i := range lines {
		if !bytes.Equal(old[i], lines[i]) {
			fmt.Fprintf(&text, "%d: -%s\n%d: +%s\n", i+1, cli.Cell(string(old[i])), i+1, cli.Cell(string(lines[i])))
		}
	}
	return text.String()
}
