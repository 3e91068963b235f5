package amqpcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/realm"
)

// usualRows is the default of --count.
const usualRows = 1000

// listing is a command that lists one kind of rows.
type listing struct {
	kind        amqpview.Kind
	short, long string
	example     string // flags
	searches    string // what --search looks at
	titles      string
	rows        func(*amqpview.List) [][]any
}

var listings = []listing{
	{
		amqpview.Queues, "List queues, with their messages and consumers",
		"READY messages wait for a consumer, and channels hold the UNACKED ones. A count that the cluster cannot\n" +
			"give shows as ?. The messages of a queue are in the durable NAME#ID, which -o json gives as stored_as.\n" +
			"--search also finds a queue by that whole name.\n\n" +
			"Under FEATURES, letters-waiting counts its dead letters that wait for room or a route, and letters-incoming\n" +
			"those of other queues that wait for room in it. letters-dropped counts those that were deleted without a route.",
		"--sort ready --count 10", "name", "queue,ready,unacked,consumers,features,arguments",
		func(l *amqpview.List) [][]any {
			return rowsOf(l.Queues, func(q amqpview.Queue) []any {
				features := words(map[string]bool{
					"durable": q.Durable, "exclusive": q.Exclusive, "auto-delete": q.AutoDelete, "paused": q.Paused, "policy-waits": q.PolicyWaits != "",
				})
				features = withLetters(features, q)
				return []any{cli.Cell(q.Name), countText(q.Ready), countText(q.Unacked), cli.Grouped(q.Consumers), features, settings(q.Arguments, q.Policy)}
			})
		},
	},
	{
		amqpview.Exchanges, "List exchanges", `The default exchange has the name "".`, "--vhost shop", "name", "exchange,type,features,arguments",
		func(l *amqpview.List) [][]any {
			return rowsOf(l.Exchanges, func(x amqpview.Exchange) []any {
				features := words(map[string]bool{"durable": x.Durable, "auto-delete": x.AutoDelete, "internal": x.Internal})
				return []any{nameText(x.Name), x.Type, features, settings(x.Arguments, x.Policy)}
			})
		},
	},
	{
		amqpview.Bindings, "List bindings", "The default exchange also reaches each queue by its name. The list leaves those bindings out.",
		"--queue orders", "source, destination or routing key", "source,to,destination,routing key,arguments",
		func(l *amqpview.List) [][]any {
			return rowsOf(l.Bindings, func(b amqpview.Binding) []any {
				return []any{nameText(b.Source), b.DestinationType, nameText(b.Destination), nameText(b.RoutingKey), settings(b.Arguments, nil)}
			})
		},
	},
	{
		amqpview.Consumers, "List consumers", "A consumer is waiting while another one is the single active consumer of its queue.",
		"--queue orders", "queue, tag, client, user, address or server", "queue,tag,vhost,client,channel,prefetch,unacked,features",
		func(l *amqpview.List) [][]any {
			return rowsOf(l.Consumers, func(k amqpview.Consumer) []any {
				return []any{
					cli.Cell(k.Queue), cli.Cell(k.Tag), cli.Cell(k.VHost), cli.Cell(k.Client), channelText(k.Origin, k.Channel), limitText(k.Prefetch),
					cli.Grouped(k.Unacked), words(map[string]bool{"waiting": !k.Active, "exclusive": k.Exclusive, "no-ack": k.NoAck}),
				}
			})
		},
	},
	{
		amqpview.Connections, "List connections", "A connection has its server and a number there. CLIENT is its connection_name, or else its product.",
		"--search billing", "client, user, address or server", "connection,client,user,from,vhost,age,state,channels,consumers,unacked",
		func(l *amqpview.List) [][]any {
			return rowsOf(l.Connections, func(c amqpview.Connection) []any {
				state := "running"
				if c.Blocked {
					state = "blocked"
				}
				return []any{
					connectionText(c.Origin), cli.Cell(c.Client), cli.Cell(c.User), cli.Cell(c.Address), cli.Cell(c.VHost),
					cli.BriefTime(max(time.Since(c.Since), 0)), state, cli.Grouped(c.Channels), cli.Grouped(c.Consumers), cli.Grouped(c.Unacked),
				}
			})
		},
	},
	{
		amqpview.Channels, "List channels", "PREFETCH limits each new consumer of a channel, and GLOBAL all its consumers together.",
		"--search billing", "client, user, address or server", "channel,client,vhost,mode,prefetch,global,consumers,unacked",
		func(l *amqpview.List) [][]any {
			return rowsOf(l.Channels, func(c amqpview.Channel) []any {
				return []any{
					channelText(c.Origin, c.Channel), cli.Cell(c.Client), cli.Cell(c.VHost), cli.Cell(c.Mode), limitText(c.Prefetch),
					limitText(c.GlobalPrefetch), cli.Grouped(c.Consumers), cli.Grouped(c.Unacked),
				}
			})
		},
	},
}

// withLetters adds the waiting and the dropped dead letters of a queue to its features. Few queues have any, so they get no column.
func withLetters(features string, q amqpview.Queue) string {
	if q.LettersWaiting > 0 {
		features += fmt.Sprint(",letters-waiting=", q.LettersWaiting)
	}
	if q.LettersIncoming > 0 {
		features += fmt.Sprint(",letters-incoming=", q.LettersIncoming)
	}
	if q.LettersDropped > 0 {
		features += fmt.Sprint(",letters-dropped=", q.LettersDropped)
	}
	return strings.TrimPrefix(features, "-,")
}

func listCommands(p *cli.Program) (commands []*cobra.Command) {
	for _, l := range listings {
		commands = append(commands, l.command(p))
	}
	return commands
}

func (l listing) command(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     string(l.kind),
		Short:   l.short,
		Long:    l.short + ".\n\n" + l.long + "\n\nIf a part is missing or may be outdated, the command says so, and ends with 3.",
		Example: fmt.Sprintf("  perdure amqp %[1]s\n  perdure amqp %[1]s %s", l.kind, l.example),
		Args:    cli.NoArgs,
	}
	q, flags := amqpview.Query{Kind: l.kind}, cmd.Flags()
	if l.kind.Shared() {
		chooseVHost(p, cmd, &q.VHost, oneVHost)
	} else {
		chooseVHost(p, cmd, &q.VHost, "only this virtual host")
	}
	if l.kind == amqpview.Bindings || l.kind == amqpview.Consumers {
		flags.StringVar(&q.Queue, "queue", "", "only those of this queue")
		_ = cmd.RegisterFlagCompletionFunc("queue", queueNames(p, &q.VHost)) // the flag exists
	}
	flags.StringVar(&q.Search, "search", "", "only those with this text in their "+l.searches)
	sort := "name"
	if l.kind == amqpview.Queues {
		flags.StringVar(&sort, "sort", sort, "name, oldest, or the most of ready, unacked or consumers first")
		cli.Choices(cmd, "sort", amqpview.QueueOrders...)
	}
	flags.IntVar(&q.Limit, "count", usualRows, "list at most this many, up to "+cli.Grouped(amqpview.MaxRows))
	flags.IntVar(&q.Offset, "offset", 0, "skip this many")
	conn, output := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		switch {
		case q.Limit < 1 || q.Limit > amqpview.MaxRows:
			return cli.Usagef(cmd, "--count %d: give 1 to %s; --offset reaches later rows", q.Limit, cli.Grouped(amqpview.MaxRows))
		case q.Offset < 0:
			return cli.Usagef(cmd, "--offset %d: it cannot be negative", q.Offset)
		case !slices.Contains(amqpview.QueueOrders, sort):
			return cli.Usagef(cmd, "--sort %q: use one of %s", sort, strings.Join(amqpview.QueueOrders, ", "))
		case sort != "name":
			q.Sort = "-" + sort
		}
		return conn.Work(cmd.Context(), "amqp "+cmd.Name(), func(ctx context.Context, c *client.Client) error {
			list, err := amqpview.Ask(ctx, admin.New(c), q)
			if err != nil {
				return err
			}
			if err := p.Print(*output, list, func(w io.Writer) { l.print(w, p.Stderr, q, list) }); err != nil {
				return err
			}
			return cli.Incomplete("the list is not complete", list.Warnings)
		})
	})
}

func (l listing) print(w, hints io.Writer, q amqpview.Query, list *amqpview.List) {
	switch {
	case list.Len() > 0:
		cli.PrintTable(w, strings.Split(l.titles, ","), l.rows(list))
	case len(list.Warnings) > 0: // some may exist
	case list.Total > 0:
		fmt.Fprintf(w, "no %s behind --offset %d; the list has %s\n", l.kind, q.Offset, cli.Grouped(list.Total))
	case q.Search != "" || q.Queue != "":
		fmt.Fprintf(w, "no %s match\n", l.kind)
	case list.VHost != "":
		fmt.Fprintf(w, "virtual host %s has no %s\n", cli.Cell(list.VHost), l.kind)
	default:
		fmt.Fprintf(w, "no %s\n", l.kind)
	}
	if next := q.Offset + list.Len(); next < list.Total && list.Len() > 0 {
		fmt.Fprintf(hints, "perdure: these are %s of %s %s; narrow the list with --search, or continue with --offset %d\n",
			cli.Grouped(list.Len()), cli.Grouped(list.Total), l.kind, next)
	}
	if q.VHost == "" && list.VHost != "" && len(list.VHosts) > 1 {
		fmt.Fprintf(hints, "perdure: this is virtual host %s, one of %d; --vhost chooses another\n", cli.Cell(list.VHost), len(list.VHosts))
	}
}

const oneVHost = "the virtual host (default: /, or else the first one)"

// chooseVHost declares --vhost.
func chooseVHost(p *cli.Program, cmd *cobra.Command, name *string, usage string) {
	cmd.Flags().StringVar(name, "vhost", "", usage)
	_ = cmd.RegisterFlagCompletionFunc("vhost", func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) { // it exists
		return completing(p, cmd, prefix, func(ctx context.Context, c *client.Client) ([]string, error) {
			return cli.RealmNames(ctx, c, func(r *realm.Realm) []string {
				return rowsOf(r.VirtualHosts, func(v realm.VirtualHost) string { return v.Name })
			})
		})
	})
}

func queueNames(p *cli.Program, vhost *string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return completing(p, cmd, prefix, func(ctx context.Context, c *client.Client) ([]string, error) {
			list, err := amqpview.Ask(ctx, admin.New(c), amqpview.Query{Kind: amqpview.Queues, VHost: *vhost, Search: prefix, Limit: usualRows})
			if err != nil {
				return nil, err
			}
			return rowsOf(list.Queues, func(q amqpview.Queue) string { return q.Name }), nil
		})
	}
}

// completing returns the names that begin with prefix. It leaves out those that would act on a terminal.
func completing(
	p *cli.Program, cmd *cobra.Command, prefix string, find func(context.Context, *client.Client) ([]string, error),
) ([]string, cobra.ShellCompDirective) {
	return slices.DeleteFunc(p.CompleteFrom(cmd, find), func(name string) bool {
		return !strings.HasPrefix(name, prefix) || cli.Cell(name) != name
	}), cobra.ShellCompDirectiveNoFileComp
}

func rowsOf[T, Row any](items []T, row func(T) Row) (rows []Row) {
	for _, item := range items {
		rows = append(rows, row(item))
	}
	return rows
}

// nameText shows a name that may be empty.
func nameText(name string) string {
	if name == "" {
		return `""`
	}
	return cli.Cell(name)
}

func countText(n *uint64) string {
	if n == nil {
		return "?"
	}
	return cli.Grouped(*n)
}

func limitText(n int) string {
	if n == 0 {
		return "-"
	}
	return cli.Grouped(n)
}

func connectionText(o amqpview.Origin) string {
	return cli.Cell(fmt.Sprintf("%s/%d", o.Server, o.Connection))
}

func channelText(o amqpview.Origin, channel int) string {
	return cli.Cell(fmt.Sprintf("%s/%d/%d", o.Server, o.Connection, channel))
}

// words lists the words that apply.
func words(applies map[string]bool) string {
	return cli.Cell(strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(applies)), func(word string) bool { return !applies[word] }), ","))
}

// settings lists arguments, and then what a policy has set.
func settings(arguments, policy amqpview.Arguments) string {
	const widest = 60
	var all []string
	for i, table := range []amqpview.Arguments{arguments, policy} {
		for _, name := range slices.Sorted(maps.Keys(table)) {
			all = append(all, []string{"", "policy:"}[i]+cli.Shorten(nameText(name), widest)+"="+cli.Shorten(nameText(table[name]), widest))
		}
	}
	return cmp.Or(strings.Join(all, " "), "-")
}
