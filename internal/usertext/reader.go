package usertext

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNotText follows the place of something that is not UTF-8, or that has a zero byte.
var ErrNotText = errors.New("not UTF-8 text; save the file as UTF-8")

// NewReader returns the text of in without a byte order mark. It converts UTF-16 with a mark to UTF-8, and passes all other bytes.
func NewReader(in io.Reader) io.Reader {
	return transform.NewReader(in, unicode.BOMOverride(transform.Nop))
}

// Decode returns a whole text as NewReader reads it. Its error names the first line that is not text.
func Decode(saved []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), saved)
	if err != nil {
		return nil, err
	}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return nil, fmt.Errorf("line %d is %w", number, ErrNotText)
		}
	}
	return text, nil
}
