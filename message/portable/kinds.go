package portable

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// kinds has a parser for the cells of each kind.
var kinds = map[string]func(string) (v message.Value, problem string){
	"string": func(s string) (message.Value, string) {
		if !utf8.ValidString(s) {
			return message.Value{}, "a column NAME:bytes has base64"
		}
		return message.String(s), ""
	},
	"int64":   parseInt,
	"float64": parseFloat,
	"bool":    parseBool,
	"bytes": func(s string) (message.Value, string) {
		b, err := base64.StdEncoding.Strict().DecodeString(s)
		if err != nil {
			return message.Value{}, "it is not base64"
		}
		return message.Bytes(b), ""
	},
	"time": func(s string) (message.Value, string) {
		t, problem := message.ParseTime(s)
		if problem != "" {
			return message.Value{}, problem
		}
		return message.Time(t), ""
	},
}

// synonyms are other names of the kinds, in databases and programs.
var synonyms = map[string]string{
	"str": "string", "text": "string", "char": "string", "varchar": "string", "uuid": "string",
	"int": "int64", "integer": "int64", "long": "int64", "short": "int64", "bigint": "int64", "smallint": "int64",
	"int8": "int64", "int16": "int64", "int32": "int64", "uint": "int64", "uint8": "int64", "uint16": "int64", "uint32": "int64", "uint64": "int64",
	"float": "float64", "float32": "float64", "double": "float64", "real": "float64", "number": "float64", "numeric": "float64", "decimal": "float64",
	"boolean": "bool", "logical": "bool",
	"binary": "bytes", "blob": "bytes", "bytea": "bytes", "base64": "bytes",
	"timestamp": "time", "timestamptz": "time", "datetime": "time", "date": "time",
}

// nestedKinds are kinds that a field's column cannot hold.
var nestedKinds = []string{"json", "object", "array", "list", "map", "struct"}

// fieldColumn returns the column of a field. The name may have the kind after a colon.
func fieldColumn(name string) (column, error) {
	field, kind, exact := name, "string", false
	if i := strings.LastIndexByte(name, ':'); i >= 0 {
		given := strings.ToLower(strings.TrimSpace(name[i+1:]))
		known, like := findKind(given)
		switch {
		case known != "":
			field, kind, exact = strings.TrimSpace(name[:i]), known, slices.Contains(exactKinds, given)
		case slices.Contains(nestedKinds, given):
			return column{}, fmt.Errorf("%w: a cell cannot be of kind %q; a column _fields has any fields as a JSON object, "+
				"and %s:string is a text whose name has a colon", message.ErrValue, given, name)
		case like != "":
			return column{}, fmt.Errorf("%w: there is no kind %q; is it %s:%s? %s:string is a text whose name has a colon",
				message.ErrValue, given, name[:i], like, name)
		}
	}
	if err := message.ValidName(field); err != nil {
		return column{}, err
	}
	parse := kinds[kind]
	return column{name: name, field: field, kind: kind, exact: exact, take: func(m *message.Message, cell []byte) error {
		v, problem := parse(string(cell))
		if problem == "" {
			return addField(m, field, v)
		}
		if !utf8.Valid(cell) {
			return fmt.Errorf("%w: %.80q: %s", message.ErrUTF8, cell, problem)
		}
		return valueProblem(cell, problem)
	}}, nil
}

// ParseField returns the field that a cell has in a column of CSV with that name, such as delay:int64.
func ParseField(name, cell string) (message.Field, error) {
	c, err := fieldColumn(name)
	if err != nil {
		return message.Field{}, err
	}
	var m message.Message
	if err := c.take(&m, []byte(cell)); err != nil {
		return message.Field{}, err
	}
	if c.exact {
		if err := exactCell(c.field, cell); err != nil {
			return message.Field{}, err
		}
	}
	return m.Fields[0], nil
}

// findKind returns the kind with a name, or else a kind with a similar name.
func findKind(given string) (known, like string) {
	if kinds[given] != nil {
		return given, ""
	}
	if kind := synonyms[given]; kind != "" {
		return kind, ""
	}
	for kind := range kinds {
		if misspelt(given, kind) {
			return "", kind
		}
	}
	for name, kind := range synonyms {
		if misspelt(given, name) {
			like = max(like, kind) // independent of the order of the map
		}
	}
	return "", like
}

// misspelt reports whether one wrong, missing, additional or exchanged letter turns one
// word of at least five letters into the other.
func misspelt(a, b string) bool {
	return min(len(a), len(b)) >= 5 && usertext.EditDistance(a, b, 2) == 1
}

// plainNumber removes the spaces around a number, and replaces a typographic minus.
func plainNumber(s string) string {
	s = strings.TrimSpace(s)
	if rest, found := strings.CutPrefix(s, "\u2212"); found {
		return "-" + rest
	}
	return s
}

func parseInt(s string) (message.Value, string) {
	whole := strings.TrimSuffix(plainNumber(s), ".0") // some programs write whole numbers in this way
	n, err := strconv.ParseInt(whole, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return message.Value{}, "it is no whole number within 64 bits; a column NAME:string holds it as text"
	case err != nil:
		return message.Value{}, "it is no whole number within 64 bits"
	}
	return message.Int(n), ""
}

// parseFloat reads a number, which may have a decimal comma. A comma before exactly
// three digits is refused, because it may separate thousands.
func parseFloat(s string) (message.Value, string) {
	s = plainNumber(s)
	if whole, fraction, found := strings.Cut(s, ","); found {
		zero := strings.TrimLeft(whole, "+-") == "0"
		if strings.ContainsAny(fraction, ",.") || strings.Contains(whole, ".") || len(fraction) == 3 && !zero {
			return message.Value{}, "it is not clear whether the comma is before a fraction: write the number as in 1234.5"
		}
		s = whole + "." + fraction
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return message.Value{}, "it is no number that fits into a float64"
	}
	return message.Float(f), ""
}

// truths are the words for true and false that databases use, and spreadsheets in
// several languages.
var truths = map[string]bool{
	"true": true, "t": true, "yes": true, "y": true, "on": true, "1": true, "wahr": true, "vrai": true, "verdadero": true, "verdadeiro": true, "vero": true, "waar": true,
	"false": false, "f": false, "no": false, "n": false, "off": false, "0": false, "falsch": false, "faux": false, "falso": false, "onwaar": false,
}

func parseBool(s string) (message.Value, string) {
	truth, known := truths[strings.ToLower(strings.TrimSpace(s))]
	if !known {
		return message.Value{}, "it is neither true nor false"
	}
	return message.Bool(truth), ""
}
