package portable

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/perdure/perdure/message"
)

// safeDigits is how many decimal digits a float64 always keeps.
const safeDigits = 15

// exactKinds are the names of float64 that users choose for exact values.
var exactKinds = []string{"decimal", "numeric", "number"}

// errRounded is in the errors about numbers that would lose digits.
var errRounded = errors.New("would be rounded")

// rounded returns the error for a number that would become f.
func rounded(number string, f float64, advice string) error {
	return fmt.Errorf("%w: %.80s %w to %s, because a float64 has 15 to 17 digits; %s",
		message.ErrValue, number, errRounded, strconv.FormatFloat(f, 'g', -1, 64), advice)
}

// significant returns the digits of a number without its exponent, and without the zeros around them.
func significant(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Map(func(c rune) rune {
		if c < '0' || c > '9' {
			return -1
		}
		return c
	}, mantissa), "0")
}

// printsAs reports whether f has these significant digits. precision is as in [strconv.FormatFloat].
func printsAs(f float64, digits string, precision int) bool {
	return significant(strconv.FormatFloat(f, 'e', precision, 64)) == digits
}

// exactCell returns an error if a valid number would not read back as the cell has it.
func exactCell(field, cell string) error {
	v, _ := parseFloat(cell)
	f, _ := v.AsFloat()
	if printsAs(f, significant(cell), -1) {
		return nil
	}
	return rounded(strings.TrimSpace(cell), f, fmt.Sprintf("the type in %s:string keeps all digits, and that in %s:float64 rounds", field, field))
}

// exactIn returns an error if a valid cell of a column loses digits.
func (r *Reader) exactIn(c *column, cell []byte) (err error) {
	switch {
	case r.dialect.RoundDecimals:
	case c.exact:
		err = exactCell(c.field, string(cell))
	case c.name == columnFields:
		_, err = exactJSON(cell)
	}
	return err
}

// exactLine returns an error if a field of a valid line loses digits, and the position of its number.
func (r *Reader) exactLine(line []byte) (at int, err error) {
	if r.dialect.RoundDecimals {
		return 0, nil
	}
	if r.format == Objects {
		return exactJSON(line)
	}
	return ExactRecord(line)
}

// ExactRecord returns an error if a field loses digits in a record that [message.FromRecord] accepts, and the position of its number.
func ExactRecord(line []byte) (at int, err error) {
	if _, err := exactJSON(line); err == nil {
		return 0, nil
	}
	// The number may be in the body, which stays text.
	var record struct{ Fields, Typed json.RawMessage }
	_ = json.Unmarshal(line, &record) // it is valid
	for _, fields := range []json.RawMessage{record.Fields, record.Typed} {
		if at, err := exactJSON(fields); err != nil {
			return at + strings.Index(string(line), string(fields)), err
		}
	}
	return 0, nil
}

// exactJSON returns an error for the first number of valid JSON that loses digits, and its position.
func exactJSON(text []byte) (at int, err error) {
	for quoted := false; at < len(text); at++ {
		switch c := text[at]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			at++
		case quoted:
		case c == '-' || '0' <= c && c <= '9':
			end := at
			for end < len(text) && strings.IndexByte("0123456789+-.eE", text[end]) >= 0 {
				end++
			}
			if err := exactNumber(text[at:end]); err != nil {
				return at, err
			}
			at = end - 1
		}
	}
	return 0, nil
}

// exactNumber returns an error if no program can have printed a number from a float64. Some print more digits than they need.
func exactNumber(text []byte) error {
	if len(text) <= safeDigits && !bytes.ContainsAny(text, "eE") { // an exponent may be too small for a float
		return nil
	}
	number := string(text)
	if !strings.ContainsAny(number, ".eE") {
		return nil // it becomes an int64
	}
	f, _ := strconv.ParseFloat(number, 64) // beyond its range, the digits differ
	digits := significant(number)
	if printsAs(f, digits, -1) || printsAs(f, digits, len(digits)-1) {
		return nil
	}
	return rounded(number, f, "write it as a string to keep all digits, or with fewer digits")
}
