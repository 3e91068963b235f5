package portable

import (
	"bytes"
	"fmt"
	"iter"
	"path/filepath"
	"strings"
	"unicode/utf8"
)

// separators are the characters that programs use to separate cells.
const separators = ",;\t|"

// ValidSeparator reports whether c can separate cells: it is ASCII, and neither a quote
// nor a line end.
func ValidSeparator(c byte) bool {
	return c < utf8.RuneSelf && strings.IndexByte("\"\r\n", c) < 0
}

// separatorLine reads a line that tells Excel the separator, such as sep=;
func separatorLine(record []byte) (separator byte, found bool) {
	line := bytes.Trim(bytes.TrimRight(record, "\r\n"), `"`)
	if len(line) != len("sep=;") || !bytes.EqualFold(line[:4], []byte("sep=")) {
		return 0, false
	}
	return line[4], true
}

// separator finds what separates cells, from the line that names the columns and the
// first row, which is nil if there is none.
func separator(head, row []byte) (byte, error) {
	inHead, inRow := countSeparators(head), countSeparators(row)
	var likely, equal []byte
	for i := range len(separators) {
		if inHead[i] == 0 || inRow[i] == 0 && row != nil {
			continue
		}
		likely = append(likely, separators[i])
		if inHead[i] == inRow[i] {
			equal = append(equal, separators[i])
		}
	}
	if len(likely) > 1 && len(equal) == 1 {
		likely = equal
	}
	switch {
	case len(likely) == 1:
		return likely[0], nil
	case len(likely) == 0 && (inHead[0] > 0 || inHead == [len(separators)]int{}):
		return ',', nil
	case len(likely) == 0:
		return 0, fmt.Errorf("cells seem to be separated in the line with the names of the columns, and not in the row below it")
	}
	return 0, fmt.Errorf("cells may be separated by any of %q", likely)
}

// namesTabs reports whether the name of a file says that tabs separate its cells.
func namesTabs(file string) bool {
	extension := strings.ToLower(filepath.Ext(file))
	return extension == ".tsv" || extension == ".tab"
}

// tabSeparator is separator for such a file. It may have one column, and so no tab.
func tabSeparator(head []byte) (byte, error) {
	inHead := countSeparators(head)
	if inHead[strings.IndexByte(separators, '\t')] > 0 {
		return '\t', nil
	}
	for i, n := range inHead {
		if n > 0 {
			return 0, fmt.Errorf("cells may be separated by %q, or by tabs, as the name of the file says", separators[i])
		}
	}
	return '\t', nil
}

// opensCell reports whether the quote at i begins a cell. Any other quote is text, as in 12" pizza. If
// separator is 0, it is not known yet.
func opensCell(record []byte, i int, separator byte) bool {
	for i > 0 && record[i-1] == ' ' && separator != ' ' {
		i--
	}
	return i == 0 || record[i-1] == separator || separator == 0 && strings.IndexByte(separators, record[i-1]) >= 0
}

// afterQuote reads the quote at i. It returns the next position, and whether that is within quotes.
func afterQuote(record []byte, i int, quoted bool, separator byte) (int, bool) {
	if quoted && i+1 < len(record) && record[i+1] == '"' {
		return i + 2, true
	}
	return i + 1, !quoted && opensCell(record, i, separator)
}

// endsInQuotes reports whether a cell in quotes is open at the end of a record. quoted says whether one
// is open at from.
func endsInQuotes(record []byte, from int, quoted bool, separator byte) bool {
	for {
		i := bytes.IndexByte(record[from:], '"')
		if i < 0 {
			return quoted
		}
		from, quoted = afterQuote(record, from+i, quoted, separator)
	}
}

// outsideQuotes yields the positions of a record that are not within a cell in quotes.
func outsideQuotes(record []byte, separator byte) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, quoted := 0, false; i < len(record); {
			if record[i] == '"' {
				i, quoted = afterQuote(record, i, quoted, separator)
			} else if i++; !quoted && !yield(i-1) {
				return
			}
		}
	}
}

// countSeparators counts each separator outside of quotes.
func countSeparators(record []byte) (n [len(separators)]int) {
	for at := range outsideQuotes(record, 0) {
		if i := strings.IndexByte(separators, record[at]); i >= 0 {
			n[i]++
		}
	}
	return n
}

// spaced reports whether a space follows each separator of a line, as in a list that
// was typed.
func spaced(line []byte, separator byte) (found bool) {
	for i := range outsideQuotes(line, separator) {
		if line[i] == separator {
			if found = i+1 < len(line) && line[i+1] == ' '; !found {
				return false
			}
		}
	}
	return found
}
