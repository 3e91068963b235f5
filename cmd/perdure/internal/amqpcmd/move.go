package amqpcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/realm"
)

func moveCommand(p *cli.Program) *cobra.Command {
	var vhost string
	cmd := &cobra.Command{
		Use:     "move QUEUE [TARGET]",
		Aliases: []string{"redrive"},
		Short:   "Retry dead letters, or move messages to another queue",
		Long: "Moves the messages of QUEUE to the end of the queue TARGET. Without TARGET, each dead letter returns to the\n" +
			"queue in which it died last. The command counts the messages, asks, and spares those that arrive later.\n\n" +
			"Each message is in exactly one queue at all times, also if the command or a server dies. A message stays\n" +
			"if a consumer holds it, or if its target is full or missing. The command then says why, and ends with 3.\n\n" +
			"It needs administer on the cluster of the virtual host, and browse on its endpoint.",
		Example: "  perdure amqp move parked --dry-run\n  perdure amqp move parked --search 4f6c1e0a --yes\n  perdure amqp move orders parked --ids 12,17",
		Args:    cli.ArgsBetween(1, 2, "QUEUE and TARGET"), ValidArgsFunction: queueNames(p, &vhost),
	}
	chooseVHost(p, cmd, &vhost, oneVHost)
	conn, output, yes, f := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd), cli.YesFlag(cmd), cmd.Flags()
	var what amqptool.Moving
	f.StringVar(&what.Search, "search", "", searchUsage)
	f.StringVar(&what.DiedIn, "died-in", "", "only dead letters that died last in this queue")
	_ = cmd.RegisterFlagCompletionFunc("died-in", queueNames(p, &vhost)) // it exists
	f.Uint64Var(&what.Count, "count", 0, "only this many ready messages, the oldest first")
	ids := f.StringArray("ids", nil, "only these messages: ids with commas between")
	dryRun := f.Bool("dry-run", false, "only say what would move")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		if err := completeMoving(cmd, &what, args, *ids); err != nil {
			return err
		}
		v, err := findHost(ctx, c, vhost)
		if err != nil {
			return needsAdminister(err)
		}
		what.DryRun = true
		result, err := moveWithProgress(ctx, p, c, v, what, cli.Step{What: "counting", Noun: "message"})
		if err != nil {
			return err
		}
		if !*dryRun && result.Messages > 0 {
			if !*yes {
				printMoved(p.Stderr, result)
				for _, text := range leftTexts(result) {
					fmt.Fprintln(p.Stderr, "It leaves "+text)
				}
				if err := p.CheckYes(cmd, false); err != nil {
					return err
				}
				if p.Ask("Continue? [y/N]") != "y" {
					return cli.Failuref(cli.ReasonInterrupted, "nothing was changed")
				}
			}
			what.DryRun, what.Until, what.Lineage = false, result.Until, result.Lineage
			result, err = moveWithProgress(ctx, p, c, v, what, cli.Step{What: "moving", Noun: "message", Total: result.Messages})
			if err != nil {
				return fmt.Errorf("the move has stopped after %s or more messages. Each message is in one queue, and a new move takes the rest: %w",
					cli.Grouped(result.Messages), err)
			}
		}
		result.DryRun = *dryRun
		if err := p.Print(*output, result, func(w io.Writer) { printMoved(w, result) }); err != nil {
			return err
		}
		return cli.Incomplete("the move leaves out", leftTexts(result))
	})
}

// completeMoving adds the arguments and the ids. It refuses empty values: a script with an unset variable would move all messages.
func completeMoving(cmd *cobra.Command, what *amqptool.Moving, args, ids []string) error {
	given := cmd.Flags().Changed
	switch {
	case slices.Contains(args, ""):
		return cli.Usagef(cmd, "the name of a queue is empty")
	case given("search") && what.Search == "", given("died-in") && what.DiedIn == "":
		return cli.Usagef(cmd, "--search and --died-in cannot be empty; leave them out to move all messages")
	case given("count") && what.Count == 0:
		return cli.Usagef(cmd, "--count must be above 0; leave it out to move all messages")
	}
	what.From = args[0]
	if len(args) > 1 {
		what.To = args[1]
	}
	for _, list := range ids {
		for text := range strings.SplitSeq(list, ",") {
			id, err := parseID(cmd, "ids", text)
			if err != nil {
				return err
			}
			what.IDs = append(what.IDs, id)
		}
	}
	return nil
}

// moveWithProgress shows a meter on a terminal, and elsewhere a line each second.
func moveWithProgress(
	ctx context.Context, p *cli.Program, c *client.Client, v realm.VirtualHost, what amqptool.Moving, step cli.Step,
) (*amqptool.Moved, error) {
	meter, last := p.Meter(step), time.Now()
	defer meter.End()
	what.Progress = func(moved uint64) {
		meter.Update(func(s *cli.Step) { s.Done = moved })
		if meter == nil && !what.DryRun && time.Since(last) >= time.Second {
			last = time.Now()
			fmt.Fprintf(p.Stderr, "perdure: %s of %s moved so far\n", cli.Grouped(moved), cli.CountOf(step.Total, "message"))
		}
	}
	return amqptool.Move(ctx, c, v, what)
}

func printMoved(w io.Writer, m *amqptool.Moved) {
	verb := "moved"
	if m.DryRun {
		verb = "This moves"
	}
	fmt.Fprintf(w, "%s %s from queue %s of virtual host %s\n", verb, cli.CountOf(m.Messages, "message"), cli.Cell(m.Queue), cli.Cell(m.VHost))
	for _, t := range m.Targets {
		fmt.Fprintf(w, "  %s to %s\n", cli.Grouped(t.Messages), cli.Cell(t.Queue))
	}
	for _, text := range m.Warnings {
		fmt.Fprintln(w, "warning: "+text)
	}
}

func leftTexts(m *amqptool.Moved) []string {
	return rowsOf(m.Left, func(l amqptool.Leftover) string {
		return fmt.Sprintf("%s (%s)", cli.CountOf(l.Messages, "message"), l.Why)
	})
}
