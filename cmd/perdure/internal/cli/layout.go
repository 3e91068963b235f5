package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/perdure/perdure/internal/usertext"
)

// TextWidth returns the number of columns that a line takes on a terminal.
func TextWidth(line string) int {
	width := 0
	for _, r := range line {
		width += text.RuneWidth(r)
	}
	return width
}

// ellipsis marks omitted text. Every terminal can show it.
const ellipsis = "..."

// head returns the longest beginning of a line that fits a width.
func head(line string, width int) string {
	for i, r := range line {
		if width -= text.RuneWidth(r); width < 0 {
			return line[:i]
		}
	}
	return line
}

// Cut omits the end of a line that is wider than width. Width 0 means any width.
func Cut(line string, width int) string {
	switch {
	case width <= 0 || TextWidth(line) <= width:
		return line
	case width <= len(ellipsis):
		return head(line, width)
	}
	return head(line, width-len(ellipsis)) + ellipsis
}

// Shorten omits the middle of a name that is wider than width, because names often differ only
// at their ends.
func Shorten(name string, width int) string {
	if TextWidth(name) <= width || width < len(ellipsis)+2 {
		return Cut(name, width)
	}
	begin := head(name, (width-len(ellipsis))/2)
	end := []rune(name)
	slices.Reverse(end)
	end = []rune(head(string(end), width-len(ellipsis)-TextWidth(begin)))
	slices.Reverse(end)
	return begin + ellipsis + string(end)
}

// ShortName shortens a name for a sentence on a terminal. Width 0 means any width.
func ShortName(name string, width int) string {
	if width <= 0 {
		return name
	}
	return Shorten(name, max(width/3, roomyName))
}

// Wrap breaks a line at spaces into lines that fit a width. The further lines are indented by two
// more spaces than the first one. Width 0 means any width.
func Wrap(line string, width int) []string {
	const most = 8 // a deeper indentation leaves too little room
	indent := strings.Repeat(" ", min(len(line)-len(strings.TrimLeft(line, " "))+2, most, width/4))
	var lines []string
	for width > 0 && TextWidth(line) > width {
		first := head(line, width)
		if at := strings.LastIndexByte(head(line, width+1), ' '); at > len(indent) {
			first = line[:at]
		}
		if len(first) <= len(indent) {
			break // the terminal is narrower than a character
		}
		lines = append(lines, strings.TrimRight(first, " "))
		line = indent + strings.TrimLeft(line[len(first):], " ")
	}
	return append(lines, line)
}

// Column is a column of a [Table].
type Column struct {
	Title   string
	Right   bool // it has numbers, which are aligned at the right
	Elastic bool // it has names, which may be shortened
	// Spare is the order in which columns are omitted for lack of room: the highest first, 0 never.
	Spare int
}

// Table is a table that fits itself to a terminal.
type Table struct {
	Columns []Column
	Rows    [][]string // a row may lack the last cells
}

const (
	columnGap = 2
	// A table shortens names to roomyName before it omits columns, and to tightName afterwards.
	roomyName = 22
	tightName = 8
)

// NewTable returns a table whose cells are the texts of values.
func NewTable(columns []Column, rows [][]any) *Table {
	t := &Table{Columns: columns}
	for _, row := range rows {
		t.Rows = append(t.Rows, namesOf(row, func(v any) string { return fmt.Sprint(v) }))
	}
	return t
}

// PrintTable prints rows in full under a header. It draws no frames, so that other programs can cut the
// columns.
func PrintTable(w io.Writer, header []string, rows [][]any) {
	columns := make([]Column, len(header))
	for i, title := range header {
		columns[i].Title = usertext.Shown(title)
	}
	lines, _ := NewTable(columns, rows).Lines(0)
	fmt.Fprintln(w, strings.Join(lines, "\n"))
}

// Lines returns the header and the rows, and the titles of the columns that it has omitted. No
// line is wider than width. Width 0 means any width. Lines escapes the cells.
func (t *Table) Lines(width int) (lines, omitted []string) {
	rows := make([][]string, len(t.Rows)+1)
	natural := make([]int, len(t.Columns))
	for r := range rows {
		rows[r] = make([]string, len(t.Columns))
		for i, c := range t.Columns {
			if r == 0 {
				rows[r][i] = strings.ToUpper(c.Title)
			} else if i < len(t.Rows[r-1]) {
				rows[r][i] = usertext.Shown(t.Rows[r-1][i])
			}
			natural[i] = max(natural[i], TextWidth(rows[r][i]))
		}
	}
	widths := t.fit(natural, width)
	for i, c := range t.Columns {
		if widths[i] == 0 {
			omitted = append(omitted, c.Title)
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			if widths[i] == 0 {
				continue
			}
			cell = Shorten(cell, widths[i])
			pad := strings.Repeat(" ", widths[i]-TextWidth(cell))
			if t.Columns[i].Right {
				cell, pad = pad+cell, ""
			}
			line.WriteString(cell + pad + strings.Repeat(" ", columnGap))
		}
		lines = append(lines, Cut(strings.TrimRight(line.String(), " "), width))
	}
	return lines, omitted
}

// fit returns the width of each column, or 0 if there is no room for it.
func (t *Table) fit(natural []int, width int) []int {
	if width <= 0 {
		return natural
	}
	kept := slices.Clone(natural)
	// limited returns the widths if no name is wider than limit, and whether they fit.
	limited := func(limit int) ([]int, bool) {
		widths, sum := slices.Clone(kept), -columnGap
		for i, c := range t.Columns {
			if c.Elastic {
				widths[i] = min(widths[i], max(limit, len(c.Title)))
			}
			if widths[i] > 0 {
				sum += widths[i] + columnGap
			}
		}
		return widths, sum <= width
	}
	for _, fits := limited(roomyName); !fits; _, fits = limited(roomyName) {
		next, spare := -1, 0
		for i, c := range t.Columns {
			if kept[i] > 0 && c.Spare > spare {
				next, spare = i, c.Spare
			}
		}
		if next < 0 {
			break
		}
		kept[next] = 0
	}
	for limit := max(min(slices.Max(natural), width), tightName); ; limit-- {
		if widths, fits := limited(limit); fits || limit == tightName {
			return widths
		}
	}
}
