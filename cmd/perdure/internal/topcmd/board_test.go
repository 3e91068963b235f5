package topcmd

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

const (
	longCluster = "payments-settlement-europe-west-primary"
	longStore   = "customer-orders-awaiting-fraud-screening-2026"
	longDurable = "warehouse-fulfilment-notification-worker-"
)

// busy returns large numbers under long names. A new leader has no rates.
func busy(leader string, rates bool) *client.Stats {
	flow := func(delivered float64, pending uint64) client.Flow {
		f := client.Flow{Pending: pending, Unacked: 12_345, Subscribers: 2, Delayed: 77, OldestAge: 9 * time.Hour, OldestDueAge: 3*time.Hour + 5*time.Minute}
		if rates {
			f.Rates = &client.Rates{Published: 1_234_567, PublishedBytes: 1 << 27, Delivered: delivered, Acknowledged: delivered}
		}
		return f
	}
	return &client.Stats{Clusters: []client.ClusterStats{{
		Name: longCluster, Leader: leader, Term: 2,
		Services: []client.ServiceLag{{Server: "s1"}, {Server: "s2"}, {Server: "s3", Entries: 4321, Bytes: 1 << 20}},
		Stores: []client.StoreStats{{Name: longStore, Flow: flow(2_000_000, 987_654_321), DurableCount: 10_000, Durables: []client.DurableStats{
			{Name: longDurable + "south", Type: "shared", Flow: flow(0.3, 900)},
			{Name: longDurable + "north", Type: "shared", Flow: flow(1500, 7)},
			{Name: "倉庫\x1b[2J", Type: "standard", Flow: flow(0, 0)},
		}}},
	}}}
}

func newBoard() *board { return &board{by: 3, fresh: cli.Freshness{Every: time.Second}} }

func match(t *testing.T, when, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			t.Errorf("%s: %s is not in\n%s", when, pattern, text)
		}
	}
}

// The screen fits, and shows no old number as a present one.
func TestFailoverOnScreen(t *testing.T) {
	for _, width := range []int{80, 220} {
		b, now := newBoard(), time.Date(2026, 3, 4, 10, 0, 0, 0, time.UTC)
		take := func(s *client.Stats, err error) {
			now = now.Add(time.Second)
			if err := b.Take(s, err, now); err != nil {
				t.Fatal(err)
			}
		}
		shows := func(when string, patterns ...string) string {
			t.Helper()
			g := b.Page(width, now)
			all := append(append(g.Head, g.Titles), g.Body...)
			for _, line := range all {
				if cli.TextWidth(line) > width || strings.Contains(line, "\x1b") || strings.HasSuffix(line, "...") {
					t.Errorf("%s: %q does not fit %d columns", when, line, width)
				}
			}
			text := strings.Join(all, "\n")
			match(t, fmt.Sprint(when, ", width ", width), text, patterns...)
			return text
		}
		take(busy("s1", true), nil)
		text := shows("at work", `PUB/S .*\*DELIV/S .*PENDING +(DELAYED +)?UNACKED +OLDEST`, `-2026 +1,234,567 .*2,000,000 .*987,654,321 +(77 +)?12,345 +3h05m`,
			`north .* 1,500 .*\n.*south .* 0\.3 `, `s1 +2 +4,321 \(1.0 MiB\) on s3`, `\(9,997 more\)`)
		if width == 220 {
			match(t, "wide", text, longStore, longDurable+"north", "REDEL/S", "DELAYED", "shared +"+longCluster)
		}
		take(&client.Stats{Clusters: []client.ClusterStats{{Name: longCluster}}}, nil)
		now = now.Add(2 * time.Second)
		if text := shows("without a leader", `NONE`, `no leader that answers, for 2s`, `-2026( +\?)+`); strings.Contains(text, "987") {
			t.Errorf("old numbers are in\n%s", text)
		}
		take(busy("s2", false), nil)
		shows("with a new leader", `new leader since 10:00:05, after s1`, `-2026( +-)+ +987,654,321`)
		now = now.Add(5 * time.Second)
		shows("while servers hang", `^NO ANSWER for 5s$`, `-2026( +\?)+`)
		take(nil, context.DeadlineExceeded)
		shows("after an error", `^NO ANSWER for 6s: `)
		take(busy("s2", true), nil)
		for range 3 {
			b.Press("right")
		}
		shows("sorted by backlog", `\*PENDING`, `south.*\n.*north`)
		b.Press("r")
		shows("reversed", `north.*\n.*south`)
		b.Press("d")
		if text := shows("folded"); strings.Contains(text, "north") {
			t.Errorf("durables are in\n%s", text)
		}
	}
}

func TestRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// top runs the command with these answers, of which nil is a failure.
		top := func(output cli.Format, failure error, answers ...*client.Stats) (string, error) {
			var out strings.Builder
			o := &options{interval: time.Second, count: len(answers) - 1}
			err := repeat(t.Context(), &cli.Program{Stdout: &out}, o, func(context.Context) (s *client.Stats, err error) {
				if s, answers = answers[0], append(answers[1:], nil); s == nil {
					err = failure
				}
				return s, err
			}, newBoard(), output)
			return out.String(), err
		}
		text, err := top(cli.FormatTable, nil, busy("s1", false), busy("s1", true))
		if match(t, "table", text, "^"+longStore+" +"+longDurable+"north +- +- +1,500 "); err != nil || strings.Count(text, "PENDING") != 1 {
			t.Errorf("%v, printed\n%s", err, text)
		}
		text, err = top(cli.FormatJSON, context.DeadlineExceeded, busy("s1", false), nil, busy("s2", true), nil)
		if match(t, "JSON", text, `\A\{"time":"[^"]+","error":\{"reason":"TIMEOUT".*\n.*"leader":"s2".*north.*south.*\n.*"error".*\n\z`); err == nil {
			t.Error("the last question has failed, and the command has not")
		}
		if _, err = top(cli.FormatTable, client.ErrUnsupported, nil, nil, nil); !errors.Is(err, client.ErrUnsupported) {
			t.Errorf("a lasting error: %v", err)
		}
	})
}
