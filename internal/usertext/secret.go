package usertext

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// maxSecret bounds a file with a password or token.
const maxSecret = 64 << 10

// SecretLine reads a password or a token, in the encoding in which its user saved it. The error does not contain it.
func SecretLine(in io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(in, maxSecret+1))
	if err != nil {
		return "", err
	}
	if len(text) > maxSecret {
		return "", fmt.Errorf("it has more than %d bytes", maxSecret)
	}
	if text, err = io.ReadAll(NewReader(bytes.NewReader(text))); err != nil {
		return "", err
	}
	return oneLine(string(text))
}

// oneLine returns the only line of a text. Editors end it with a line end, or several.
func oneLine(text string) (string, error) {
	text = strings.TrimRight(text, "\r\n")
	switch {
	case text == "":
		return "", errors.New("it is empty")
	case strings.Contains(text, "\x00"):
		return "", fmt.Errorf("it is %w", ErrNotText)
	case strings.ContainsAny(text, "\r\n"):
		return "", errors.New("it has several lines, and must have one")
	}
	return text, nil
}
