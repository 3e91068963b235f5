package portable

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/perdure/perdure/message"
)

// A dead letter has headers such as _perdure-reason, which no publisher may set. So package message does not read them.
// But a recovery must keep them. The reader therefore takes these headers itself, and only from a record with the mark of [Lost].

// isLostLetter reports whether the last record is lost, and a reserved name may have caused its error.
func (r *Reader) isLostLetter(err error) bool {
	if !errors.Is(err, message.ErrName) {
		return false
	}
	lost, _ := r.Lost() // nil after an error
	return lost != nil
}

// letterFromRecord is message.FromRecord with reserved headers.
func letterFromRecord(line []byte) (*message.Message, error) {
	var headers []message.Header
	plain := line
	if err := eachMember(line, func(name string, value []byte, end int) (err error) {
		if name == "headers" {
			plain = slices.Concat(line[:end-len(value)], []byte("{}"), bytes.Repeat([]byte(" "), max(0, len(value)-2)), line[end:]) // errors keep their columns
			headers, err = letterHeaders(value)
		}
		return err
	}); err != nil {
		return nil, err
	}
	m, err := message.FromRecord(plain)
	if err == nil {
		m.Headers = headers
	}
	return m, err
}

// letterHeaders is message.ParseHeaders with reserved names. A message.Builder checks the names later.
func letterHeaders(object []byte) (headers []message.Header, _ error) {
	err := eachMember(object, func(name string, value []byte, _ int) error {
		headers = append(headers, message.Header{Name: name})
		return json.Unmarshal(value, &headers[len(headers)-1].Value)
	})
	return headers, err
}

// eachMember calls f for the members of a JSON object, in their order. end is the position after the value.
func eachMember(object []byte, f func(name string, value []byte, end int) error) error {
	d := json.NewDecoder(bytes.NewReader(object))
	if first, _ := d.Token(); first != json.Delim('{') || !json.Valid(object) || !utf8.Valid(object) {
		return errors.New("the headers must be as perdure site lost has written them")
	}
	for d.More() {
		var value json.RawMessage
		key, err := d.Token()
		if err := errors.Join(err, d.Decode(&value)); err != nil {
			return err
		}
		name, _ := key.(string) // the object is valid
		if err := f(name, value, int(d.InputOffset())); err != nil {
			return err
		}
	}
	return nil
}
