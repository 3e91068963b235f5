package messagecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// browseOptions are the flags of perdure browse.
type browseOptions struct {
	durable  string
	match    string
	subjects []string
	id       string
	since    string
	count    int
	stale    time.Duration
	free     bool
}

const freeUsage = "leave out the messages that subscribers of the durable hold; only the leader knows them"

// BrowseCommand returns perdure browse.
func BrowseCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "browse ENDPOINT",
		Short: "Print stored messages without receiving them",
		Long: "Prints the messages that some durable has not acknowledged or that the store retains, in the order\n" +
			"of their ids, and ends after the last one. With --durable it prints those that this durable has not\n" +
			"acknowledged. It changes nothing: subscribers still receive the messages, and no delivery is counted.\n\n" +
			"With --subject you may omit ENDPOINT, if an endpoint has these subjects.\n\n" +
			"Any server of the store's cluster can answer, and the output has everything that was confirmed\n" +
			"before. With --stale, messages of that last time may be missing. The command then also works\n" +
			"while the cluster has no leader.\n\n" +
			"With -o json it prints JSON Lines, as perdure sub does, and the version of each message.",
		Example: "  perdure browse default\n" +
			"  perdure browse default --durable d --count 3 -o json\n" +
			"  perdure browse flights --match '{\"origin\":\"LAS\"}' --from-time 10m\n" +
			"  perdure browse flights --subject 'flights.*.SFO' --match '{\"delay\":{\"min\":60}}'",
		Args: cli.OptionalArg("ENDPOINT"),
	}
	var o browseOptions
	cmd.Flags().StringVar(&o.durable, "durable", "", "only messages that this durable has not acknowledged")
	cmd.Flags().BoolVar(&o.free, "free", false, freeUsage)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && len(o.subjects) == 0 {
			return cli.Usagef(cmd, "no ENDPOINT given")
		}
		if o.free && o.durable == "" {
			return cli.Usagef(cmd, "--free needs --durable")
		}
		return nil
	}
	return browsing(p, cmd, &o, func(ctx context.Context, c *client.Client, args []string) (string, []client.BrowseOption, error) {
		endpoint, err := chosenEndpoint(ctx, c, args, o.subjects)
		return endpoint, nil, err
	})
}

// browsing completes a command that prints stored messages. find returns the endpoint that leads to them, and
// further options.
func browsing(p *cli.Program, cmd *cobra.Command, o *browseOptions, find func(ctx context.Context, c *client.Client, args []string) (string, []client.BrowseOption, error)) *cobra.Command {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&o.match, "match", "", "only messages that match, a JSON object")
	subjectsFlag(cmd, &o.subjects)
	f.StringVar(&o.id, "from-id", "", "leave out the messages before this id")
	f.StringVar(&o.since, "from-time", "", "leave out the messages before this time, such as 2026-03-04T10:00:00Z, or 10m for the last ten minutes")
	f.IntVar(&o.count, "count", o.count, "end after this many messages; 0 is never")
	f.DurationVar(&o.stale, "stale", 0, "allow that messages are missing which were confirmed within this time")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		options, err := o.parse(cmd, time.Now())
		if err := errors.Join(conn.Check(cmd), err); err != nil {
			return err
		}
		return conn.Work(cmd.Context(), "browse", func(ctx context.Context, c *client.Client) error {
			endpoint, more, err := find(ctx, c, args)
			if err != nil {
				return err
			}
			more = append(more, client.OnDropped(func(first message.ID) {
				fmt.Fprintf(p.Stderr, "perdure: the retention has dropped that start; the store retains the messages from %v on\n", first)
			}))
			found, err := browse(ctx, c, endpoint, append(options, more...), p.Stdout, *output)
			if err == nil {
				printHints(p.Stderr, o.match, o.subjects, found)
			}
			if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Cause == cause.ConfinedEndpoint {
				return fmt.Errorf("%w: perdure browse %s --durable DURABLE", err, cli.ShellQuote(endpoint))
			}
			return suggestDurable(ctx, c, endpoint, o.durable, err)
		})
	}
	return cmd
}

// parse checks the flags, and returns what they mean.
func (o *browseOptions) parse(cmd *cobra.Command, now time.Time) ([]client.BrowseOption, error) {
	list := []client.BrowseOption{client.OfDurable(o.durable), client.Limit(o.count), client.Stale(o.stale)}
	switch {
	case o.count < 0:
		return nil, cli.Usagef(cmd, "--count %d: it cannot be negative", o.count)
	case o.stale < 0:
		return nil, cli.Usagef(cmd, "--stale %v: it cannot be negative", o.stale)
	}
	matcher, err := matcherOf(cmd, o.match, o.subjects)
	if err != nil {
		return nil, err
	}
	if matcher != "" {
		list = append(list, client.Matching(matcher))
	}
	if o.free {
		list = append(list, client.Free())
	}
	starts, err := startsOf(cmd, o.id, o.since, now)
	for _, s := range starts {
		list = append(list, s)
	}
	return list, err
}

// startsOf returns what the flags --from-id and --from-time say. Each may be empty.
func startsOf(cmd *cobra.Command, from, since string, now time.Time) (list []client.StartOption, err error) {
	if from != "" {
		id, err := parseID(from)
		if err != nil {
			return nil, cli.Usagef(cmd, "--from-id %q: it must be an id, as perdure browse prints it", from)
		}
		if id == 0 {
			return nil, cli.Usagef(cmd, "--from-id %s: ids begin with 1; %s", from, toBeginFirst(cmd))
		}
		list = append(list, client.FromID(id))
	}
	if since != "" {
		at, err := cli.TimeOrAge(cmd, "from-time", since, now)
		if err != nil {
			return nil, err
		}
		list = append(list, client.FromTime(at))
	}
	return list, nil
}

// toBeginFirst says how a command begins with the first message that the store has.
func toBeginFirst(cmd *cobra.Command) string {
	if cmd.Flags().Lookup("earliest") == nil {
		return "omit the flag to begin with the first message"
	}
	return "give --earliest to begin with the first retained message"
}

// printHints points to what the user of --match and --subject probably means. found says whether a message has matched. told
// are the warnings of the client, which may have more.
func printHints(w io.Writer, match string, subjects []string, found bool, told ...string) {
	var shown []string
	show := func(about string, texts ...string) {
		for _, text := range texts {
			if !slices.Contains(shown, text) {
				shown = append(shown, text)
				fmt.Fprintf(w, "perdure: %s: %s\n", about, usertext.Shown(text))
			}
		}
	}
	show("--match", message.Warnings(match, nil, nil)...)
	m, _ := message.ParseMatcher(match) // it was checked
	for _, h := range m.Hints() {
		if h.Weak && !found {
			show("--match", h.Text)
		}
	}
	show("--subject", message.Warnings("", subjects, nil)...)
	show("warning", told...)
}

// browse prints messages until there are no more, and reports whether there was one.
func browse(ctx context.Context, c *client.Client, endpoint string, options []client.BrowseOption, w io.Writer, output cli.Format) (found bool, _ error) {
	print := printMessage[client.Stored]
	if output == cli.FormatJSON {
		print = printStoredJSON
	}
	var text bytes.Buffer // a write for each message would take longer than reading it
	flush := func() error {
		_, err := w.Write(text.Bytes())
		text.Reset()
		return err
	}
	for m, err := range c.Browse(ctx, endpoint, options...) {
		if err == nil {
			err = print(&text, m)
		}
		if err != nil {
			return found, errors.Join(flush(), err)
		}
		found = true
		if text.Len() >= subTogetherBytes {
			if err := flush(); err != nil {
				return found, err
			}
		}
	}
	return found, flush()
}

func printStoredJSON(w io.Writer, s client.Stored) error {
	m, err := s.Message()
	if err != nil {
		return fmt.Errorf("message %v: %w", s.ID(), err)
	}
	v := newMessageView(s.ID(), s.Stamp(), s.DeliveryCount(), &m)
	v.Version = s.Version()
	if by := s.Postponed(); by != 0 {
		v.DueAt = new(m.DeliverAt.Add(by).UTC())
	}
	return cli.WriteJSONLine(w, v)
}

// parseID reads an id as text or JSON output shows it.
func parseID(s string) (message.ID, error) {
	s = strings.TrimSpace(s)
	if id, err := message.ParseID(s); err == nil {
		return id, nil
	}
	n, err := strconv.ParseUint(s, 10, 64)
	return message.ID(n), err
}
