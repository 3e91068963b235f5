package portable

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// Reader reads messages from text. It is not safe for concurrent use.
type Reader struct {
	saved     *bufio.Reader // the source, until the first record
	in        *bufio.Reader // its text
	format    Format
	dialect   Dialect
	exported  bool     // the columns are those of an export, so quotes and backslashes mean what a Writer means
	separator byte     // of cells; 0 until it is known
	tabbed    bool     // the name of the file says that tabs separate cells
	spaced    bool     // a space follows each separator, and belongs to no cell
	head      []byte   // the line with the names of the columns, without its end
	columns   []column // nil until that line was read
	cells     []cell
	numbered  string // the warning that the names of the columns seem to be values
	footer    string // the warning that the last row seems to be a footer
	fitted    bool   // a row had a cell for each column, so the line with their names is not a title
	content   []byte // memory for the content of cells

	raw   []byte // the text that was read for the last message
	began int    // of the record, in raw
	line  int    // of its first byte
	next  int    // of the byte that follows
	ahead *ahead // a record that was read already
	limit int    // maxRecord, or less in tests
}

// ahead is a record in raw that was read before its turn.
type ahead struct {
	began, line int
	err         error
}

// NewReader returns a reader of a format.
func NewReader(in io.Reader, f Format) *Reader {
	saved := bufio.NewReaderSize(in, 64<<10)
	return &Reader{saved: saved, in: bufio.NewReaderSize(usertext.NewReader(saved), 64<<10), format: f, next: 1, limit: maxRecord}
}

// SetSeparator sets the character that separates the cells of CSV. Without it, the
// reader detects the separator.
func (r *Reader) SetSeparator(c byte) { r.separator = c }

// SetFileName gives the detection of the separator a hint: .tsv and .tab stand for tabs.
func (r *Reader) SetFileName(name string) { r.tabbed = namesTabs(name) }

// Line returns the numbers of the first and the last line of the last record.
func (r *Reader) Line() (first, last int) { return r.line, max(r.line, r.next-1) }

// Raw returns the bytes that were read for the last message, until the next call of
// Next: the record and any text before it that holds no message. Concatenated, the
// results of Raw are all that was read so far. UTF-16 is converted to UTF-8.
func (r *Reader) Raw() []byte { return r.raw }

// Next returns the next message, or io.EOF. The message shares no memory with the
// reader. An error about the text is an *Error; after it, Next may be called again
// for the following record.
func (r *Reader) Next() (*message.Message, error) {
	r.raw = r.raw[:0]
	if r.format == CSV && r.columns == nil {
		if err := r.readHead(); err != nil {
			return nil, err
		}
	}
	for {
		if err := r.record(); err != nil {
			return nil, err
		}
		record := r.raw[r.began:]
		if len(bytes.TrimSpace(record)) == 0 {
			continue
		}
		if r.format != CSV {
			return r.object(record)
		}
		if m, err := r.row(record); m != nil || err != nil {
			return m, err
		}
	}
}

// object makes a message from a line.
func (r *Reader) object(line []byte) (*message.Message, error) {
	line = bytes.TrimRight(line, "\r\n")
	if r.format == Lines {
		return &message.Message{Body: bytes.Clone(line)}, nil
	}
	from := message.FromRecord
	if r.format == Objects {
		from = message.FromJSON
	}
	m, err := from(line)
	if r.isLostLetter(err) {
		m, err = letterFromRecord(line)
	}
	if err != nil {
		return nil, r.explain(line, r.wrong(0, err))
	}
	if at, err := r.exactLine(line); err != nil {
		return nil, r.wrong(at, err)
	}
	return m, nil
}

// arrayAdvice is for JSON arrays, which are not JSON Lines.
const arrayAdvice = "; this is a JSON array, and an object a line is wanted: convert it with jq -c '.[]'"

// newerAdvice is for an unknown member or column of an export. An export has no version, and users may edit it.
const newerAdvice = "; if a later version has exported this file, upgrade this program"

// isExported reports whether a line has the members that only an export has together.
func isExported(line []byte) bool {
	var has struct{ ID, Fields, Headers json.RawMessage }
	return json.Unmarshal(line, &has) == nil && has.ID != nil && has.Fields != nil && has.Headers != nil
}

// explain describes what the text of a line seems to be, if it is not a message.
func (r *Reader) explain(line []byte, wrong *Error) *Error {
	var syntax *message.SyntaxError
	_ = errors.As(wrong.Err, &syntax)
	valid := utf8.Valid(line) && json.Valid(line)
	if _, err := message.FromJSON(line); valid && err != nil {
		wrong.Try = TryLines
	}
	switch begins := bytes.TrimLeft(line, " \t"); {
	case errors.Is(wrong.Err, message.ErrForeign):
		wrong.Try = cmp.Or(wrong.Try, TryObjects)
		if isExported(line) {
			wrong.Err = fmt.Errorf("%w%s", wrong.Err, newerAdvice)
		}
	case errors.Is(wrong.Err, message.ErrUTF8):
		// the error of wrong is sufficient
	case begins[0] == '[':
		wrong.Err = fmt.Errorf("%w%s", wrong.Err, arrayAdvice)
	case valid:
	case begins[0] != '{':
		wrong.Try = TryCSV
	case syntax != nil && syntax.Offset >= len(bytes.TrimRight(line, " \t")):
		wrong.Err = fmt.Errorf("%w; the object does not end on its line: if the file is whole, convert it with jq -c '.'", wrong.Err)
	}
	return wrong
}

// wrong returns an error about the record, at a position in bytes from its beginning.
func (r *Reader) wrong(at int, err error) *Error {
	var syntax *message.SyntaxError
	if errors.As(err, &syntax) && r.format != CSV {
		at += syntax.Offset
		err = &located{syntax}
	}
	if record := r.raw[r.began:]; errors.Is(err, message.ErrUTF8) && !utf8.Valid(record) {
		err = fmt.Errorf("%w; save the file as UTF-8", err)
	}
	before := r.raw[r.began:min(r.began+at, len(r.raw))]
	lines := bytes.Count(before, []byte{'\n'})
	wrong := &Error{Line: r.line + lines, Column: at - bytes.LastIndexByte(before, '\n'), Err: err}
	if errors.Is(err, errRounded) {
		wrong.Try = TryRounding
	}
	return wrong
}

// located is a syntax error without its position, because the text before it names the
// position.
type located struct{ err *message.SyntaxError }

func (e *located) Error() string {
	if e.err.Member == "" {
		return e.err.Problem
	}
	return fmt.Sprintf("in %q: %s", e.err.Member, e.err.Problem)
}

func (e *located) Unwrap() error { return e.err }

// byteOrderMark is a mark that some programs put before text. Concatenated files have
// it in the middle, too.
var byteOrderMark = []byte("\xef\xbb\xbf")

// record appends the next record to raw. That is a line, or in CSV all lines that
// belong to the record.
func (r *Reader) record() error {
	if a := r.ahead; a != nil {
		r.began, r.line, r.ahead = a.began, a.line, nil
		return a.err
	}
	if r.saved != nil { // the checksums of an import include the mark
		if first, _ := r.saved.Peek(len(byteOrderMark)); bytes.Equal(first, byteOrderMark) { // the next read returns the error
			r.raw = append(r.raw, byteOrderMark...)
		}
		r.saved = nil
	}
	at, quoted := len(r.raw), false
	r.began, r.line = at, r.next
	for {
		began := len(r.raw)
		err := r.readLine(at)
		switch {
		case err == io.EOF && len(r.raw) == at:
			return io.EOF
		case err != nil && err != io.EOF:
			return err
		}
		if r.next == 1 && bytes.IndexByte(r.raw[at:], 0) >= 0 { // later records may have any text
			return &Error{Line: 1, Err: usertext.ErrNotText}
		}
		if bytes.HasPrefix(r.raw[at:], byteOrderMark) {
			r.began = at + len(byteOrderMark)
		}
		if r.encloses() {
			quoted = endsInQuotes(r.raw[r.began:], max(began-r.began, 0), quoted, r.separator)
		}
		if !quoted {
			r.next++
			return nil
		}
		if err == io.EOF {
			return r.mayBeText(&Error{Line: r.line, Err: errors.New("a cell in quotes is not closed")})
		}
		if r.raw[len(r.raw)-1] == '\n' {
			r.next++
		}
	}
}

// readLine appends the next line, with its end, to raw. The end is \n, \r, or several
// \r before one \n, which some programs write when they convert a text twice. The
// record that began at offset at must not exceed the limit.
func (r *Reader) readLine(at int) error {
	for {
		if _, err := r.in.Peek(1); err != nil {
			return err
		}
		there, _ := r.in.Peek(r.in.Buffered())
		end := lineEnd(there)
		if end >= 0 {
			there = there[:end+1]
		}
		r.raw = append(r.raw, there...)
		_, _ = r.in.Discard(len(there)) // it is in the buffer
		if len(r.raw)-at > r.limit {
			err := fmt.Errorf("%w: the record is longer than %d bytes", message.ErrTooLarge, r.limit)
			if r.format != CSV && r.raw[at] == '[' {
				err = fmt.Errorf("%w%s", err, arrayAdvice)
			}
			return &Error{Line: r.line, Err: err}
		}
		if end >= 0 {
			if r.raw[len(r.raw)-1] == '\r' {
				r.lineFeed()
			}
			return nil
		}
	}
}

// lineEnd returns where the first \r or \n is, or -1. It looks for both in a short
// piece at a time, because a long text may have only one of them.
func lineEnd(text []byte) int {
	const piece = 512
	for at := 0; at < len(text); at += piece {
		part := text[at:min(at+piece, len(text))]
		feed := bytes.IndexByte(part, '\n')
		if feed >= 0 {
			part = part[:feed]
		}
		if i := bytes.IndexByte(part, '\r'); i >= 0 {
			return at + i
		}
		if feed >= 0 {
			return at + feed
		}
	}
	return -1
}

// lineFeed appends the \n that belongs to a \r, and any \r between them.
func (r *Reader) lineFeed() {
	for n := 1; n <= 3; n++ {
		next, err := r.in.Peek(n)
		if err != nil || next[n-1] != '\r' && next[n-1] != '\n' {
			return
		}
		if next[n-1] == '\n' {
			r.raw = append(r.raw, next...)
			_, _ = r.in.Discard(n) // it is in the buffer
			return
		}
	}
}
