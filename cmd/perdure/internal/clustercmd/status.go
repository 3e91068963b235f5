package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// StatusCommand returns perdure status.
func StatusCommand(p *cli.Program) *cobra.Command {
	watch, check := false, false
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show servers, clusters, services, stores, durables and links",
		Long: "Asks every server of the realm, and combines the answers. With --check the exit status is 4 if\n" +
			"something needs attention, and standard error says what.",
		Example: "  perdure status\n" +
			"  perdure status --check\n" +
			"  perdure status -o json --timeout 2s",
		Args: cli.NoArgs,
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "show the status again when it changes, until Ctrl-C")
	cmd.Flags().BoolVar(&check, "check", false, "end with 4 if something needs attention")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		if watch && check {
			return cli.Usagef(cmd, "give --watch or --check, not both%s", p.VariableHint(cmd, "watch"))
		}
		if watch {
			return conn.CallLong(cmd.Context(), "status", func(ctx context.Context, c *client.Client) error {
				ask := func(ctx context.Context) (*client.Status, error) {
					ctx, cancel := context.WithTimeout(ctx, conn.Timeout)
					defer cancel()
					return health.Status(ctx, c)
				}
				if *output == cli.FormatTable && p.CanShowLive() {
					return cli.ShowLive(ctx, p, watchEvery, ask, &liveStatus{fresh: cli.Freshness{Every: watchEvery}})
				}
				return watchStatus(ctx, newStatusPrinter(p, *output), ask)
			})
		}
		return conn.Call(cmd.Context(), "status", func(ctx context.Context, c *client.Client) error {
			s, err := health.Status(ctx, c)
			if err != nil {
				return err
			}
			text, err := statusText(viewOf(s), *output, p.Width())
			if err == nil {
				// Write everything at once, to notice a failed write.
				_, err = cli.Unescaped(p.Stdout).Write(text)
			}
			if err != nil || !check {
				return err
			}
			return checkStatus(ctx, c, s)
		})
	})
}

// checkStatus returns the error that lists what needs attention, or nil.
func checkStatus(ctx context.Context, c *client.Client, s *client.Status) error {
	list, err := health.Attention(ctx, c, s)
	if err != nil || len(list) == 0 {
		return err
	}
	return &cli.NeedsAttention{What: "something needs attention", List: list}
}

// statusText returns a status as it is printed. Text for people is escaped, so that it does not act
// on a terminal, and fits width unless that is 0.
func statusText(view StatusView, output cli.Format, width int) ([]byte, error) {
	var text bytes.Buffer
	if output == cli.FormatJSON {
		err := (&cli.Program{}).WriteJSON(&text, view)
		return text.Bytes(), err
	}
	printStatus(&text, view, width)
	return []byte(usertext.ShownLines(text.String())), nil
}

func printStatus(w io.Writer, v StatusView, width int) {
	l := &layout{w: w, width: width}
	defer l.end()
	l.say("realm %s, revision %v\n", usertext.Shown(cmp.Or(v.Realm, "(none applied)")), usertext.Revision(v.Revision))
	if v.ReadOnly != nil {
		l.say("%s\n", usertext.Shown(v.ReadOnly.Why))
	}
	printServers(l, v)
	printVersions(l, v)
	for _, s := range v.Servers {
		if s.Problem != "" {
			l.say("%s", health.CoreProblem(s.Name, s.Problem))
		}
	}
	for _, warning := range v.Warnings {
		l.say("warning: %s", usertext.Shown(warning))
	}
	var down []string
	for _, s := range v.Servers {
		if !s.Up {
			down = append(down, s.Name)
		}
	}
	for _, c := range v.Clusters {
		printCluster(l, c, slices.Contains(down, c.Leader))
	}
	if len(v.Links) > 0 {
		l.say("")
		printLinks(l, v.Links, false) // the warnings have the errors of stalled pairs
	}
	if len(v.Clusters) == 0 {
		l.say("\nno clusters yet: perdure realm apply FILE")
	}
	if len(down) > 0 {
		led := slices.DeleteFunc(slices.Clone(v.Clusters), func(c ClusterStatusView) bool { return c.Leader == "" || slices.Contains(down, c.Leader) })
		l.say("\nno answer from %d of %d servers (%s); clusters with a leader: %d of %d", len(down), len(v.Servers), cli.Cell(strings.Join(down, ", ")), len(led), len(v.Clusters))
	}
}

func printServers(l *layout, v StatusView) {
	var rows [][]any
	columns := []cli.Column{
		{Title: "server", Elastic: true}, {Title: "state"}, {Title: "uptime"},
		{Title: "clients", Elastic: true}, {Title: "peers", Spare: 3}, {Title: "operators", Spare: 2},
	}
	regions := slices.ContainsFunc(v.Servers, func(s ServerStatusView) bool { return s.Region != "" })
	if regions {
		columns = append(columns, cli.Column{Title: "region", Elastic: true, Spare: 1})
	}
	sites := slices.ContainsFunc(v.Servers, func(s ServerStatusView) bool { return s.Site != "" })
	if sites {
		columns = append(columns, cli.Column{Title: "site", Elastic: true})
	}
	for _, s := range v.Servers {
		up := "up"
		if !s.Up {
			up = "down"
		}
		since := "-"
		if s.Process != nil {
			since = (time.Duration(s.Process.Uptime) * time.Second).String()
		}
		row := []any{cli.Cell(s.Name), up, since, cli.Cell(s.Client), cli.Cell(s.Peer), cli.Cell(s.Ops)}
		if regions {
			row = append(row, cli.Cell(s.Region))
		}
		if sites {
			row = append(row, cli.Cell(s.Site))
		}
		rows = append(rows, row)
	}
	l.table(columns, rows)
}

func printCluster(l *layout, c ClusterStatusView, down bool) {
	leader := "led by " + cli.Cell(c.Leader)
	switch {
	case c.Leader == "":
		leader = "without a leader"
	case down:
		leader += " (down)" // the others have not elected a new leader yet, or cannot
	}
	suspended := ""
	if c.Suspended {
		suspended = ", suspended"
	}
	l.say("\ncluster %s, %s, %s, term %v, epoch %d%s",
		cli.ShortName(cli.Cell(c.Name), l.width), usertext.Shown(c.Durability), leader, usertext.Term(c.Term), c.Epoch, suspended)
	if c.Sites != nil {
		l.say("%s", standbyText(c.Sites))
	}
	for _, warning := range c.Warnings {
		l.say("warning: %s", usertext.Shown(warning))
	}
	var readOnly grouping
	for _, s := range c.Stores {
		if s.ReadOnly != nil {
			readOnly.add(s.ReadOnly.Why, cli.Cell(s.Name))
		}
	}
	for _, why := range readOnly.properties {
		l.say("nothing can be published to %s: %s", strings.Join(readOnly.names[why], ", "), usertext.Shown(why))
	}
	for _, why := range c.Unavailable {
		if !slices.Contains(c.Warnings, why) {
			l.say("unavailable: %s", usertext.Shown(why))
		}
	}
	printServices(l, c.Services, c.Leader != "")
	if len(c.Stores) > 0 {
		printStores(l, storename.WithoutInner(c.Stores, func(s StoreStatusView) string { return s.Name }))
	}
}

func printServices(l *layout, services []ServiceStatusView, led bool) {
	var rows [][]any
	for _, s := range services {
		applied, lag := cli.Grouped(s.Applied), cli.Grouped(s.LagEntries)
		if s.StateHash == "" {
			applied = "-" // the service has not reported it
			if s.LagEntries == 0 {
				lag = "-" // and the leader does not know it
			}
		}
		rows = append(rows, []any{cli.Cell(s.Name), cli.Cell(s.Server), cli.Cell(s.State), applied, lag, cli.Cell(s.StateHash), cli.Cell(s.detail(led))})
	}
	columns := []cli.Column{
		{Title: "service", Elastic: true}, {Title: "server", Elastic: true}, {Title: "state"},
		{Title: "applied", Spare: 1}, {Title: "lag"}, {Title: "state hash", Spare: 2}, {Title: "detail"},
	}
	l.say("")
	if l.width == 0 {
		l.table(columns, rows)
		return
	}
	// Details are sentences, for which a column of a terminal is too narrow.
	l.table(columns[:len(columns)-1], rows)
	for _, s := range services {
		if detail := s.detail(led); detail != "" {
			l.say("service %s: %s", cli.Cell(s.Name), cli.Cell(detail))
		}
	}
}

func printStores(l *layout, stores []StoreStatusView) {
	var rows [][]any
	var halted []string
	for _, s := range stores {
		cells := []any{cli.Cell(s.Name), cli.Grouped(s.Messages), cli.BytesText(s.Bytes), idsText(s.Messages, s.FirstID, s.LastID)}
		if len(s.Durables) == 0 {
			rows = append(rows, append(cells, "-"))
		}
		for i, d := range s.Durables {
			if i > 0 {
				cells = []any{"", "", "", ""}
			}
			if name, kind := cli.PlainDurable(s.Name, d.Name); kind != "" {
				d.Name, d.Type, d.matcher = name, kind, ""
			}
			if why := d.halted(); why != "" {
				halted = append(halted, fmt.Sprintf("durable %s of store %s is %s", cli.Cell(d.Name), cli.Cell(s.Name), why))
			}
			rows = append(rows, append(cells[:4:4], cli.Cell(d.Name), typeText(&d), cli.PendingText(d.Pending, d.Delayed),
				cli.Grouped(d.Unacked), cli.Grouped(d.Subscribers), cli.AgeText(d.OldestDue), cli.Cell(d.matcher)))
		}
	}
	l.say("")
	l.table([]cli.Column{
		{Title: "store", Elastic: true}, {Title: "messages"}, {Title: "size", Spare: 1}, {Title: "ids", Spare: 4},
		{Title: "durable", Elastic: true}, {Title: "type", Spare: 2}, {Title: "pending"}, {Title: "unacked"},
		{Title: "subscribers", Spare: 3}, {Title: "oldest", Spare: 3}, {Title: "matcher", Elastic: true, Spare: 5},
	}, rows)
	// A paused or stuck durable must not look like one that works, also without the column for the type.
	if slices.Contains(l.omitted, "type") {
		for _, text := range halted {
			l.say("%s", text)
		}
	}
}

// halted returns the state of a durable if the other cells of its row do not show it, or "".
func (d *DurableStatusView) halted() health.State {
	switch {
	case d.Paused: // a pause outlasts a suspension
		return health.Paused
	case d.State == health.Stuck:
		return health.Stuck
	}
	return ""
}

func typeText(d *DurableStatusView) string {
	if why := d.halted(); why != "" {
		return d.Type + ", " + string(why)
	}
	return d.Type
}

func idsText(messages, first, last uint64) string {
	if messages == 0 {
		return "-"
	}
	return fmt.Sprintf("%v..%v", message.ID(first), message.ID(last))
}
