package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/perdure/perdure/message"
)

// LineRange is a range of input lines or BODYs, both ends included.
type LineRange struct {
	First int `json:"first"`
	Last  int `json:"last"`
}

func (r LineRange) String() string {
	if r.First == r.Last {
		return fmt.Sprint(r.First)
	}
	return fmt.Sprintf("%d to %d", r.First, r.Last)
}

// PartialError is the error of a run that may have published a part of its messages.
type PartialError struct {
	Err      error
	Progress *Progress
}

func (e *PartialError) Error() string { return e.Err.Error() }

func (e *PartialError) Unwrap() error { return e.Err }

// Progress says how far a pub or an import came before it failed.
type Progress struct {
	Published int        `json:"published"`
	Confirmed int        `json:"confirmed"`
	Unknown   int        `json:"unknown"`
	LastID    message.ID `json:"last_id"`
	Confirms  bool       `json:"confirms"`

	ConfirmedLines []LineRange `json:"confirmed_lines"`
	UnknownLines   []LineRange `json:"unknown_lines"`
	Next           int         `json:"next_line"` // the line with which to continue
	Continue       string      `json:"go_on"`     // a command

	Noun       string      `json:"-"` // the unit of the numbers
	Resumes    bool        `json:"-"` // continuing uses the same publisher session
	Handed     []LineRange `json:"-"` // sent to an endpoint that confirms nothing
	NotStored  []LineRange `json:"-"`
	OutOfOrder []LineRange `json:"-"` // confirmed or handed lines behind Next
}

// Print prints the progress as text. wrong says that the input has an error, which the user must
// correct before the command continues.
func (g *Progress) Print(w io.Writer, wrong bool) {
	fmt.Fprintf(w, "  published %s, confirmed %s%s\n", CountOf(g.Published, "message"), Grouped(g.Confirmed), g.first())
	if len(g.Handed) > 0 {
		fmt.Fprintf(w, "  the endpoint confirms nothing (publisher_mode: noconfirm); handed to it: %s\n", g.list(g.Handed))
	}
	if g.Unknown > 0 {
		fmt.Fprintf(w, "  unknown whether stored: %s\n", g.list(g.UnknownLines))
	}
	if len(g.NotStored) > 0 {
		fmt.Fprintf(w, "  not stored: %s\n", g.list(g.NotStored))
	}
	first := ""
	if wrong {
		first = "correct the input, then "
	}
	fmt.Fprintf(w, "  %scontinue with: %s\n", first, g.Continue)
	if len(g.OutOfOrder) > 0 {
		fmt.Fprintf(w, "  that omits the later ones that are published: %s\n", g.list(g.OutOfOrder))
	}
	if g.Unknown > 0 && !g.Resumes {
		fmt.Fprintln(w, "  messages with an unknown outcome may then be stored twice: another run is another publisher")
	}
}

// first lists the confirmed lines. It says so if they are the first lines of the input.
func (g *Progress) first() string {
	switch {
	case g.Confirmed == 0:
		return ""
	case len(g.OutOfOrder) > 0:
		return ": " + g.list(g.ConfirmedLines)
	}
	return fmt.Sprintf(": the first %s, %s", Grouped(g.Confirmed), g.list(g.ConfirmedLines))
}

func (g *Progress) list(ranges []LineRange) string {
	noun := g.Noun
	if noun == "line" && (len(ranges) > 1 || ranges[0].First != ranges[0].Last) {
		noun = "lines"
	}
	return noun + " " + strings.Join(namesOf(ranges, LineRange.String), ", ")
}
