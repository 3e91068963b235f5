package messagecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// subOptions are the flags of perdure sub.
type subOptions struct {
	durable    string
	subscriber string
	kind       string
	match      string
	ack        bool
	standby    bool
	group      string
	weight     uint32
	prefetch   int
	count      int
	idle       time.Duration
}

// SubCommand returns perdure sub.
func SubCommand(p *cli.Program) *cobra.Command {
	var o subOptions
	cmd := &cobra.Command{
		Use:   "sub ENDPOINT",
		Short: "Print messages as they arrive",
		Long: "Subscribes to a durable, and prints the messages that it delivers. --durable names the durable.\n" +
			"If it does not exist, it is created from the endpoint's template. --subscriber chooses the\n" +
			"durable that the endpoint maps to that name. Without either, the command uses the endpoint's\n" +
			"default durable.\n\n" +
			"Messages are acknowledged only with --ack. Without it, each delivery counts as failed, so a\n" +
			"durable with max_deliveries gives the messages up. To only look at them, use perdure browse.\n\n" +
			"The command ends with Ctrl-C, after --count messages, or when no message has arrived for\n" +
			"--idle-timeout.\n\n" +
			"Of a last-value or map durable it prints the present values first, and then the changes.\n\n" +
			"With -o json it prints JSON Lines, an object for each message. perdure store import can read\n" +
			"them.",
		Example: "  perdure sub default --durable d\n" +
			"  perdure sub default --durable d --ack --count 3\n" +
			"  perdure sub flights --durable lv --match '{\"origin\":\"LAS\"}' -o json\n" +
			"  perdure sub flights --durable work --kind shared --ack --idle-timeout 5s",
		Args: cli.OneArg("ENDPOINT"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&o.durable, "durable", "", "name of the durable")
	f.StringVar(&o.subscriber, "subscriber", "", "name that the endpoint maps to a durable")
	f.StringVar(&o.kind, "kind", "", "kind that the durable must have: standard, shared, last-value or map")
	cli.Choices(cmd, "kind", "standard", "shared", "last-value", "map")
	f.StringVar(&o.match, "match", "", "matcher of the durable, a JSON object")
	f.BoolVar(&o.ack, "ack", false, "acknowledge printed messages, even if a pipe still holds them")
	f.BoolVar(&o.standby, "standby", false, "wait while the standard durable has a subscriber, instead of taking over")
	f.StringVar(&o.group, "group", "", "join this group, and receive from the shared durable only as its active member")
	f.Uint32Var(&o.weight, "weight", 0, "with --standby or --group: go before those with a lower weight")
	f.IntVar(&o.prefetch, "prefetch", 0, "messages to hold unacknowledged; 0 is the durable's own with --ack, and 1,048,576 without")
	f.IntVar(&o.count, "count", 0, "end after this many messages; 0 is never")
	f.DurationVar(&o.idle, "idle-timeout", 0, "end when no message arrived for this long; 0 is never")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := errors.Join(conn.Check(cmd), o.check(cmd)); err != nil {
			return err
		}
		return sub(cmd.Context(), p, conn, args[0], o, *output)
	}
	return cmd
}

func (o *subOptions) check(cmd *cobra.Command) error {
	switch _, known := durableKinds[o.kind]; {
	case o.kind != "" && !known:
		return cli.Usagef(cmd, "--kind %q: it must be standard, shared, last-value or map", o.kind)
	case o.durable != "" && o.subscriber != "":
		return cli.Usagef(cmd, "both --durable and --subscriber given; one of them is enough")
	case o.standby && (o.group != "" || o.kind != "" && o.kind != "standard"), o.group != "" && o.kind != "" && o.kind != "shared":
		return cli.Usagef(cmd, "--standby is for standard durables, and --group for shared ones")
	case o.group == "" && cmd.Flags().Changed("group"):
		return cli.Usagef(cmd, "--group is empty; give a name, or omit the flag")
	case o.weight > 0 && !o.standby && o.group == "":
		return cli.Usagef(cmd, "--weight needs --standby or --group")
	case o.count < 0:
		return cli.Usagef(cmd, "--count %d: it cannot be negative", o.count)
	case o.idle < 0:
		return cli.Usagef(cmd, "--idle-timeout %v: it cannot be negative", o.idle)
	case o.prefetch < 0 || o.prefetch > realm.MaxPrefetch:
		return cli.Usagef(cmd, "--prefetch %d: it must be 0 to %d", o.prefetch, realm.MaxPrefetch)
	}
	return checkMatch(cmd, o.match)
}

func (o *subOptions) subscribe() []client.SubscribeOption {
	var list []client.SubscribeOption
	if o.durable != "" {
		list = append(list, client.Durable(o.durable))
	}
	if o.subscriber != "" {
		list = append(list, client.SubscriberName(o.subscriber))
	}
	if o.standby {
		list = append(list, client.Standby(), client.Weight(o.weight))
	}
	if o.kind != "" {
		list = append(list, durableKinds[o.kind])
	}
	if o.match != "" {
		list = append(list, client.Match(o.match))
	}
	switch {
	case o.prefetch > 0:
		list = append(list, client.Prefetch(o.prefetch))
	case !o.ack:
		// Without --ack, output would stop once the window is full.
		list = append(list, client.Prefetch(realm.MaxPrefetch), client.PrefetchBytes(1<<30))
	}
	return list
}

// wanted describes the matcher of a new durable, as the end of "every message".
func (o *subOptions) wanted() string {
	if o.match == "" {
		return ""
	}
	return " that matches " + o.match
}

func sub(ctx context.Context, p *cli.Program, conn *cli.Connection, endpoint string, o subOptions, output cli.Format) error {
	c, err := conn.Open(ctx, "sub")
	if err != nil {
		return err
	}
	defer cli.CloseClient(c)
	options := o.subscribe()
	if o.group != "" {
		g, err := c.Group(ctx, endpoint, o.group, client.Weight(o.weight))
		if err != nil {
			return err
		}
		options = append(options, client.InGroup(g))
	}
	s, err := c.Subscribe(ctx, endpoint, options...)
	if errors.Is(err, client.ErrNoSuchDurable) {
		return fmt.Errorf("%w; --durable NAME says which durable, or makes one", err)
	}
	if err != nil {
		return err
	}
	keyed := s.Kind() == client.KindLastValue || s.Kind() == client.KindMap
	if s.Created() && keyed {
		fmt.Fprintf(p.Stderr, "created durable %q (%s) in store %q: it keeps the newest message of each key from now on\n", s.Durable(), s.Kind(), s.Store())
	} else if s.Created() {
		fmt.Fprintf(p.Stderr, "created durable %q (%s) in store %q: it keeps every message%s from now on until acknowledged\n", s.Durable(), s.Kind(), s.Store(), usertext.Shown(o.wanted()))
	}
	if cli.IsTerminal(p.Stderr) {
		fmt.Fprintf(p.Stderr, "perdure: subscribed %s durable %s of store %s\n", s.Kind(), usertext.Shown(s.Durable()), usertext.Shown(s.Store()))
	}
	if (o.standby || o.group != "") && !s.Active() {
		fmt.Fprintln(p.Stderr, "perdure: standing by, because another subscriber is active")
	}
	print := printMessage[client.Delivery]
	if output == cli.FormatJSON {
		print = printMessageJSON[client.Delivery]
	}
	if keyed && output == cli.FormatJSON {
		print = printKeyJSON
	} else if keyed {
		print = printKey
	}
	received, err := receive(ctx, s, o, p.Stdout, print)
	// Wait until the acknowledgements of all printed messages are confirmed.
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), conn.Timeout)
	defer cancel()
	if o.ack && err == nil {
		err = s.Drain(closing)
	}
	err = errors.Join(err, s.Close(closing))
	if cli.IsTerminal(p.Stderr) {
		fmt.Fprintf(p.Stderr, "perdure: received %s\n", cli.CountOf(received, "message"))
	}
	return err
}

// subTogether and subTogetherBytes limit how many messages and bytes sub prints with one write.
const (
	subTogether      = 1024
	subTogetherBytes = 64 << 10
)

// receive prints messages until --count or --idle-timeout is reached, or ctx ends, which is not an
// error. It prints the messages that have arrived together, because a write for each message takes
// longer than its delivery.
func receive(ctx context.Context, s *client.Subscription, o subOptions, w io.Writer, print func(io.Writer, client.Delivery) error) (received int, err error) {
	for o.count == 0 || received < o.count {
		waiting, cancel := ctx, context.CancelFunc(func() {})
		if o.idle > 0 {
			waiting, cancel = context.WithTimeout(ctx, o.idle)
		}
		most := subTogether
		if o.count > 0 {
			most = min(most, o.count-received)
		}
		arrived, err := s.Fetch(waiting, most)
		idle := waiting.Err() != nil
		cancel()
		if err != nil {
			if idle && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
				return received, nil
			}
			return received, err
		}
		n, err := printAll(w, arrived, print, o.ack)
		received += n
		if n > 0 && slices.ContainsFunc(arrived[:n], client.Delivery.EndOfSnapshot) {
			received-- // it is not a message
		}
		if err != nil {
			return received, err
		}
	}
	return received, nil
}

// printAll prints messages, and with ack acknowledges them after they were written. It returns how many were
// written.
func printAll(w io.Writer, list []client.Delivery, print func(io.Writer, client.Delivery) error, ack bool) (written int, err error) {
	var text bytes.Buffer
	for i, d := range list {
		end, whole := i+1, text.Len()
		failed := print(&text, d)
		if failed != nil {
			end = i
			text.Truncate(whole)
		} else if end < len(list) && text.Len() < subTogetherBytes {
			continue
		}
		if _, err := w.Write(text.Bytes()); err != nil {
			return written, err
		}
		text.Reset()
		for ; written < end; written++ {
			if !ack {
				continue
			}
			if err := list[written].Ack(); err != nil {
				return written + 1, err
			}
		}
		if failed != nil {
			return written, failed
		}
	}
	return written, nil
}
