package benchcmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// barWidth leaves room for the rest of a line of progress in 80 columns.
const barWidth = 10

// progress shows on a terminal how far the runs of a command are. Its methods are called one after
// the other.
type progress struct {
	terminal    io.Writer // nil if standard error is not one
	done, total int       // runs of all loads
	began       time.Time // the first run
	ended       time.Time // the last finished run
}

func newProgress(p *cli.Program, runs int) *progress {
	g := &progress{total: runs, began: time.Now()}
	if cli.IsTerminal(p.Stderr) {
		g.terminal = p.Stderr
	}
	return g
}

// show replaces the line of progress.
func (g *progress) show(load bench.Load, at bench.Progress) {
	if g.terminal != nil {
		fmt.Fprint(g.terminal, cli.ClearLine+g.text(load, at, time.Now()))
	}
}

// finish counts a run, and removes the line.
func (g *progress) finish() {
	g.done, g.ended = g.done+1, time.Now()
	if g.terminal != nil {
		fmt.Fprint(g.terminal, cli.ClearLine)
	}
}

// text returns the line. The bar shows all runs, and finished runs give the time that is left.
func (g *progress) text(load bench.Load, at bench.Progress, now time.Time) string {
	var run float64 // the finished share of this run
	switch {
	case at.Phase != bench.PhaseMeasure:
	case load.Count > 0:
		run = float64(at.Messages) / float64(load.Count)
	case load.Duration > 0:
		run = float64(at.Elapsed) / float64(load.Duration)
	}
	var text string
	if g.total > 1 || run > 0 {
		full := int(barWidth * (float64(g.done) + min(run, 1)) / float64(g.total))
		text = "[" + strings.Repeat("#", full) + strings.Repeat("-", barWidth-full) + "] "
	}
	if g.total > 1 {
		text += fmt.Sprintf("run %d of %d", g.done+1, g.total)
		if g.done > 0 {
			each := g.ended.Sub(g.began) / time.Duration(g.done)
			left := each*time.Duration(g.total-g.done) - min(now.Sub(g.ended), each)
			text += fmt.Sprintf(", %v left", max(left.Round(time.Second), time.Second))
		}
		text += ": "
	}
	text += at.Phase
	if at.Elapsed > 0 {
		text += " " + at.Elapsed.Round(time.Second).String()
	}
	if at.Messages > 0 {
		text += ", " + whole(at.MsgsPerSec) + " messages/s"
	}
	return text
}
