package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/outcome"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// closeAtOnceAfter closes a client. If ctx has ended, it does not wait for messages in flight.
func closeAtOnceAfter(ctx context.Context, c *client.Client) {
	if ctx.Err() != nil {
		_ = c.Close(ctx) // the outcome of messages in flight is unknown anyway
		return
	}
	cli.CloseClient(c)
}

// sent is a published message without an outcome, with the number of its line or BODY.
type sent struct {
	client.Future
	line int
	by   *client.Publisher
}

// verdict is the kind of a message's outcome.
type verdict uint8

const (
	confirmed verdict = iota
	handed            // sent to an endpoint that confirms nothing
	unknown           // the message may be stored
	unstored          // the message is not stored, and will not be
)

// tally counts the outcomes of a run's messages.
type tally struct {
	counts [4]int             // by verdict
	lines  [4][]cli.LineRange // by verdict, ascending
	before verdict            // of the previous message
	last   int                // line of the previous message; 0 before the first
	next   int                // the first line that is neither confirmed nor handed; 0 if there is none

	store       string
	duplicates  int
	first, high message.ID
	confirmedBy map[*client.Publisher]message.ID // the last id of each
	interested  bool
	unwanted    int
	err         error // the first error
}

// awaitOutcomes waits for outcomes in order. At the first error it stops the publishing. It receives
// from way until that is closed.
func awaitOutcomes(ctx context.Context, way <-chan sent, timeout time.Duration, stop context.CancelCauseFunc, meter *cli.Meter) *tally {
	t := &tally{confirmedBy: map[*client.Publisher]message.ID{}}
	outcome.Each(ctx, way, timeout, func(one sent, receipt client.Receipt, err error) {
		t.count(cli.LineRange{First: one.line, Last: one.line}, 1, receipt, err)
		if receipt.Unwanted {
			t.unwanted++
		}
		if err == nil && receipt.ID != 0 {
			t.confirmedBy[one.by] = receipt.ID
		}
		meter.Update(func(s *cli.Step) { s.Done = uint64(one.line) })
		if err != nil && t.err == nil {
			if errors.Is(err, client.ErrUnwanted) { // the store counts the messages of the batch
				err = fmt.Errorf("in the batch that begins with line %d: %w", one.line, err)
			}
			t.err = err
			stop(err)
		}
	})
	return t
}

// count records the outcome of the next n messages, and their lines. r is the receipt of the first
// of them.
func (t *tally) count(lines cli.LineRange, n int, r client.Receipt, err error) {
	v := confirmed
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		v = unknown
	case err != nil:
		v = unstored
	case !r.Confirmed:
		v = handed
	}
	if err == nil {
		t.store, t.interested = r.Store, t.interested || r.Interested
		if r.Duplicate {
			t.duplicates += n
		}
		if r.ID != 0 {
			t.high = r.ID + message.ID(n-1)
			if t.first == 0 {
				t.first = r.ID
			}
		}
	} else if t.next == 0 {
		t.next = lines.First
	}
	t.counts[v] += n
	if n := len(t.lines[v]); n > 0 && t.before == v {
		t.lines[v][n-1].Last = lines.Last // blank lines in between belong to the range
	} else {
		t.lines[v] = append(t.lines[v], lines)
	}
	t.before, t.last = v, lines.Last
}

// published returns how many messages are stored or may be stored.
func (t *tally) published() int { return t.counts[confirmed] + t.counts[handed] + t.counts[unknown] }

func (t *tally) result(endpoint string) PubResult {
	return PubResult{
		Endpoint: endpoint, Store: t.store, Published: t.published(), Confirmed: t.counts[confirmed],
		Duplicates: t.duplicates, FirstID: t.first, LastID: t.high, Interested: t.interested, Unwanted: t.unwanted, Confirms: t.counts[handed] == 0,
	}
}

// progress returns the progress in lines of the input.
func (t *tally) progress() *cli.Progress {
	g := &cli.Progress{
		Published: t.published(), Confirmed: t.counts[confirmed], Unknown: t.counts[unknown], LastID: t.high, Confirms: t.counts[handed] == 0,
		ConfirmedLines: append([]cli.LineRange{}, t.lines[confirmed]...), UnknownLines: append([]cli.LineRange{}, t.lines[unknown]...),
		Next: t.next, Noun: "line", Handed: t.lines[handed], NotStored: t.lines[unstored],
	}
	if g.Next == 0 {
		g.Next = t.last + 1
	}
	for _, r := range slices.Concat(g.ConfirmedLines, g.Handed) {
		if r.First > g.Next {
			g.OutOfOrder = append(g.OutOfOrder, r)
		}
	}
	return g
}

// progress returns the progress, with the command that publishes the rest of the input.
func (in *pubInput) progress(endpoint string, t *tally) *cli.Progress {
	g := t.progress()
	g.Continue = in.rest(endpoint, g)
	if in.lines == nil {
		g.Noun = "BODY"
	}
	return g
}

// linesLeft returns the command that prints the lines from g.Next on, without those that are published.
func linesLeft(g *cli.Progress) string {
	if len(g.OutOfOrder) == 0 {
		return fmt.Sprintf("tail -n +%d", g.Next)
	}
	var omitted []string
	if g.Next > 1 {
		omitted = append(omitted, fmt.Sprintf("1,%dd", g.Next-1))
	}
	for _, r := range g.OutOfOrder {
		omitted = append(omitted, fmt.Sprintf("%d,%dd", r.First, r.Last))
	}
	return "sed '" + strings.Join(omitted, ";") + "'"
}

// rest returns the command that publishes the lines or BODYs that are left.
func (in *pubInput) rest(endpoint string, g *cli.Progress) string {
	pub := "perdure pub"
	if endpoint != "" { // else the flags have a subject
		pub += " " + cli.ShellQuote(endpoint)
	}
	switch {
	case in.lines == nil && g.Next > len(in.bodies):
		return "nothing; every BODY was published"
	case in.verbatim: // the flags name the file
		return pub + in.flags
	case in.lines == nil:
		for i, body := range in.bodies {
			if n := i + 1; n >= g.Next && !slices.ContainsFunc(g.OutOfOrder, func(r cli.LineRange) bool { return r.First <= n && n <= r.Last }) {
				pub += " " + cli.ShellQuote(body)
			}
		}
		return pub + in.flags
	case in.jsonl:
		pub += " --jsonl -"
	}
	file := "FILE"
	if in.file != nil {
		file = cli.ShellQuote(in.name)
	}
	if mark := string(in.head); mark == "\xff\xfe" || mark == "\xfe\xff" {
		return fmt.Sprintf("iconv -f UTF-16 -t UTF-8 %s | %s | %s%s", file, linesLeft(g), pub, in.flags)
	}
	return fmt.Sprintf("%s %s | %s%s", linesLeft(g), file, pub, in.flags)
}

// sameFlags returns the flags that the command to continue needs: all but some. It omits flags from the
// environment, because their variables still exist then.
func sameFlags(cmd *cobra.Command, but ...string) string {
	var b strings.Builder
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if _, there := f.Annotations[cli.FromVariable]; there || f.Name == "output" || slices.Contains(but, f.Name) {
			return
		}
		values, separator := []string{f.Value.String()}, " "
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		} else if f.NoOptDefVal != "" { // a switch would take its value for an argument
			separator = "="
		}
		for _, value := range values {
			fmt.Fprintf(&b, " --%s%s%s", f.Name, separator, cli.ShellQuote(value))
		}
	})
	return b.String()
}
