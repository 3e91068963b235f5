package portable

import (
	"encoding/base64"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/message"
)

// Writer writes records. It is not safe for concurrent use.
type Writer struct {
	out     io.Writer
	csv     bool
	sheet   bool // see ForSpreadsheet
	headed  bool
	lost    bool // the first record has a Lost, so CSV has its column
	maps    bool // the same for Maps
	buf     []byte
	cell    []byte
	guarded []byte
}

// NewWriter returns a writer of JSONLines or CSV.
func NewWriter(out io.Writer, f Format) *Writer { return &Writer{out: out, csv: f == CSV} }

// ForSpreadsheet makes the writer put ' before text in CSV that a spreadsheet would take
// for a formula, also if it splits cells at semicolons or tabs. It also writes a byte order
// mark first, without which Excel does not read UTF-8. A Reader keeps the ', so such
// messages change when they are read back.
func (w *Writer) ForSpreadsheet() { w.sheet = true }

// Write writes a record.
func (w *Writer) Write(r *Record) error {
	w.buf = w.buf[:0]
	if w.csv {
		w.lost = w.lost || !w.headed && r.Lost != nil
		w.maps = w.maps || !w.headed && r.Maps != nil
		w.head()
		w.row(r)
	} else {
		w.object(r)
	}
	_, err := w.out.Write(w.buf)
	return err
}

// Close completes the output: if there was no record, it writes the names of the
// columns. It does not close the underlying writer.
func (w *Writer) Close() error {
	if !w.csv || w.headed {
		return nil
	}
	w.buf = w.buf[:0]
	w.head()
	_, err := w.out.Write(w.buf)
	return err
}

func (w *Writer) object(r *Record) {
	b := append(message.AppendText(append(w.buf, `{"store":`...), r.Store), `,"durables":`...)
	b = appendNames(b, r.Durables)
	if len(r.Maps) > 0 {
		b = appendNames(append(b, `,"maps":`...), r.Maps)
	}
	b = strconv.AppendUint(append(b, `,"id":`...), uint64(r.ID), 10)
	b = append(r.Stamp.UTC().AppendFormat(append(b, `,"stamp":"`...), time.RFC3339Nano), '"')
	b = strconv.AppendUint(append(b, `,"count":`...), r.Count, 10)
	if r.Postponed != 0 {
		due := r.Message.DeliverAt.Add(r.Postponed).UTC()
		b = append(due.AppendFormat(append(b, `,"due_at":"`...), time.RFC3339Nano), '"')
	}
	if r.Lost != nil {
		b = r.Lost.appendTo(append(b, `,"lost":`...))
	}
	w.buf = append(r.Message.AppendMembers(append(b, ',')), "}\n"...)
}

func appendNames(dst []byte, names []string) []byte {
	dst = append(dst, '[')
	for i, name := range names {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = message.AppendText(dst, name)
	}
	return append(dst, ']')
}

// head writes the names of the columns, once.
func (w *Writer) head() {
	if !w.headed {
		w.headed = true
		if w.sheet {
			w.buf = append(w.buf, byteOrderMark...)
		}
		if w.buf = append(w.buf, strings.Join(columns, ",")...); w.lost {
			w.buf = append(w.buf, ","+columnLost...)
		}
		if w.maps {
			w.buf = append(w.buf, ","+columnMaps...)
		}
		w.buf = append(w.buf, '\n')
	}
}

func (w *Writer) row(r *Record) {
	m := r.Message
	w.text(r.Store)
	w.put(appendNames(w.cell[:0], r.Durables))
	w.put(strconv.AppendUint(w.cell[:0], uint64(r.ID), 10))
	w.put(r.Stamp.UTC().AppendFormat(w.cell[:0], time.RFC3339Nano))
	w.put(strconv.AppendUint(w.cell[:0], r.Count, 10))
	w.text(m.Key)
	w.cell = w.cell[:0]
	if m.TTL != 0 {
		w.cell = append(w.cell, m.TTL.String()...)
	}
	w.put(w.cell)
	w.cell = w.cell[:0]
	if !m.DeliverAt.IsZero() {
		w.cell = m.DeliverAt.Add(r.Postponed).UTC().AppendFormat(w.cell, time.RFC3339Nano)
	}
	w.put(w.cell)
	w.cell = w.cell[:0]
	if len(m.Fields) > 0 {
		w.cell = m.AppendTyped(w.cell)
	}
	w.put(w.cell)
	w.cell = w.cell[:0]
	if len(m.Headers) > 0 {
		w.cell = message.AppendHeaders(w.cell, m.Headers)
	}
	w.put(w.cell)
	if utf8.Valid(m.Body) {
		w.put(m.Body)
		w.put(nil)
	} else {
		w.put(nil)
		w.cell = base64.StdEncoding.AppendEncode(w.cell[:0], m.Body)
		w.put(w.cell)
	}
	if w.lost {
		w.put(r.Lost.appendTo(w.cell[:0]))
	}
	if w.maps {
		w.put(appendNames(w.cell[:0], r.Maps))
	}
	w.buf[len(w.buf)-1] = '\n'
}

func (w *Writer) text(s string) { w.put(append(w.cell[:0], s...)) }

// put writes a cell and the comma after it, with quotes if necessary.
func (w *Writer) put(cell []byte) {
	formula := false
	if w.sheet {
		w.guarded = appendGuarded(w.guarded[:0], cell)
		cell, formula = w.guarded, len(w.guarded) > len(cell)
	}
	quoted := formula || len(cell) > 0 && (cell[0] == ' ' || cell[len(cell)-1] == ' ')
	for _, c := range cell {
		quoted = quoted || c == '"' || c == ',' || c == '\n' || c == '\r'
	}
	if !quoted {
		w.buf = append(append(w.buf, cell...), ',')
		return
	}
	w.buf = append(w.buf, '"')
	for _, c := range cell {
		if c == '"' {
			w.buf = append(w.buf, '"')
		}
		w.buf = append(w.buf, c)
	}
	w.buf = append(w.buf, '"', ',')
}

// appendGuarded appends a cell with ' before each possible formula. A spreadsheet that splits at
// semicolons or tabs does not see the quotes around the cell. For it, a new cell begins after each of
// these, and after the end of a line. It may skip spaces and quotes there.
func appendGuarded(dst, cell []byte) []byte {
	begins := true
	for i, r := range string(cell) {
		if begins && strings.ContainsRune("=+-@＝＋－＠", r) || i == 0 && strings.ContainsRune("\t\r\n", r) {
			dst = append(dst, '\'')
		}
		begins = strings.ContainsRune(";\t\r\n", r) || begins && (r == ' ' || r == '"')
		_, n := utf8.DecodeRune(cell[i:])
		dst = append(dst, cell[i:i+n]...)
	}
	return dst
}
