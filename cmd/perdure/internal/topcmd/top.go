package topcmd

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

const (
	// shortestInterval keeps the command from loading the leaders.
	shortestInterval = 100 * time.Millisecond
	// mostDurables is the number of durables that a leader lists for a store at most.
	mostDurables = 1000
)

// options are the flags of perdure top.
type options struct {
	sort     string
	reverse  bool
	interval time.Duration
	count    int
	durables int
}

// Command returns perdure top.
func Command(p *cli.Program) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "top [STORE]",
		Short: "Show live rates and backlogs of stores and durables",
		Long: "Shows for each store and durable the messages per second, the backlog (PENDING), the messages that\n" +
			"wait for their time (DELAYED), those that are delivered and not acknowledged, and for how long the\n" +
			"oldest one has been due. For each cluster it shows the leader, and how far the other services are\n" +
			"behind. ? means that no leader has reported the number. - means that there is no rate yet, as after\n" +
			"a change of the leader. Tables leave out the inner stores of virtual hosts, unless STORE names one.\n\n" +
			"On a terminal, the keys left and right choose the column to sort by, r reverses the order, d hides\n" +
			"the durables, up and down scroll, and q ends the command. With --count, or if the output is not a\n" +
			"terminal, the command prints one table after each interval. With -o json it prints JSON Lines.",
		Example: "  perdure top\n" +
			"  perdure top default --sort oldest --durables 100\n" +
			"  perdure top --count 1 -o json",
		Args: cli.OptionalArg("STORE"),
	}
	f := cmd.Flags()
	f.StringVar(&o.sort, "sort", "delivered", "the column to sort by: "+strings.Join(columnNames(), ", "))
	f.BoolVar(&o.reverse, "reverse", false, "the smallest number first")
	f.DurationVar(&o.interval, "interval", time.Second, "time between two tables")
	f.IntVar(&o.count, "count", 0, "end after this many tables; 0 is never")
	f.IntVar(&o.durables, "durables", 20, "list at most this many durables of a store, the busiest ones")
	cli.Choices(cmd, "sort", columnNames()...)
	conn, output := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		b, err := o.board(cmd)
		if err != nil {
			return err
		}
		request := client.StatsRequest{Durables: o.durables}
		if len(args) > 0 {
			request.Store = args[0]
		}
		return conn.CallLong(cmd.Context(), "top", func(ctx context.Context, c *client.Client) error {
			ask := func(ctx context.Context) (*client.Stats, error) {
				ctx, cancel := context.WithTimeout(ctx, conn.Timeout)
				defer cancel()
				stats, err := c.Admin().Stats(ctx, request)
				if err != nil {
					request.Earlier = nil // a rate over the gap would not be a present one
					return nil, err
				}
				request.Earlier = stats
				return stats, nil
			}
			if o.count == 0 && *output == cli.FormatTable && p.CanShowLive() {
				return cli.ShowLive(ctx, p, o.interval, ask, b)
			}
			return repeat(ctx, p, &o, ask, b, *output)
		})
	})
}

// board checks the flags, and returns the board that they describe.
func (o *options) board(cmd *cobra.Command) (*board, error) {
	name := strings.ToLower(o.sort)
	by := slices.IndexFunc(columns, func(c column) bool {
		return name == c.name || name == c.Title || name == "backlog" && c.name == "pending"
	})
	switch {
	case by < 0:
		return nil, cli.Usagef(cmd, "--sort %q: it must be one of %s", o.sort, strings.Join(columnNames(), ", "))
	case o.interval < shortestInterval:
		return nil, cli.Usagef(cmd, "--interval %v: it must be %v or more", o.interval, shortestInterval)
	case o.count < 0:
		return nil, cli.Usagef(cmd, "--count %d: it cannot be negative", o.count)
	case o.durables < 0 || o.durables > mostDurables:
		return nil, cli.Usagef(cmd, "--durables %d: it must be 0 to %d", o.durables, mostDurables)
	}
	return &board{by: by, reverse: o.reverse, fresh: cli.Freshness{Every: o.interval}}, nil
}

// Sample is a line of `top -o json`. It has either clusters or an error.
type Sample struct {
	Time     time.Time             `json:"time"`
	Clusters []client.ClusterStats `json:"clusters,omitzero"`
	Error    *cli.ErrorView        `json:"error,omitempty"`
}

// repeat prints one table or line of JSON after the other. It does not print the first answer,
// which has no rates. If the last question of --count gets no answer, the command fails.
func repeat(ctx context.Context, p *cli.Program, o *options, ask func(context.Context) (*client.Stats, error), b *board, output cli.Format) error {
	answers, stop := cli.Poll(ctx, o.interval, ask)
	defer stop()
	printed := -1
	for a := range answers {
		now := time.Now()
		if err := b.Take(a.Value, a.Err, now); err != nil {
			return err
		}
		if printed++; printed == 0 {
			continue
		}
		var err error
		if output == cli.FormatJSON {
			err = writeSample(p.Stdout, b, a.Err, now)
		} else {
			_, err = io.WriteString(p.Stdout, b.text(p.Width(), now, printed > 1))
		}
		if err != nil {
			return err
		}
		if printed == o.count {
			return a.Err
		}
	}
	return nil
}

func writeSample(w io.Writer, b *board, failed error, now time.Time) error {
	sample := Sample{Time: now.UTC()}
	if failed != nil {
		why := cli.Describe(failed)
		sample.Error = &why
	} else {
		sample.Clusters = b.sorted()
	}
	return cli.WriteJSONLine(w, sample)
}

// lasting returns the error that ends the command, or nil if a later question may get an answer.
func lasting(err error) error {
	switch {
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, context.DeadlineExceeded), cli.Describe(err).Retryable:
		return nil
	}
	return err
}
