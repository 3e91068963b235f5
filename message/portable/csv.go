package portable

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/message"
)

const (
	// maxColumns is above the number of fields that a message can have.
	maxColumns = message.MaxNames + 64
	// maxCells is the number of cells in a row if a spreadsheet saves all its columns.
	maxCells = 16384
)

// column describes a column: a part of the message, or a field.
type column struct {
	name  string                                      // as in the file
	field string                                      // "" if it is none
	kind  string                                      // of the field
	take  func(m *message.Message, cell []byte) error // nil if its cells are not read
	exact bool                                        // its numbers must not be rounded
	signs decimalSigns                                // of a float64
}

// Column describes a column of CSV to callers.
type Column struct {
	Name string `json:"name"`
	Kind string `json:"kind,omitempty"` // of a field, such as int64
}

// Columns returns the columns that are used for messages. It is valid once the
// first message was read.
func (r *Reader) Columns() []Column {
	var list []Column
	for _, c := range r.columns {
		switch {
		case c.field != "":
			list = append(list, Column{c.field, c.kind})
		case c.name != "" && c.take != nil:
			list = append(list, Column{Name: c.name})
		}
	}
	return list
}

// cell is a cell of a record.
type cell struct {
	text   []byte
	at     int // in the record
	quoted bool
}

// readHead reads the line with the names of the columns. It also reads the first row in
// advance, because that helps to detect the separator.
func (r *Reader) readHead() error {
	for {
		if err := r.record(); err != nil {
			return err
		}
		if c, found := separatorLine(r.raw[r.began:]); found {
			r.separator = c
		} else if len(bytes.Trim(r.raw[r.began:], " \r\n"+separators)) > 0 {
			break
		}
	}
	began, line, end := r.began, r.line, len(r.raw)
	a := &ahead{err: r.record()}
	for a.err == nil && len(bytes.TrimSpace(r.raw[r.began:])) == 0 {
		a.err = r.record()
	}
	a.began, a.line = r.began, r.line
	r.began, r.line, r.ahead = began, line, a
	row := r.raw[min(a.began, len(r.raw)):]
	if a.err != nil {
		row = nil
	}
	return r.name(r.raw[began:end], row)
}

// name takes the names of the columns from a record.
func (r *Reader) name(head, row []byte) error {
	if first := bytes.TrimLeft(head, " \t"); bytes.HasPrefix(first, []byte(`{"`)) || bytes.HasPrefix(first, []byte("[")) && bytes.Contains(first, []byte("{")) {
		return &Error{Line: r.line, Err: errors.New("this is JSON, not CSV"), Try: TryJSONLines}
	}
	if psqlRule.Match(row) {
		return &Error{Line: r.line, Err: errors.New("this is a table as psql prints it, not CSV: write the file with psql --csv")}
	}
	if r.separator == 0 {
		c, err := separator(r.withoutTextQuotes(head), r.withoutTextQuotes(row))
		if r.tabbed {
			c, err = tabSeparator(r.withoutTextQuotes(head))
		}
		if err != nil {
			return &Error{Line: r.line, Err: err, Try: TrySeparator}
		}
		r.separator = c
	}
	r.spaced = spaced(r.withoutTextQuotes(head), r.separator)
	if err := r.split(head); err != nil {
		return err
	}
	for len(r.cells) > 1 && len(r.cells[len(r.cells)-1].text) == 0 {
		r.cells = r.cells[:len(r.cells)-1]
	}
	if len(r.cells) > maxColumns {
		return r.wrong(0, fmt.Errorf("%w: more than %d columns", message.ErrTooLarge, maxColumns))
	}
	for i := range r.cells {
		if c := &r.cells[i]; !c.quoted {
			c.text = bytes.TrimSpace(c.text)
		}
	}
	columns := make([]column, 0, len(r.cells))
	for i, c := range r.cells {
		named, err := r.column(i, string(c.text))
		if err != nil {
			return r.wrong(c.at, fmt.Errorf("column %q: %w", c.text, err))
		}
		if named.name != "" && slices.ContainsFunc(columns, func(o column) bool { return o.name == named.name || o.field != "" && o.field == named.field }) {
			return r.wrong(c.at, fmt.Errorf("%w: column %q is there twice", message.ErrDuplicate, named.name))
		}
		columns = append(columns, named)
	}
	r.exported = slices.ContainsFunc(columns, func(c column) bool { return c.name == columnStore })
	r.numbered = valuesAsNames(columns, r.line)
	r.columns, r.head = columns, bytes.Clone(bytes.TrimRight(head, "\r\n"))
	return nil
}

// column returns the column with a name. r.cells has all names.
func (r *Reader) column(i int, name string) (column, error) {
	if strings.HasPrefix(name, "_") {
		name = strings.ToLower(name)
	}
	switch {
	case name == "":
		line := r.line
		return column{take: func(_ *message.Message, cell []byte) error {
			return fmt.Errorf("%w: column %d has no name in line %d, and %.80q is in it: name the column, or remove it; "+
				"if line %d is a title, remove that line", message.ErrName, i+1, line, cell, line)
		}}, nil
	case !strings.HasPrefix(name, "_"):
		return fieldColumn(name)
	case slices.Contains(placeColumns, name) || name == columnLost || name == columnMaps:
		if !slices.ContainsFunc(r.cells, func(c cell) bool { return slices.Contains(contentColumns, strings.ToLower(string(c.text))) }) {
			return column{}, fmt.Errorf("%w: in an export it says where a message was, and this file has no column of an export "+
				"with what was in it, such as _fields or _body: name it without '_' to make it a field", message.ErrName)
		}
		return column{name: name}, nil
	}
	take := contentColumn(name)
	if take == nil {
		advice := ""
		if slices.ContainsFunc(r.cells, func(c cell) bool { return string(c.text) == columnStore }) {
			advice = newerAdvice
		}
		return column{}, fmt.Errorf("%w: there is no such column; there are %s, and names of fields do not begin with '_'%s",
			message.ErrName, strings.Join(columns, ", "), advice)
	}
	return column{name: name, take: take}, nil
}

// split cuts a record into cells.
func (r *Reader) split(record []byte) error {
	r.cells = r.cells[:0]
	r.content = append(r.content[:0], record...) // cells are assembled in place
	record = bytes.TrimRight(r.content, "\r\n")
	end := len(record)
	for at := 0; ; at++ { // over the separator
		if len(r.cells) == maxCells {
			return r.wrong(at, fmt.Errorf("%w: more than %d cells", message.ErrTooLarge, maxCells))
		}
		for r.spaced && len(r.cells) > 0 && at < end && record[at] == ' ' {
			at++
		}
		c := cell{at: at}
		if r.encloses() && bytes.HasPrefix(record[at:], quote) {
			text := record[at+1 : at+1]
			for at++; ; at++ {
				if at >= end {
					return r.badQuote(c.at, "the cell in quotes is not closed")
				}
				if record[at] == '"' {
					if at++; at >= end || record[at] != '"' {
						break
					}
				}
				text = append(text, record[at])
			}
			if at < end && record[at] != r.separator {
				return r.badQuote(at, "%q behind a cell in quotes; want %q, or two quotes for one", record[at], r.separator)
			}
			c.text, c.quoted = text, true
		} else {
			n := bytes.IndexByte(record[at:end], r.separator)
			if n < 0 {
				n = end - at
			}
			c.text = record[at : at+n]
			if rest := bytes.TrimLeft(c.text, " "); r.encloses() && bytes.HasPrefix(rest, quote) {
				return r.badQuote(at+n-len(rest), "a space before a cell in quotes; remove it, or put the whole cell in quotes and double those in it")
			}
			at += n
		}
		r.cells = append(r.cells, c)
		if at >= end {
			return nil
		}
	}
}

// row makes a message from a record. It returns nil for a row that a spreadsheet left
// empty. It also does so if the record repeats the names of the columns, as in
// concatenated files.
func (r *Reader) row(record []byte) (*message.Message, error) {
	if len(r.columns) > 1 && bytes.Equal(bytes.TrimRight(record, "\r\n"), r.head) {
		return nil, nil
	}
	if err := r.split(record); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(r.cells, func(c cell) bool { return c.quoted || len(c.text) > 0 }) {
		return nil, nil
	}
	n := len(r.columns)
	for i := len(r.cells) - 1; i >= n && len(r.cells[i].text) == 0; i-- {
		r.cells = r.cells[:i]
	}
	if len(r.cells) != n {
		return nil, r.wrong(0, r.wrongCells())
	}
	if err := r.joinedRows(record); err != nil {
		return nil, err
	}
	r.fitted, r.footer = true, ""
	if r.isFooter() { // with one column, it may be a value
		r.footer = fmt.Sprintf("line %d is read as a row, but %s looks like the footer of psql; psql --csv writes none", r.line, r.cells[0].text)
	}
	m := &message.Message{}
	for i, c := range r.cells {
		take := r.columns[i].take
		if take == nil {
			continue
		}
		var wrong *Error
		if c.text, wrong = r.unescaped(c); wrong != nil {
			return nil, wrong
		}
		if len(c.text) == 0 {
			continue
		}
		text := withoutThousands(c.text, r.columns[i].kind, r.separator == ',')
		err := take(m, text)
		if r.isLostLetter(err) && r.columns[i].name == columnHeaders {
			m.Headers, err = letterHeaders(c.text)
		}
		if err == nil && r.columns[i].kind == "float64" {
			err = r.columns[i].signs.add(text, r.line)
		}
		if err == nil {
			err = r.exactIn(&r.columns[i], text)
		}
		if err != nil {
			if r.columns[i].name != "" {
				err = fmt.Errorf("column %q: %w", r.columns[i].name, err)
			}
			return nil, r.wrong(c.at, err)
		}
	}
	return m, nil
}

// isFooter reports whether the record looks like the last line of psql.
func (r *Reader) isFooter() bool {
	return len(r.cells) == 1 && !r.cells[0].quoted && psqlFooter.Match(r.cells[0].text)
}

// wrongCells returns the error for a record whose cells do not fit the columns.
func (r *Reader) wrongCells() error {
	advice := "if that line is a title, remove it, and give each row all its cells"
	switch {
	case r.isFooter():
		return fmt.Errorf("%w: %s is the footer of psql, and not a row: remove this line, or write the file with psql --csv", message.ErrValue, r.cells[0].text)
	case r.fitted && len(r.cells) < len(r.columns):
		advice = "give this row all its cells, or remove it if it is a footer or a note"
	case r.fitted && len(r.columns) > 1:
		advice = fmt.Sprintf("put a cell that contains %q in quotes, or name the further columns", r.separator)
	}
	return fmt.Errorf("%w: %d cells between %q, and the line with the names of the columns has %d: %s",
		message.ErrValue, len(r.cells), r.separator, len(r.columns), advice)
}

// contentColumn returns the function that puts a cell of an export's column into a
// message, or nil if there is no such column.
func contentColumn(name string) func(*message.Message, []byte) error {
	switch name {
	case columnKey:
		return func(m *message.Message, cell []byte) error { m.Key = string(cell); return text(cell) }
	case columnTTL:
		return func(m *message.Message, cell []byte) error {
			ttl, problem := message.ParseTTL(string(cell))
			m.TTL = ttl
			return valueProblem(cell, problem)
		}
	case columnDeliverAt:
		return func(m *message.Message, cell []byte) error {
			at, problem := message.ParseInstant(string(cell))
			m.DeliverAt = at
			return valueProblem(cell, problem)
		}
	case columnFields:
		return takeFields
	case columnHeaders:
		return func(m *message.Message, cell []byte) (err error) {
			m.Headers, err = message.ParseHeaders(cell)
			return err
		}
	case columnBody:
		return func(m *message.Message, cell []byte) error {
			if err := text(cell); err != nil {
				return err
			}
			return setBody(m, bytes.Clone(cell))
		}
	case columnBase64:
		return func(m *message.Message, cell []byte) error {
			body, err := base64.StdEncoding.Strict().AppendDecode(nil, cell)
			if err != nil {
				return valueProblem(cell, "it is not base64")
			}
			return setBody(m, body)
		}
	}
	return nil
}

func takeFields(m *message.Message, cell []byte) error {
	fields, err := message.FromTyped(cell)
	if err != nil {
		return err
	}
	for _, f := range fields.Fields {
		if err := addField(m, f.Name, f.Value); err != nil {
			return err
		}
	}
	return nil
}

func setBody(m *message.Message, body []byte) error {
	if len(m.Body) > 0 {
		return fmt.Errorf("%w: both %s and %s are there", message.ErrValue, columnBody, columnBase64)
	}
	m.Body = body
	return nil
}

func text(cell []byte) error {
	if !utf8.Valid(cell) {
		return fmt.Errorf("%w: %.80q", message.ErrUTF8, cell)
	}
	return nil
}

func valueProblem(cell []byte, problem string) error {
	if problem == "" {
		return nil
	}
	return fmt.Errorf("%w: %.80q: %s", message.ErrValue, cell, problem)
}

// addField adds a field. The columns have different names, and so have the fields in
// one cell. The builder finds any other duplicates.
func addField(m *message.Message, name string, v message.Value) error {
	if len(m.Fields) < maxColumns {
		if _, twice := m.Get(name); twice {
			return fmt.Errorf("%w: field %q", message.ErrDuplicate, name)
		}
	}
	m.Fields = append(m.Fields, message.Field{Name: name, Value: v})
	return nil
}
