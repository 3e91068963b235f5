package clustercmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// watchEvery is the time between two looks of status --watch.
const watchEvery = time.Second

// liveStatus is the status on a terminal. It implements [cli.View].
type liveStatus struct {
	fresh  cli.Freshness
	status *StatusView // nil before the first answer
	width  int         // of lines
	lines  []string
}

// Take implements [cli.View].
func (s *liveStatus) Take(status *client.Status, err error, now time.Time) error {
	if s.fresh.Take(err, now); err == nil {
		view := viewOf(status)
		s.status, s.lines = &view, nil
	}
	return nil
}

// Press implements [cli.View].
func (*liveStatus) Press(string) {}

// Page implements [cli.View].
func (s *liveStatus) Page(width int, now time.Time) cli.Page {
	var g cli.Page
	if warning := s.fresh.Warning(now); warning != "" {
		g.Head = cli.Wrap(warning, width)
		g.Head = g.Head[:min(len(g.Head), 4)]
		if s.status != nil {
			g.Head = append(g.Head, "this was the status at "+s.fresh.Answered().Format(time.TimeOnly)+":", "")
		}
	}
	if len(g.Head) == 0 {
		g.Head = noLeaderLine(s.status, width)
	}
	if s.status != nil && (s.lines == nil || s.width != width) {
		var text strings.Builder
		printStatus(&text, *s.status, width)
		s.width, s.lines = width, strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
	}
	g.Body = s.lines
	return g
}

// noLeaderLine returns a line that names the clusters without a working leader, if there are any. The
// clusters themselves may be below the end of the screen.
func noLeaderLine(v *StatusView, width int) []string {
	var names []string
	for _, c := range v.Clusters {
		if !slices.ContainsFunc(v.Servers, func(s ServerStatusView) bool { return s.Name == c.Leader && s.Up }) {
			names = append(names, c.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{cli.Cut("NO LEADER: "+strings.Join(names, ", "), width), ""}
}

// statusPrinter prints a status again and again, for a file or another program.
type statusPrinter struct {
	out, errs io.Writer // text for people is escaped before it is written
	output    cli.Format
	shown     []byte // without what changes all the time
	trouble   string
}

func newStatusPrinter(p *cli.Program, output cli.Format) *statusPrinter {
	return &statusPrinter{out: cli.Unescaped(p.Stdout), errs: p.Stderr, output: output}
}

// show prints a status if it has changed, not counting the counters of the processes and the ages of links and messages.
func (s *statusPrinter) show(view StatusView) error {
	text, err := statusText(view, s.output, 0)
	if err != nil {
		return err
	}
	view.Servers = append([]ServerStatusView{}, view.Servers...)
	for i := range view.Servers {
		view.Servers[i].Process = nil
	}
	view.Links = slices.Clone(view.Links)
	for i := range view.Links {
		l := &view.Links[i]
		l.OldestAge, l.ErrorAge, l.FailingFor = 0, 0, 0
	}
	view.Clusters = withoutAges(view.Clusters)
	lasting, err := statusText(view, s.output, 0)
	if err != nil || bytes.Equal(lasting, s.shown) && s.trouble == "" {
		return err
	}
	if s.shown != nil && s.output == cli.FormatTable {
		text = append([]byte("\n"), text...)
	}
	s.shown, s.trouble = lasting, ""
	_, err = s.out.Write(text)
	return err
}

// withoutAges returns a copy of clusters in which no durable has an age.
func withoutAges(clusters []ClusterStatusView) []ClusterStatusView {
	clusters = slices.Clone(clusters)
	for i := range clusters {
		stores := slices.Clone(clusters[i].Stores)
		clusters[i].Stores = stores
		for j := range stores {
			stores[j].Durables = slices.Clone(stores[j].Durables)
			for k := range stores[j].Durables {
				stores[j].Durables[k].OldestDue = 0
			}
		}
	}
	return clusters
}

// fail shows that no status came. It shows each reason once.
func (s *statusPrinter) fail(why error) {
	text := cli.Describe(why).Message
	if text == s.trouble {
		return
	}
	s.trouble = text
	fmt.Fprintln(s.errs, "perdure:", usertext.Shown(text))
}

// watchStatus shows the status whenever it changes, until ctx ends.
func watchStatus(ctx context.Context, s *statusPrinter, ask func(context.Context) (*client.Status, error)) error {
	for {
		status, err := ask(ctx)
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return nil // as the user wants it
		case err != nil:
			s.fail(err)
		default:
			if err := s.show(viewOf(status)); err != nil {
				return err
			}
		}
		if !cli.Sleep(ctx, watchEvery) {
			return nil
		}
	}
}
