package cli

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestMeterFitsTheTerminal(t *testing.T) {
	long := "checking /backups/2026-11-22/payments-settlement-europe-west-primary.state"
	for _, c := range []struct {
		reading
		narrow, wide string
	}{{
		reading{Step: Step{What: "importing", Done: 350_000, Total: 1_000_000, Noun: "line"}, rate: 41_200},
		"importing [####---------]  35%  350,000 of 1,000,000 lines, 41,200/s, 16s left",
		"importing [###########----------------------]  35%  350,000 of 1,000,000 lines, 41,200/s, 16s left",
	}, {
		reading{Step: Step{What: long, Done: 1 << 30, Total: 4 << 30}, rate: 10 << 20},
		"checking ...mary.state [###----------]  25%  10 MiB/s, 5m08s left",
		Shorten(long, 49) + " [########-------------------------]  25%  1.0 GiB of 4.0 GiB, 10 MiB/s, 5m08s left",
	}, {
		reading{Step: Step{What: "publishing", Done: 2750, Noun: "line"}, elapsed: 41 * time.Second, still: 12 * time.Second, rate: 3},
		"| publishing  41s, 2,750 lines, no progress for 12s",
		"| publishing  41s, 2,750 lines, no progress for 12s",
	}, {
		reading{Step: Step{What: "saved\x1b", Done: 9, Total: 8, Noun: "message"}},
		`saved\x1b [#############] 100%  9 of 8 messages, finishing`,
		`saved\x1b [#################################] 100%  9 of 8 messages, finishing`,
	}} {
		if got := c.text(79); got != c.narrow {
			t.Errorf("80 columns:\n%s, want\n%s", got, c.narrow)
		}
		if got := c.text(199); got != c.wide {
			t.Errorf("200 columns:\n%s, want\n%s", got, c.wide)
		}
		c.Note = strings.Repeat("倉庫 ", 60)
		for width := 1; width < 250; width++ {
			if got := c.text(width); TextWidth(got) > width {
				t.Errorf("width %d: %q", width, got)
			}
		}
	}
}

// A meter appears after a second, gives way to other output, and leaves nothing behind.
func TestMeterSharesTheTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var terminal strings.Builder
		line := &statusLine{terminal: &terminal, width: func() int { return 80 }}
		out := &sharedWriter{line: line, w: &terminal}
		// after returns what the terminal gets within a time.
		after := func(d time.Duration) string {
			time.Sleep(d)
			synctest.Wait()
			defer terminal.Reset()
			return terminal.String()
		}
		m := line.meter(Step{What: "saved", Total: 1000, Noun: "message"})
		if got := after(900 * time.Millisecond); got != "" {
			t.Errorf("quick work shows %q", got)
		}
		var got string
		for i := range uint64(20) {
			m.Update(func(s *Step) { s.Done = 500 + 10*i }) // it resumes at 500
			got = after(redrawEvery)
		}
		if !strings.HasSuffix(got, "690 of 1,000 messages, 80/s, 4s left"+clearRest) {
			t.Errorf("work shows %q", got)
		}
		if got := after(4 * time.Second); !strings.Contains(got, "no progress for 3s") {
			t.Errorf("a stall shows %q", got)
		}
		fmt.Fprint(out, "Continue? ")
		if got := after(time.Minute); got != ClearLine+"Continue? " {
			t.Errorf("a question shows %q", got)
		}
		line.answered()
		if got := after(2 * time.Second); !strings.Contains(got, "saved") {
			t.Errorf("after the answer: %q", got)
		}
		m.End()
		if got := after(time.Minute); got != ClearLine {
			t.Errorf("the end shows %q", got)
		}
		fmt.Fprint(out, ClearLine+strings.Repeat("x", 100))
		if got := after(0); len(got) != len(ClearLine)+79 {
			t.Errorf("a command's own line is %q", got)
		}
		fmt.Fprint(out, ClearLine)
		fmt.Fprintln(&sharedWriter{line: line, w: &strings.Builder{}, pipe: true}, "for a pager")
		defer line.meter(Step{What: "exporting"}).End()
		if got := after(time.Minute); got != ClearLine {
			t.Errorf("beside a pager: %q", got)
		}
	})
}

func TestNoMeterWithoutTerminal(t *testing.T) {
	var errs strings.Builder
	p, _ := NewProgram(nil, nil, &errs, &errs, []string{"COLUMNS=80"})
	if m := p.Meter(Step{}); m != nil || p.Width() != 0 {
		t.Errorf("meter %v, width %d", m, p.Width())
	}
}
