package messagecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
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
	subjects   []string
	joined     string // the matcher with the subjects
	rules      string // of --rule, as a JSON object
	shares     []int
	repeated   bool // the flag --durable was, so durable is not one name
	several    bool // durable is a list
	ack        bool
	standby    bool
	group      string
	weight     uint32
	prefetch   int
	count      int
	idle       time.Duration
	start      *startFlags
	from       []client.StartOption // what start says
	drained    func() (bool, error) // says whether silence means that the durables have nothing to deliver
}

// unfinished reports whether the command has an end of its own, and may not have reached it after so many messages.
func (o *subOptions) unfinished(received int) bool {
	if o.count > 0 {
		return received < o.count
	}
	return o.idle > 0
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
			"With --subject the durable wants only subjects that match the pattern: * is one part, and > at the\n" +
			"end is one part or more. You may then omit ENDPOINT, if an endpoint has these subjects.\n\n" +
			"--durable also takes a list, the most urgent durable first. The command then prints each message\n" +
			"from the first durable at which one has arrived. With --shares 9,1 the second one gets every tenth turn.\n" +
			"If the command prints faster than urgent messages arrive, it prints others meanwhile.\n\n" +
			"The command ends with Ctrl-C, after --count messages, or when no message has arrived for\n" +
			"--idle-timeout. It takes a standard durable over from its subscriber, unless you give --standby.\n" +
			"It fails if it is interrupted before --count or --idle-timeout is reached, and if it was idle only\n" +
			"because it stands by, no server answers, the durable is paused or its cluster is suspended.\n\n" +
			"Messages are acknowledged only with --ack. Without it, the command holds them, and says what\n" +
			"that causes. After --count or --idle-timeout their deliveries fail, so they can become dead\n" +
			"letters. After Ctrl-C, if the reader of the output leaves, or if a failure could delete a message,\n" +
			"the command releases them without a failure. To only look at messages, use perdure browse.\n\n" +
			"Of a last-value or map durable it prints the present values first, and then the changes.\n\n" +
			"With -o json it prints JSON Lines, an object for each message. perdure store import can read\n" +
			"them.",
		Example: "  perdure sub default --durable d\n" +
			"  perdure sub default --durable d --ack --count 3\n" +
			"  perdure sub flights --durable lv --match '{\"origin\":\"LAS\"}' -o json\n" +
			"  perdure sub flights --durable work --type shared --ack --idle-timeout 5s\n" +
			"  perdure sub --subject 'flights.LAS.*' --durable las\n" +
			"  perdure sub default --durable peek --rule durable_ttl=5m\n" +
			"  perdure sub jobs --durable jobs-high,jobs-rest --shares 9,1 --ack",
		Args: cli.OptionalArg("ENDPOINT"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	f := cmd.Flags()
	f.Var(durablesFlag{&o}, "durable", "name of the durable; several names, with commas or repeated, by priority")
	f.StringVar(&o.subscriber, "subscriber", "", "name that the endpoint maps to a durable")
	typeFlag(cmd, &o.kind, "", "type that the durable must have: standard, shared, last-value or map")
	f.StringVar(&o.match, "match", "", "matcher of the durable, a JSON object")
	subjectsFlag(cmd, &o.subjects)
	given := ruleFlag(cmd, "a rule that the durable must have, or gets when it is created")
	f.IntSliceVar(&o.shares, "shares", nil, "with several durables: the share of each, such as 9,1, so that none starves")
	o.start = newStartFlags(cmd, "a new durable begins with")
	f.BoolVar(&o.ack, "ack", false, "acknowledge printed messages, even if a pipe still holds them")
	f.BoolVar(&o.standby, "standby", false, "wait while the standard durable has a subscriber, instead of taking over")
	f.StringVar(&o.group, "group", "", "join this group, and receive from the shared durable only as its active member")
	f.Uint32Var(&o.weight, "weight", 0, "with --standby or --group: go before those with a lower weight")
	f.IntVar(&o.prefetch, "prefetch", 0, "messages to hold unacknowledged; 0 is the durable's own with --ack; without, --count or 65,536")
	f.IntVar(&o.count, "count", 0, "end after this many messages; 0 is never")
	f.DurationVar(&o.idle, "idle-timeout", 0, "end when no message arrived for this long; 0 is never")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && len(o.subjects) == 0 {
			return cli.Usagef(cmd, "no ENDPOINT given")
		}
		rules, err := given()
		if err := errors.Join(conn.Check(cmd), o.check(cmd), err); err != nil {
			return err
		}
		o.rules = rules.text()
		return sub(cmd.Context(), p, conn, args, o, *output)
	}
	return cmd
}

func (o *subOptions) check(cmd *cobra.Command) (err error) {
	switch _, known := durableKinds[o.kind]; {
	case o.kind != "" && !known:
		return cli.Usagef(cmd, "--type %q: it must be standard, shared, last-value or map", o.kind)
	case o.durable != "" && o.subscriber != "":
		return cli.Usagef(cmd, "both --durable and --subscriber given; one of them is enough")
	case o.standby && (o.group != "" || o.kind != "" && o.kind != "standard"), o.group != "" && o.kind != "" && o.kind != "shared":
		return cli.Usagef(cmd, "--standby is for standard durables, and --group for shared ones")
	case o.group == "" && cmd.Flags().Changed("group"):
		return cli.Usagef(cmd, "--group is empty; give a name, or omit the flag")
	case o.weight > 0 && !o.standby && o.group == "":
		return cli.Usagef(cmd, "--weight needs --standby or --group")
	case len(o.shares) > 0 && (len(o.shares) != strings.Count(o.durable, ",")+1 || len(o.shares) == 1 || slices.Min(o.shares) < 1):
		return cli.Usagef(cmd, "--shares needs a list in --durable, and a share of at least 1 for each of its durables")
	case o.count < 0:
		return cli.Usagef(cmd, "--count %d: it cannot be negative", o.count)
	case o.idle < 0:
		return cli.Usagef(cmd, "--idle-timeout %v: it cannot be negative", o.idle)
	case o.prefetch < 0 || o.prefetch > realm.MaxPrefetch:
		return cli.Usagef(cmd, "--prefetch %d: it must be 0 to %d", o.prefetch, realm.MaxPrefetch)
	}
	if o.from, err = o.start.parse(cmd); err != nil {
		return err
	}
	o.joined, err = matcherOf(cmd, o.match, o.subjects)
	return err
}

func (o *subOptions) subscribe() []client.SubscribeOption {
	list := []client.SubscribeOption{client.WithRulesText(o.rules)}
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
	if o.joined != "" {
		list = append(list, client.Match(o.joined))
	}
	for _, from := range o.from {
		list = append(list, from)
	}
	if o.ack {
		return append(list, client.Prefetch(o.prefetch))
	}
	return append(list, client.Prefetch(o.window(0)), client.PrefetchBytes(1<<30))
}

// mostHeld is the most messages that a subscription can hold.
const mostHeld = 1 << 16

// mostHeld returns how many messages the command may hold of one durable.
func (o *subOptions) mostHeld() int { return min(cmp.Or(o.prefetch, mostHeld), mostHeld) }

// window returns the prefetch without --ack. The command holds all messages that it has printed. It asks
// for as many again, but for no more than it prints with one write. With several durables it asks for all
// at once, because each pause of an urgent one would let another go first.
func (o *subOptions) window(printed int) int {
	if o.several {
		printed = mostHeld
	}
	return min(printed+min(max(printed, 1), subTogether), o.mostHeld(), cmp.Or(o.count, mostHeld))
}

// kept says which messages a new durable keeps.
func (o *subOptions) kept(s *client.Subscription) string {
	which, since := "every message", "from now on"
	if o.joined != "" {
		which += " that matches " + usertext.Shown(o.joined)
	}
	if len(o.from) > 0 {
		since = "from its start on"
	}
	if keyed(s) {
		return "the newest message of each key " + since
	}
	text := which + " " + since + " until acknowledged"
	if o.rules != "" {
		text += ", with the rules " + usertext.Shown(s.Rules().String())
	}
	return text
}

func sub(ctx context.Context, p *cli.Program, conn *cli.Connection, args []string, o subOptions, output cli.Format) error {
	c, err := conn.Open(ctx, "sub")
	if err != nil {
		return err
	}
	defer cli.CloseClient(c)
	endpoint, err := chosenEndpoint(ctx, c, args, o.subjects)
	if err != nil {
		return err
	}
	all, err := o.openLevels(ctx, p, c, endpoint)
	if err != nil {
		return err
	}
	ctx, stop := p.WhileRead(ctx)
	defer stop()
	w := p.Stdout
	for i := range all {
		l := &all[i]
		if l.held = newHolding(o, nil); o.ack || keyed(l.Subscription) {
			continue
		}
		if d, err := c.Admin().Durable(ctx, l.Store(), l.Durable()); err == nil {
			rules, _ := rulesOf(d) // nil after an error
			l.held = newHolding(o, rules)
		}
		w = interruptible{ctx, p.Stdout}
		fmt.Fprintln(p.Stderr, l.note+l.held.forecast())
	}
	o.drained = func() (bool, error) { return all.drained(ctx, admin.New(c), conn.Timeout) }
	received, err := receive(ctx, all, o, w, p.Stderr, all.printer(output))
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}
	signalled := ctx.Err() != nil && !errors.Is(context.Cause(ctx), cli.ErrReaderLeft)
	unsettled := all.finish(ctx, p, err == nil, conn.Timeout)
	if err == nil && signalled && o.unfinished(received) {
		err = cli.Failuref(cli.ReasonInterrupted, "interrupted after %s", cli.CountOf(received, "message"))
	}
	if cli.IsTerminal(p.Stderr) {
		fmt.Fprintf(p.Stderr, "perdure: received %s\n", cli.CountOf(received, "message"))
	}
	if errors.Is(err, syscall.EPIPE) { // the program prints no error about a reader that has left
		return cmp.Or(unsettled, err)
	}
	return cmp.Or(err, unsettled)
}

// open subscribes, and says what that changes.
func (o *subOptions) open(ctx context.Context, p *cli.Program, c *client.Client, endpoint string, more ...client.SubscribeOption) (_ *client.Subscription, err error) {
	options := append(o.subscribe(), more...)
	var before *client.DurableInfo
	if o.group != "" {
		g, err := c.Group(ctx, endpoint, o.group, client.Weight(o.weight))
		if err != nil {
			return nil, err
		}
		options = append(options, client.InGroup(g))
	} else if !o.standby {
		if before, err = durableBehind(ctx, admin.New(c), endpoint, o.durable, o.subscriber); err != nil {
			return nil, err
		}
	}
	if before != nil && before.Type == "standard" && len(before.Subscribed) > 0 && before.Subscribed[0].State == "" { // workers come last
		fmt.Fprintf(p.Stderr, "perdure: taking durable %s over from client %q, whose subscription ends; --standby would wait instead\n", cli.Cell(before.Name), before.Subscribed[0].Name)
	}
	var warnings []string
	s, err := c.Subscribe(ctx, endpoint, append(options, client.OnWarning(func(text string) { warnings = append(warnings, text) }))...)
	if o.durable == "" && errors.Is(err, client.ErrNoSuchDurable) {
		return nil, fmt.Errorf("%w; --durable NAME says which durable, or makes one", err)
	}
	if err != nil {
		return nil, suggestDurable(ctx, c, endpoint, o.durable, err)
	}
	store, name := cli.ShellQuote(s.Store()), cli.ShellQuote(s.Durable())
	if s.Created() {
		fmt.Fprintf(p.Stderr, "created durable %q (%s) in store %q: it keeps %s\n", s.Durable(), s.Kind(), s.Store(), o.kept(s))
		printHints(p.Stderr, o.match, o.subjects, true, warnings...)
		if near := similarDurable(ctx, c, endpoint, s.Durable()); near != "" {
			fmt.Fprintf(p.Stderr, "perdure: did you mean %q? Then delete the new one: perdure durable delete %s %s\n", near, store, name)
		}
	} else if len(o.from) > 0 {
		fmt.Fprintf(p.Stderr, "perdure: the durable exists, so it continues where it is; perdure durable rewind %s %s moves it\n", store, name)
	}
	if before == nil && !o.standby && !s.Created() && s.Kind() == client.KindStandard {
		fmt.Fprintf(p.Stderr, "perdure: if durable %s had a subscriber, this command has taken it over; --standby would wait instead\n", name)
	}
	if cli.IsTerminal(p.Stderr) {
		fmt.Fprintf(p.Stderr, "perdure: subscribed %s durable %s of store %s\n", s.Kind(), usertext.Shown(s.Durable()), usertext.Shown(s.Store()))
	}
	if (o.standby || o.group != "") && !s.Active() {
		fmt.Fprintln(p.Stderr, "perdure: standing by, because another subscriber is active")
	}
	return s, nil
}

func keyed(s *client.Subscription) bool {
	return s.Kind() == client.KindLastValue || s.Kind() == client.KindMap
}

// printerOf returns the function that prints the deliveries of a subscription.
func printerOf(s *client.Subscription, output cli.Format) func(io.Writer, client.Delivery) error {
	switch {
	case keyed(s) && output == cli.FormatJSON:
		return printKeyJSON
	case keyed(s):
		return printKey
	case output == cli.FormatJSON:
		return printMessageJSON[client.Delivery]
	}
	return printMessage[client.Delivery]
}

// subTogether and subTogetherBytes limit how many messages and bytes sub prints with one write.
const (
	subTogether      = 1024
	subTogetherBytes = 64 << 10
)

// receive prints messages until --count or --idle-timeout is reached, or ctx ends, which is not an
// error. It prints the messages that have arrived together, because a write for each message takes
// longer than its delivery.
func receive(ctx context.Context, all levels, o subOptions, w, notes io.Writer, print func(io.Writer, client.Delivery) error) (received int, err error) {
	fetch, holds := all.merge(o.shares), !keyed(all[0].Subscription)
	full := false // the user knows that the command can hold no more
	for o.count == 0 || received < o.count {
		waiting, cancel := ctx, context.CancelFunc(func() {})
		if o.idle > 0 {
			waiting, cancel = context.WithTimeout(ctx, o.idle)
		}
		most := subTogether
		if o.count > 0 {
			most = min(most, o.count-received)
		}
		arrived, err := fetch(waiting, most)
		idle := waiting.Err() != nil
		cancel()
		if idle && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)) {
			if ctx.Err() != nil {
				return received, nil
			}
			if done, err := o.drained(); done || err != nil {
				return received, err
			}
			continue
		}
		if err != nil {
			return received, err
		}
		if holds {
			all.take(arrived)
		}
		n, err := printAll(w, arrived, print, o.ack)
		received += n
		if n > 0 && slices.ContainsFunc(arrived[:n], client.Delivery.EndOfSnapshot) {
			received-- // it is not a message
		}
		if err != nil {
			return received, err
		}
		if holds && !o.ack && all.widen(o) && !full && received != o.count {
			full = true
			fmt.Fprintf(notes, "perdure: the command holds %s, and can get no more without --ack; perdure browse prints all\n",
				cli.CountOf(o.mostHeld(), "message"))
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
