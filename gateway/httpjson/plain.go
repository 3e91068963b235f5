package httpjson

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"

	"github.com/perdure/perdure/message"
)

// Most bytes of a batch are in long strings of plain ASCII. The functions of this file pass over them several bytes
// at a time. Each gives the same result as the general function that it stands before.

// printable reports whether text has only the characters from space to ~.
func printable(text []byte) bool {
	const ones = 0x0101010101010101
	for ; len(text) >= 8; text = text[8:] {
		if w := binary.LittleEndian.Uint64(text); (w|(w+ones)|(w-' '*ones))&(0x80*ones) != 0 {
			return false
		}
	}
	for _, c := range text {
		if c < ' ' || c > '~' {
			return false
		}
	}
	return true
}

// valid is json.Valid. It lets that function read the text without the content of plain strings.
func valid(text []byte) bool {
	short := make([]byte, 0, 64+len(text)/8)
	for {
		open := bytes.IndexByte(text, '"') + 1
		end := open + bytes.IndexByte(text[open:], '"')
		if open == 0 || end < open {
			return json.Valid(append(short, text...))
		}
		if content := text[open:end]; bytes.IndexByte(content, '\\') < 0 && printable(content) {
			short, text = append(append(short, text[:open]...), '"'), text[end+1:]
			continue
		}
		for end = open; end < len(text) && text[end] != '"'; end++ {
			if text[end] == '\\' {
				end++
			}
		}
		end = min(end+1, len(text))
		short, text = append(short, text[:end]...), text[end:]
	}
}

var strictBase64 = base64.StdEncoding.Strict()

// onlyBody returns the message of an object whose one member is a body without escapes. Otherwise it returns nil.
func onlyBody(raw json.RawMessage) *message.Message {
	inner, encoded := bytes.CutPrefix(raw, []byte(`{"body_base64":`))
	if !encoded {
		inner = bytes.TrimPrefix(raw, []byte(`{"body":`))
	}
	text, isString := bytes.CutPrefix(bytes.TrimLeft(inner, " "), []byte(`"`))
	text, ends := bytes.CutSuffix(text, []byte(`"}`))
	if len(inner) == len(raw) || !isString || !ends || len(text) == 0 || bytes.IndexByte(text, '"') >= 0 || bytes.IndexByte(text, '\\') >= 0 {
		return nil
	}
	if !encoded {
		return &message.Message{Body: bytes.Clone(text)}
	}
	body, err := strictBase64.AppendDecode(nil, text)
	if err != nil {
		return nil
	}
	return &message.Message{Body: body}
}
