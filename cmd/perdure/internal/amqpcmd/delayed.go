package amqpcmd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/message"
)

// DelayedList is the output of delayed ls.
type DelayedList struct {
	VHost     string         `json:"vhost"`
	Exchanges []DelayedCount `json:"exchanges"`
}

// DelayedCount has the waiting messages of one exchange.
type DelayedCount struct {
	Name     string    `json:"name"`
	Messages uint64    `json:"messages"`
	Blocked  uint64    `json:"blocked"` // of these: they are due, and wait for room or for a route
	NextDue  time.Time `json:"next_due_at,omitzero"`
}

// DelayedPurge is the output of delayed purge.
type DelayedPurge struct {
	VHost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Messages uint64 `json:"messages"`
	DryRun   bool   `json:"dry_run,omitempty"`
}

func delayedCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:     "delayed",
		Short:   "Count, search and delete the messages that wait in delayed exchanges",
		Example: "  perdure amqp delayed ls\n  perdure amqp delayed browse reminders --search order-4711",
	})
	cmd.AddCommand(listDelayedCommand(p), browseDelayedCommand(p), purgeDelayedCommand(p))
	return cmd
}

// delayedQuery chooses waiting messages. An empty exchange or search stands for all.
type delayedQuery struct {
	vhost, exchange, search string
	store                   string // each sets it, and completes vhost
}

// each calls visit for the chosen messages, until that returns false.
// It reads the dead-letter buffers first, so it sees no message before and after its move.
func (q *delayedQuery) each(ctx context.Context, c *client.Client, visit func(durable string, s client.Stored, m *message.Message) bool) error {
	v, err := findHost(ctx, c, q.vhost)
	if err != nil {
		return err
	}
	q.vhost = v.Name
	q.store, _, _ = v.Stores()
	durables, err := delayedDurables(ctx, c, q.store)
	if err != nil {
		return err
	}
	var options []client.BrowseOption
	if q.exchange != "" {
		matcher, _ := json.Marshal(map[string]string{deadletter.FieldDelayedBy: q.exchange}) // texts never fail
		options = append(options, client.Matching(string(matcher)))
	}
	text := bytes.ToLower([]byte(q.search))
	for _, durable := range durables {
		for stored, err := range c.Browse(ctx, q.store, append(options, client.OfDurable(durable))...) {
			if errors.Is(err, client.ErrNoSuchDurable) { // a gateway deletes empty dead-letter buffers
				break
			}
			if err != nil {
				return err
			}
			m, err := stored.Message()
			if err != nil {
				return err
			}
			if amqpview.Contains(&m, text) && !visit(durable, stored, &m) {
				return nil
			}
		}
	}
	return nil
}

func delayedDurables(ctx context.Context, c *client.Client, store string) (names []string, _ error) {
	for _, prefix := range []string{deadletter.Prefix + deadletter.DelayedName, deadletter.DelayedName} {
		for d, err := range c.Admin().Durables(ctx, store, prefix) {
			if err != nil {
				return nil, err
			}
			if t, ok := deadletter.Parse(d.Name); ok && t.HasDelayed() {
				names = append(names, d.Name)
			}
		}
	}
	return names, nil
}

// delayOf returns the exchange that has delayed a message, or "". The time is zero if the message has moved into a dead-letter buffer.
func delayOf(s client.Stored, m *message.Message) (exchange string, due time.Time) {
	field, _ := m.Get(deadletter.FieldDelayedBy)
	exchange, _ = field.AsString()
	if exchange != "" && !m.DeliverAt.IsZero() {
		due = m.DeliverAt.Add(s.Postponed()).UTC()
	}
	return exchange, due
}

func listDelayedCommand(p *cli.Program) *cobra.Command {
	var q delayedQuery
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "Count the waiting messages of each exchange",
		Long: "Reads all waiting messages, and counts them by exchange. A blocked message is due, but waits for a route or for\n" +
			"room in a queue, and counts once for each such queue. It needs read-realm, and browse on the endpoint of the virtual host.",
		Example: "  perdure amqp delayed ls --vhost shop",
		Args:    cli.NoArgs,
	}
	chooseVHost(p, cmd, &q.vhost, oneVHost)
	conn, output := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, _ []string) error {
		counts := map[string]DelayedCount{}
		err := q.each(ctx, c, func(durable string, s client.Stored, m *message.Message) bool {
			name, due := delayOf(s, m)
			n := counts[name]
			n.Name, n.Messages = name, n.Messages+1
			if durable != deadletter.DelayedName {
				n.Blocked++
			} else if n.NextDue.IsZero() || due.Before(n.NextDue) {
				n.NextDue = due
			}
			counts[name] = n
			return true
		})
		if err != nil {
			return err
		}
		list := DelayedList{VHost: q.vhost, Exchanges: []DelayedCount{}}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			list.Exchanges = append(list.Exchanges, counts[name])
		}
		return p.Print(*output, list, list.print)
	})
}

func (l DelayedList) print(w io.Writer) {
	if len(l.Exchanges) == 0 {
		fmt.Fprintf(w, "no delayed message waits in virtual host %s\n", cli.Cell(l.VHost))
		return
	}
	var rows [][]any
	for _, x := range l.Exchanges {
		next := "-"
		if !x.NextDue.IsZero() {
			next = x.NextDue.Format(time.RFC3339)
		}
		rows = append(rows, []any{cli.Cell(x.Name), x.Messages, x.Blocked, next})
	}
	cli.PrintTable(w, []string{"EXCHANGE", "MESSAGES", "BLOCKED", "NEXT DUE"}, rows)
}

func browseDelayedCommand(p *cli.Program) *cobra.Command {
	var q delayedQuery
	cmd := &cobra.Command{
		Use:   "browse [EXCHANGE]",
		Short: "Print or search waiting messages, with the times at which they are due",
		Long: "Prints the waiting messages of one delayed exchange, or of all. The blocked ones come first, and then the others\n" +
			"in the order of their publishes. Nothing changes.\n\n" +
			"With -o json it prints JSON Lines. It needs read-realm, and browse on the endpoint of the virtual host.",
		Example: "  perdure amqp delayed browse reminders --count 5\n  perdure amqp delayed browse --search order-4711 -o json",
		Args:    cli.ArgsBetween(0, 1, "EXCHANGE"), ValidArgsFunction: delayedExchangeNames(p, &q.vhost),
	}
	chooseVHost(p, cmd, &q.vhost, oneVHost)
	conn, output := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd)
	cmd.Flags().StringVar(&q.search, "search", "", searchUsage)
	count := cmd.Flags().Uint64("count", 0, "end after this many messages; 0 is never")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		if len(args) > 0 {
			q.exchange = args[0]
		}
		out := bufio.NewWriter(p.Stdout)
		var found uint64
		var failed error
		err := q.each(ctx, c, func(_ string, s client.Stored, m *message.Message) bool {
			found++
			failed = printQueued(out, *output, s, m)
			return failed == nil && found != *count
		})
		if err == nil && found == 0 && *output != cli.FormatJSON {
			fmt.Fprintln(p.Stderr, "perdure: found nothing; perdure amqp delayed ls counts the waiting messages")
		}
		return errors.Join(err, failed, out.Flush())
	})
}

func purgeDelayedCommand(p *cli.Program) *cobra.Command {
	var q delayedQuery
	cmd := &cobra.Command{
		Use:   "purge EXCHANGE",
		Short: "Delete waiting messages of an exchange",
		Long: "Deletes all waiting messages of a delayed exchange, or those that --search and --ids choose. It spares messages\n" +
			"that arrive or become due while it asks. It needs administer, and browse on the endpoint of the virtual host.",
		Example: "  perdure amqp delayed purge reminders --dry-run\n  perdure amqp delayed purge reminders --search order-4711 --yes",
		Args:    cli.OneArg("EXCHANGE"), ValidArgsFunction: delayedExchangeNames(p, &q.vhost),
	}
	chooseVHost(p, cmd, &q.vhost, oneVHost)
	conn, output, yes, f := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd), cli.YesFlag(cmd), cmd.Flags()
	f.StringVar(&q.search, "search", "", searchUsage)
	ids := f.StringSlice("ids", nil, "only the messages with these ids, as perdure amqp delayed browse prints them")
	dryRun := f.Bool("dry-run", false, "only say what would be deleted")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		q.exchange = args[0]
		if q.exchange == "" || f.Changed("search") && q.search == "" || f.Changed("ids") && len(*ids) == 0 {
			return cli.Usagef(cmd, "EXCHANGE, --search and --ids must not be empty")
		}
		only := map[message.ID]bool{}
		for _, text := range *ids {
			id, err := parseID(cmd, "ids", text)
			if err != nil {
				return err
			}
			only[id] = true
		}
		chosen, view := map[string]admin.Selection{}, DelayedPurge{Exchange: q.exchange, DryRun: *dryRun}
		err := q.each(ctx, c, func(durable string, s client.Stored, _ *message.Message) bool {
			if len(only) == 0 || only[s.ID()] {
				chosen[durable] = admin.Selection{IDs: append(chosen[durable].IDs, s.ID()), Lineage: s.Version().Lineage}
				view.Messages++
			}
			return true
		})
		if err == nil && view.Messages == 0 {
			err = q.checkExchange(ctx, c)
		}
		view.VHost = q.vhost
		switch {
		case err != nil:
			return err
		case *dryRun:
			return p.Printf(*output, view, "This deletes %s.\n", view.inWords())
		case !*yes && view.Messages > 0:
			fmt.Fprintf(p.Stderr, "This deletes %s.\n", view.inWords())
			if err := p.CheckYes(cmd, false); err != nil {
				return err
			}
			if p.Ask("Continue? [y/N]") != "y" {
				return cli.Failuref(cli.ReasonInterrupted, "nothing was changed")
			}
		}
		if view.Messages, err = purgeChosen(ctx, c, q.store, chosen); err != nil {
			return fmt.Errorf("the command has deleted %s, and can be repeated: %w", view.inWords(), err)
		}
		return p.Printf(*output, view, "deleted %s\n", view.inWords())
	})
}

// checkExchange explains an empty result if the name is certainly that of no delayed exchange. A deleted exchange may still have messages.
func (q *delayedQuery) checkExchange(ctx context.Context, c *client.Client) error {
	list, err := amqpview.Ask(ctx, admin.New(c), amqpview.Query{Kind: amqpview.Exchanges, VHost: q.vhost, Exchange: q.exchange, Limit: 1})
	if err == nil && len(list.Warnings) == 0 && (len(list.Exchanges) == 0 || list.Exchanges[0].Type != "x-delayed-message") {
		return &client.Error{Reason: "NOT_FOUND", Message: fmt.Sprintf(
			"virtual host %q has no delayed exchange %.255q; perdure amqp delayed ls names those with waiting messages", q.vhost, q.exchange)}
	}
	return nil
}

func (v DelayedPurge) inWords() string {
	return fmt.Sprintf("%s of exchange %s in virtual host %s", cli.CountOf(v.Messages, "waiting message"), cli.Cell(v.Exchange), cli.Cell(v.VHost))
}

// purgeChosen deletes messages by their durables.
func purgeChosen(ctx context.Context, c *client.Client, store string, chosen map[string]admin.Selection) (deleted uint64, _ error) {
	for durable, all := range chosen {
		for ids := range slices.Chunk(all.IDs, admin.MaxPurged) {
			purged, err := admin.New(c).PurgeMessages(ctx, store, durable, admin.Selection{IDs: ids, Lineage: all.Lineage})
			if err != nil && !errors.Is(err, client.ErrNoSuchDurable) {
				return deleted, err
			}
			deleted += purged.Messages
		}
	}
	return deleted, nil
}

func delayedExchangeNames(p *cli.Program, vhost *string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return completing(p, cmd, prefix, func(ctx context.Context, c *client.Client) ([]string, error) {
			list, err := amqpview.Ask(ctx, admin.New(c), amqpview.Query{Kind: amqpview.Exchanges, VHost: *vhost, Search: prefix, Limit: usualRows})
			if err != nil {
				return nil, err
			}
			delayed := slices.DeleteFunc(list.Exchanges, func(x amqpview.Exchange) bool { return x.Type != "x-delayed-message" })
			return rowsOf(delayed, func(x amqpview.Exchange) string { return x.Name }), nil
		})
	}
}
