package amqpcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/realm"
)

// DestroyedView is the output of purge and delete.
type DestroyedView struct {
	VHost    string `json:"vhost"`
	Queue    string `json:"queue"`
	Messages uint64 `json:"messages"` // of delete: those that the queue had just before
	DryRun   bool   `json:"dry_run,omitempty"`
	Letters  uint64 `json:"letters_deleted_with_it,omitempty"` // at most
}

// target is the queue of a command.
type target struct {
	amqpview.Queue
	vhost, store string
	unsorted     uint64 // dead letters that may wait for it, in the line of the whole virtual host
}

func (t target) String() string {
	return fmt.Sprintf("queue %s of virtual host %s", cli.Cell(t.Name), cli.Cell(t.vhost))
}

// doomedLetters formats the dead letters that end with the queue. It returns "" if there are none.
func (t target) doomedLetters(format string) string {
	text := cli.CountOf(t.LettersDoomed+t.unsorted, "dead letter") + " waiting for room in it"
	switch {
	case t.unsorted > 0:
		return fmt.Sprintf(format, "up to "+text)
	case t.LettersDoomed > 0:
		return fmt.Sprintf(format, text)
	}
	return ""
}

// aboutLetters formats a number of dead letters. It returns "" for none.
func aboutLetters(format string, letters uint64) string {
	if letters == 0 {
		return ""
	}
	return fmt.Sprintf(format, cli.CountOf(letters, "dead letter"))
}

// destruction is what a command deletes.
type destruction struct {
	tell func(target) (messages uint64, text string)
	do   func(ctx context.Context, c *client.Client, t target, messages uint64) (deleted uint64, err error)
	done string // format of the result, for the queue and the messages

	deletesLetters bool // those that wait for room in the queue
}

func purgeCommand(p *cli.Program) *cobra.Command {
	return destroying(p, &cobra.Command{
		Use:     "purge QUEUE",
		Short:   "Delete the messages that wait in a queue",
		Long:    "Deletes the ready messages of a queue, also those that arrive while the command asks. Unacknowledged ones stay.",
		Example: "  perdure amqp purge orders --dry-run\n  perdure amqp purge orders --vhost shop --yes",
	}, destruction{
		tell: func(t target) (uint64, string) {
			text := fmt.Sprintf("This deletes the ready messages of %v, now %s. It spares the unacknowledged ones, now %s.",
				t, cli.Grouped(*t.Ready), cli.Grouped(*t.Unacked))
			return *t.Ready, text + aboutLetters(" The %s waiting for room will then enter it.", t.LettersIncoming)
		},
		do: func(ctx context.Context, c *client.Client, t target, _ uint64) (uint64, error) {
			return admin.New(c).PurgeDurable(ctx, t.store, t.StoredAs, 0)
		},
		done: "purged %v: %s",
	})
}

func deleteCommand(p *cli.Program) *cobra.Command {
	return destroying(p, &cobra.Command{
		Use:   "delete QUEUE",
		Short: "Delete a queue, with its messages and bindings",
		Long: "Deletes a queue, also an exclusive one, and cancels its consumers. The user needs the permission\n" +
			"administer on the cluster of the virtual host.",
		Example: "  perdure amqp delete orders --dry-run\n  perdure amqp delete orders --vhost shop --yes",
	}, destruction{
		tell: func(t target) (uint64, string) {
			n := *t.Ready + *t.Unacked
			text := fmt.Sprintf("This deletes %v, with its bindings and %s. It has %s.", t, cli.CountOf(n, "message"), cli.CountOf(t.Consumers, "consumer"))
			return n, text + t.doomedLetters(" It also deletes %s.")
		},
		do: func(ctx context.Context, c *client.Client, t target, messages uint64) (uint64, error) {
			return messages, amqp.DeleteQueue(ctx, c, t.vhost, t.StoredAs)
		},
		done: "deleted %v with %s", deletesLetters: true,
	})
}

// destroying completes a command that deletes messages. Unless --yes is given, the user must agree.
// The command works on the durable, so it spares a new queue that has taken the name meanwhile.
func destroying(p *cli.Program, cmd *cobra.Command, d destruction) *cobra.Command {
	var vhost string
	chooseVHost(p, cmd, &vhost, oneVHost)
	cmd.Args, cmd.ValidArgsFunction = cli.OneArg("QUEUE"), queueNames(p, &vhost)
	conn, output, yes := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd), cli.YesFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only say what would be deleted")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		if args[0] == "" {
			return cli.Usagef(cmd, "the name of the queue is empty")
		}
		t, err := findQueue(ctx, c, vhost, args[0])
		if err != nil {
			return err
		}
		messages, text := d.tell(t)
		text += aboutLetters(" It spares %s on the way from this queue.", t.LettersWaiting)
		view := DestroyedView{VHost: t.vhost, Queue: t.Name, Messages: messages, DryRun: *dryRun}
		letters := ""
		if d.deletesLetters {
			view.Letters, letters = t.LettersDoomed+t.unsorted, t.doomedLetters(", and %s")
		}
		if *dryRun {
			return p.Printf(*output, view, "%s\n", text)
		}
		if !*yes {
			fmt.Fprintln(p.Stderr, text)
			if err := p.CheckYes(cmd, false); err != nil {
				return err
			}
			if p.Ask("Continue? [y/N]") != "y" {
				return cli.Failuref(cli.ReasonInterrupted, "nothing was changed")
			}
		}
		if view.Messages, err = d.do(ctx, c, t, messages); err != nil {
			return fmt.Errorf("%v: %w", t, err)
		}
		return p.Printf(*output, view, d.done+"%s\n", t, cli.CountOf(view.Messages, "message"), letters)
	})
}

// findQueue returns a queue that exists now, with its counts.
func findQueue(ctx context.Context, c *client.Client, vhost, name string) (target, error) {
	list, err := amqpview.Ask(ctx, admin.New(c), amqpview.Query{Kind: amqpview.Queues, VHost: vhost, Queue: name, Limit: 1})
	switch {
	case err != nil:
		return target{}, needsAdminister(err)
	case len(list.Warnings) > 0:
		return target{}, cli.Failuref("UNAVAILABLE", "nothing was changed, because the state of the queue is not known: %s", strings.Join(list.Warnings, "; "))
	case len(list.Queues) == 0 || list.Queues[0].Ready == nil:
		return target{}, cli.Failuref("NOT_FOUND", "virtual host %s has no queue %q; perdure amqp queues lists them", cli.Cell(list.VHost), name)
	}
	t := target{Queue: list.Queues[0], vhost: list.VHost, store: list.Store}
	if cmp.Or(t.Policy["x-overflow"], t.Arguments["x-overflow"]) == "reject-publish" {
		_, _, letters := realm.VirtualHost{Name: t.vhost}.Stores()
		line, err := c.Admin().Durable(ctx, letters, realm.LettersDurable)
		if err != nil {
			return t, err
		}
		t.unsorted = line.Pending
	}
	return t, nil
}
