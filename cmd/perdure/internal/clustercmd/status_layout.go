package clustercmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// layout prints sentences and tables so that they fit a terminal. With width 0, it prints them in
// full, for other programs.
type layout struct {
	w       io.Writer
	width   int
	omitted []string // titles of columns for which there was no room
}

// say prints a line, which may begin with an empty one.
func (l *layout) say(format string, args ...any) {
	for line := range strings.SplitSeq(usertext.ShownLines(fmt.Sprintf(format, args...)), "\n") {
		fmt.Fprintln(l.w, strings.Join(cli.Wrap(line, l.width), "\n"))
	}
}

func (l *layout) table(columns []cli.Column, rows [][]any) {
	lines, omitted := cli.NewTable(columns, rows).Lines(l.width)
	fmt.Fprintln(l.w, strings.Join(lines, "\n"))
	for _, title := range omitted {
		if !slices.Contains(l.omitted, title) {
			l.omitted = append(l.omitted, title)
		}
	}
}

// end names the columns that are missing.
func (l *layout) end() {
	if len(l.omitted) > 0 {
		l.say("\nno room for: %s (| cat shows all)", strings.Join(l.omitted, ", "))
	}
}
