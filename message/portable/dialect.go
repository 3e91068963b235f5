package portable

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/message"
)

// Dialect says how to read what has two meanings. With the zero value, a Reader refuses such text.
type Dialect struct {
	Quotes      Quotes
	Backslashes Backslashes
	// RoundDecimals lets a number become the nearest float64, although it loses digits.
	RoundDecimals bool
}

// Quotes says what a quote at the beginning of a cell means. If it is empty, the quote encloses the
// cell, unless that may join rows.
type Quotes string

// The meanings of quotes.
const (
	QuotesEnclose Quotes = "enclose" // as in RFC 4180
	QuotesText    Quotes = "text"    // each line is a row
)

// Backslashes says what a backslash means in a cell. If it is empty, the backslash is
// text, unless the cell has no quotes and it may be an escape of a database.
type Backslashes string

// The meanings of backslashes.
const (
	BackslashesEscape Backslashes = "escape" // as PostgreSQL's COPY writes them: \N is no value, and \n a line break
	BackslashesText   Backslashes = "text"
)

// Validate reports the settings that do not exist.
func (d Dialect) Validate() error {
	var errs []error
	if !slices.Contains([]Quotes{"", QuotesEnclose, QuotesText}, d.Quotes) {
		errs = append(errs, fmt.Errorf("quotes %q: it must be enclose or text", d.Quotes))
	}
	if !slices.Contains([]Backslashes{"", BackslashesEscape, BackslashesText}, d.Backslashes) {
		errs = append(errs, fmt.Errorf("backslashes %q: it must be escape or text", d.Backslashes))
	}
	return errors.Join(errs...)
}

// SetDialect says how to read what has two meanings. Call it before Next.
func (r *Reader) SetDialect(d Dialect) { r.dialect = d }

// encloses reports whether quotes can enclose a cell.
func (r *Reader) encloses() bool { return r.format == CSV && r.dialect.Quotes != QuotesText }

var quote = []byte(`"`)

// withoutTextQuotes prepares a line for the search of its separators.
func (r *Reader) withoutTextQuotes(line []byte) []byte {
	if r.encloses() || line == nil {
		return line
	}
	return bytes.ReplaceAll(line, quote, []byte("'"))
}

// badQuote returns an error about a quote, which may be text.
func (r *Reader) badQuote(at int, format string, args ...any) *Error {
	return r.mayBeText(r.wrong(at, fmt.Errorf("%w: %s", message.ErrValue, fmt.Sprintf(format, args...))))
}

// mayBeText adds the remedy to an error about a quote, unless the user has said what quotes mean.
func (r *Reader) mayBeText(wrong *Error) *Error {
	if r.dialect.Quotes == "" {
		wrong.Try = TryQuotesText
	}
	return wrong
}

// joinedRows returns an error if the lines of a record may be rows of their own, with quotes that are text.
func (r *Reader) joinedRows(record []byte) error {
	if r.dialect.Quotes != "" || r.exported {
		return nil
	}
	for _, c := range r.cells {
		if !r.spansRows(c, record) {
			continue
		}
		first, last := r.Line()
		wrong := r.wrong(c.at, fmt.Errorf("%w: the quote that begins this cell joins lines %d to %d into one row, but they may be rows of their own",
			message.ErrValue, first, last))
		wrong.Try = TryQuotes
		return wrong
	}
	return nil
}

// spansRows reports whether a cell may reach from one row to the same column of a later one.
func (r *Reader) spansRows(c cell, record []byte) bool {
	if !c.quoted || lineEnd(c.text) < 0 {
		return false
	}
	separator, inRow := []byte{r.separator}, len(r.columns)-1
	if bytes.Count(c.text, separator) < inRow {
		return false
	}
	if r.separator != ',' && r.separator != ';' {
		return true // databases write such files without quotes
	}
	// Here quotes are the rule, so only lines that all fit the columns raise a doubt.
	if inRow == 0 || bytes.Contains(c.text, quote) { // a doubled quote shows that the writer knows that rule
		return false
	}
	for line := range bytes.FieldsFuncSeq(record, func(c rune) bool { return c == '\r' || c == '\n' }) {
		if bytes.Count(line, separator) != inRow {
			return false
		}
	}
	return true
}

// null is what databases write for no value.
const null = `\N`

// escapes has the characters that PostgreSQL and MySQL write after a backslash, and what they stand for.
var escapes = map[byte]byte{'\\': '\\', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// unescaped returns the text of a cell. It is empty if the cell has no value.
func (r *Reader) unescaped(c cell) ([]byte, *Error) {
	if r.dialect.Backslashes == BackslashesText || bytes.IndexByte(c.text, '\\') < 0 {
		return c.text, nil
	}
	asked := r.dialect.Backslashes == BackslashesEscape
	if c.quoted && !asked {
		return c.text, nil
	}
	if c.quoted && string(c.text) == null { // databases quote it to tell it from no value
		return c.text, nil
	}
	text, valid := unescape(c.text)
	var doubt string
	switch {
	case asked && valid:
		return text, nil
	case asked:
		return nil, r.wrong(c.at, valueProblem(c.text, `a backslash is not one of the escapes \\, \b, \f, \n, \r, \t and \v; write two backslashes for one`))
	case r.exported || !valid:
		return c.text, nil
	case string(c.text) == null:
		doubt = `\N may be text, or the null of a database`
	case r.separator == '\t':
		doubt = fmt.Sprintf("the backslashes of %#.80q may be text, or the escapes of a database", c.text)
	default:
		return c.text, nil
	}
	wrong := r.wrong(c.at, fmt.Errorf("%w: %s", message.ErrValue, doubt))
	wrong.Try = TryBackslashes
	return nil, wrong
}

// unescape replaces the escapes of a cell. valid is false if a backslash begins none.
func unescape(cell []byte) (text []byte, valid bool) {
	if string(cell) == null {
		return nil, true
	}
	for {
		before, after, found := bytes.Cut(cell, []byte(`\`))
		text = append(text, before...)
		if !found {
			return text, true
		}
		if len(after) == 0 || escapes[after[0]] == 0 {
			return nil, false
		}
		text, cell = append(text, escapes[after[0]]), after[1:]
	}
}
