package portable

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/message"
)

// maxRecord limits the bytes of a line or record. It has room for the largest
// message, even if each byte takes six (\u0000), and for its names.
const maxRecord = 6*message.HardMaxMessageSize + 128<<20

// Format is a text format for messages.
type Format string

// The formats.
const (
	JSONLines Format = "jsonl"
	CSV       Format = "csv"
	Objects   Format = "objects" // can only be read
	Lines     Format = "lines"   // can only be read
)

// FindFormat returns the format with a name. If the name is empty, it returns the format
// that the name of a file suggests: CSV for .csv, .tsv and .tab, and otherwise JSONLines.
func FindFormat(name, file string) (Format, error) {
	switch f := Format(name); f {
	case JSONLines, CSV, Objects, Lines:
		return f, nil
	case "":
		if strings.EqualFold(filepath.Ext(file), ".csv") || namesTabs(file) {
			return CSV, nil
		}
		return JSONLines, nil
	}
	return "", fmt.Errorf("%q: it must be jsonl, csv, objects or lines", name)
}

// Record is a message with a description of where it was.
type Record struct {
	Store    string
	Durables []string // that have not acknowledged it
	Maps     []string // those of them that are independent maps; CSV has the column if this is not nil in the first record
	ID       message.ID
	Stamp    time.Time
	Count    uint64 // deliveries that ended without an acknowledgement
	Message  *message.Message
	Lost     *Lost // nil unless a promotion has lost it

	// Postponed is by how much an outage has moved the end of its delay. JSON has the real end as due_at, and CSV as _deliver_at.
	Postponed time.Duration
}

// Error is an error in the text, with its place.
type Error struct {
	Line   int // from 1 on
	Column int // in bytes, from 1 on; 0 if it is the line as a whole
	Err    error
	Try    Remedy // a setting that may help, if there is one
}

// Remedy is a setting with which the text may become readable.
type Remedy uint8

// The remedies.
const (
	TryNothing     Remedy = iota
	TryCSV                // the text seems to be CSV, or plain text
	TryJSONLines          // the text seems to be JSON Lines
	TryObjects            // the line is an object, but not one that a Writer writes
	TrySeparator          // the separator of the cells is ambiguous
	TryLines              // the line is JSON that fields cannot hold, but a body can
	TryQuotes             // quotes may enclose a cell of several lines, or be text: see [Dialect]
	TryQuotesText         // the quotes do not enclose cells, so they may be text
	TryBackslashes        // backslashes may be escapes, or text
	TryRounding           // a number has more digits than a float64
)

// Error says line, column and reason.
func (e *Error) Error() string {
	if e.Column == 0 {
		return fmt.Sprintf("line %d: %v", e.Line, e.Err)
	}
	return fmt.Sprintf("line %d, column %d: %v", e.Line, e.Column, e.Err)
}

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Err }

// Columns of CSV, in the order in which they are written.
const (
	columnStore     = "_store"
	columnDurables  = "_durables"
	columnID        = "_id"
	columnStamp     = "_stamp"
	columnCount     = "_count"
	columnLost      = "_lost"
	columnMaps      = "_maps"
	columnKey       = "_key"
	columnTTL       = "_ttl"
	columnDeliverAt = "_deliver_at"
	columnFields    = "_fields"
	columnHeaders   = "_headers"
	columnBody      = "_body"
	columnBase64    = "_body_base64"
)

var (
	// placeColumns describe where a message was. Readers ignore them.
	placeColumns   = []string{columnStore, columnDurables, columnID, columnStamp, columnCount}
	contentColumns = []string{columnKey, columnTTL, columnDeliverAt, columnFields, columnHeaders, columnBody, columnBase64}
	columns        = slices.Concat(placeColumns, contentColumns)
)
