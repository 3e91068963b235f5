package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// pubMark is a value of --after: the last message that a store has confirmed to an earlier run.
type pubMark struct {
	endpoint string
	id       message.ID
	lineage  uint64
}

func (m pubMark) String() string { return fmt.Sprintf("%d-%x@%s", uint64(m.id), m.lineage, m.endpoint) }

func parseMarks(cmd *cobra.Command, given []string) (marks []pubMark, err error) {
	for _, text := range given {
		var m pubMark
		var numbers string
		numbers, m.endpoint, _ = strings.Cut(text, "@")
		if _, err := fmt.Sscanf(numbers, "%d-%x", (*uint64)(&m.id), &m.lineage); err != nil || m.endpoint == "" {
			return nil, cli.Usagef(cmd, "--after %q: give the value that the earlier run has printed", text)
		}
		marks = append(marks, m)
	}
	return marks, nil
}

// checkMarks returns an error if a store has lost messages that it had confirmed to an earlier run.
func (t *pubTarget) checkMarks(ctx context.Context) error {
	for _, m := range t.after {
		pub := t.publishers[m.endpoint]
		if pub == nil {
			var err error
			if pub, err = t.c.Publisher(ctx, m.endpoint); err != nil { // it ends with the client
				return err
			}
		}
		if lost, kept := pub.History().Lost(m.lineage, m.id); lost {
			return cli.Failuref("EPOCH_CHANGED", "nothing was published: the store of endpoint %s has lost the ids after %v, and the earlier run had got as far as %v; "+
				"begin at an earlier line, or see perdure cluster recover after a promotion; then omit --after", m.endpoint, kept, m.id)
		}
	}
	return nil
}

// afterFlags returns the flags with which the next run checks that the stores still have what they have confirmed. After a wrong line,
// the stores work, and the progress is as certain as that of a complete run. So such a run passes on only the marks that it got.
func (t *pubTarget) afterFlags(ctx context.Context, counted *tally, failure error) string {
	marks := map[string]pubMark{}
	for _, m := range t.after {
		marks[m.endpoint] = m
	}
	var e *client.Error
	if counted.err != nil || ctx.Err() != nil || errors.As(failure, &e) && e.Retryable {
		for endpoint, pub := range t.publishers {
			if id := counted.confirmedBy[pub]; id != 0 {
				marks[endpoint] = pubMark{endpoint, id, pub.History().Lineage}
			}
		}
	}
	var b strings.Builder
	for _, endpoint := range slices.Sorted(maps.Keys(marks)) {
		b.WriteString(" --after " + cli.ShellQuote(marks[endpoint].String()))
	}
	return b.String()
}
