package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// level is a subscription of perdure sub, with the messages that the command holds of it.
type level struct {
	*client.Subscription
	held *holding
	note string // begins its notes on standard error

	takesTurns bool // it may have to stand by
	stoodBy    bool // it was not active when the command last looked
}

// levels are the subscriptions of the command, the most urgent one first. Most commands have one.
type levels []level

// durablesFlag is the flag --durable. It joins repeated values with commas.
type durablesFlag struct{ o *subOptions }

func (f durablesFlag) String() string { return f.o.durable }
func (f durablesFlag) Type() string   { return "string" }

func (f durablesFlag) Set(names string) error {
	names = usertext.OneLineList(names)
	if f.o.repeated = f.o.durable != ""; f.o.repeated {
		names = f.o.durable + "," + names
	}
	f.o.durable = names
	return nil
}

// openLevels subscribes to the durable, or to each one of a list. It sets o.several.
func (o *subOptions) openLevels(ctx context.Context, p *cli.Program, c *client.Client, endpoint string) (levels, error) {
	names := strings.Split(o.durable, ",")
	if o.repeated {
		return o.openEach(ctx, p, c, endpoint, names)
	}
	var options []client.SubscribeOption
	if len(names) > 1 {
		options = append(options, client.MustExist()) // a name may have commas
	}
	s, err := o.open(ctx, p, c, endpoint, options...)
	if err == nil {
		return levels{{Subscription: s, note: "perdure: ", takesTurns: o.standby || o.group != "", stoodBy: !s.Active()}}, nil
	}
	missing := errors.Is(err, client.ErrNoSuchDurable) || errors.Is(err, client.ErrPermissionDenied) || errors.Is(err, client.ErrInvalidName)
	if len(names) == 1 || !missing {
		return nil, err
	}
	return o.openEach(ctx, p, c, endpoint, names)
}

// openEach subscribes to each durable of a list.
func (o *subOptions) openEach(ctx context.Context, p *cli.Program, c *client.Client, endpoint string, names []string) (levels, error) {
	if o.match != "" || len(o.subjects) > 0 || o.standby || o.group != "" {
		return nil, cli.Failuref("INVALID_ARGUMENT", "--match, --subject, --standby and --group are for one durable; give each durable its matcher with perdure durable create")
	}
	for i, name := range names {
		names[i] = strings.TrimSpace(name) // "high, rest" must not create the durable " rest"
	}
	if slices.Contains(names, "") || len(slices.Compact(slices.Sorted(slices.Values(names)))) < len(names) {
		return nil, cli.Failuref("INVALID_NAME", "--durable %q: a name of the list is empty or repeated", o.durable)
	}
	o.several = true
	var all levels
	for _, name := range names {
		one := *o
		one.durable = name
		s, err := one.open(ctx, p, c, endpoint)
		if err != nil {
			return nil, err
		}
		if keyed(s) {
			return nil, cli.Failuref("KIND_MISMATCH", "durable %q is of type %v; a list takes standard and shared durables", name, s.Kind())
		}
		all = append(all, level{Subscription: s, note: "perdure: durable " + cli.Cell(name) + ": "})
	}
	return all, nil
}

// merge joins the subscriptions by their priority.
func (ls levels) merge(shares []int) func(context.Context, int) ([]client.Delivery, error) {
	if len(ls) == 1 {
		return ls[0].Fetch
	}
	subs := make([]*client.Subscription, len(ls))
	for i, l := range ls {
		subs[i] = l.Subscription
	}
	m := client.Merge(subs...)
	if len(shares) > 0 {
		m.Shares(shares...)
	}
	return m.Fetch
}

// take gives each level its messages.
func (ls levels) take(arrived []client.Delivery) {
	for _, l := range ls {
		own := arrived
		if len(ls) > 1 {
			name := l.Durable()
			own = slices.DeleteFunc(slices.Clone(arrived), func(d client.Delivery) bool { return d.Durable() != name })
		}
		l.held.take(own)
	}
}

// widen asks for more messages without --ack. It reports whether a level can hold no more.
func (ls levels) widen(o subOptions) (full bool) {
	ended, end := context.WithCancel(context.Background())
	end()
	for _, l := range ls {
		_ = l.SetPrefetch(ended, o.window(len(l.held.messages))) // it takes effect without a wait, and the next fetch reports an end
		full = full || len(l.held.messages) >= o.mostHeld()
	}
	return full
}

// finish closes all subscriptions at once, so that they share the timeout. It prints their notes in order.
func (ls levels) finish(ctx context.Context, p *cli.Program, printed bool, timeout time.Duration) error {
	mayFail := printed && slices.ContainsFunc(ls, func(l level) bool { return l.held.any() && l.held.fails }) && p.ReaderStays(ctx)
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	notes, errs := make([]string, len(ls)), make([]error, len(ls))
	var finishing sync.WaitGroup
	for i, l := range ls {
		finishing.Go(func() { notes[i], errs[i] = l.finish(closing, mayFail) })
	}
	finishing.Wait()
	for i, note := range notes {
		if note != "" {
			fmt.Fprintln(p.Stderr, ls[i].note+note)
		}
	}
	return errors.Join(errs...)
}

// finish closes the subscription. Without --ack, the note says what became of the messages.
func (l level) finish(ctx context.Context, mayFail bool) (note string, err error) {
	h := l.held
	if h.any() && h.fails && mayFail {
		return h.failures(), l.Close(ctx)
	}
	err = h.release(ctx, l.Subscription)
	if count := cli.CountOf(len(h.messages), "message"); h.any() && err == nil {
		note = "released " + count + "; no delivery has failed"
	} else if h.any() {
		note = "the subscription has ended before " + count + " could be released; the durable treats it as a lost subscriber"
	}
	return note, errors.Join(err, l.Close(ctx))
}

// printer returns the function that prints deliveries. With several durables it names that of each message.
func (ls levels) printer(output cli.Format) func(io.Writer, client.Delivery) error {
	switch {
	case len(ls) == 1:
		return printerOf(ls[0].Subscription, output)
	case output != cli.FormatJSON:
		return func(w io.Writer, d client.Delivery) error {
			if _, err := io.WriteString(w, usertext.Shown(d.Durable())+"  "); err != nil {
				return err
			}
			return printMessage(w, d)
		}
	}
	return func(w io.Writer, d client.Delivery) error {
		m, err := d.Message()
		if err != nil {
			return fmt.Errorf("message %v: %w", d.ID(), err)
		}
		v := newMessageView(d.ID(), d.Stamp(), d.DeliveryCount(), &m)
		v.Durables = []string{d.Durable()}
		return cli.WriteJSONLine(w, v)
	}
}

// slowAnswer is how long an answer takes at least if the server was away.
const slowAnswer = 250 * time.Millisecond

// drained asks the leader why no message has arrived, because a script takes that silence for the end of the backlog.
// It reports false if messages may be on their way, and fails if the server cannot deliver them.
func (ls levels) drained(ctx context.Context, a *admin.Client, timeout time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for i, l := range ls {
		asked := time.Now()
		d, err := a.Durable(ctx, l.Store(), l.Durable())
		denied := errors.Is(err, client.ErrPermissionDenied) // a server has answered
		if err != nil && !denied {
			return false, fmt.Errorf("messages have stopped, and it is not known whether durable %s has more: %w", cli.Cell(l.Durable()), err)
		}
		if l.takesTurns && !l.Active() {
			return false, cli.Failuref(cli.ReasonTimeout, "the command is not the active subscriber at the end of --idle-timeout, so durable %s may have messages",
				cli.Cell(l.Durable()))
		}
		if l.stoodBy { // its turn may have begun just now
			ls[i].stoodBy = false
			return false, nil
		}
		if denied || keyed(l.Subscription) {
			continue
		}
		backlog := d.Pending > uint64(len(l.held.messages))+d.Delayed+d.Leaving || d.ReplayLeft > 0
		reconnects := d.Subscribers == 0
		switch pending := cli.CountOf(d.Pending, "message"); {
		case !backlog:
		case d.Suspended:
			return false, cli.Failuref("SUSPENDED", "cluster %s is suspended, and durable %s has %s", cli.Cell(d.Cluster), cli.Cell(d.Name), pending)
		case d.Paused:
			return false, cli.Failuref(cli.ReasonFailed, "durable %s is paused, with %s; perdure durable resume %s %s continues its deliveries",
				cli.Cell(d.Name), pending, cli.ShellQuote(d.Store), cli.ShellQuote(d.Name))
		case d.ReplayLeft > 0, reconnects, time.Since(asked) > slowAnswer:
			return false, nil
		}
	}
	return true, nil
}
