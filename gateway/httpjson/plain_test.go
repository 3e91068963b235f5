package httpjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"

	"github.com/perdure/perdure/message"
)

func TestPrintable(t *testing.T) {
	for c := range 256 {
		for at := range 11 {
			for _, others := range []byte{' ', '~'} {
				text := bytes.Repeat([]byte{others}, 11)
				if text[at] = byte(c); printable(text) != (c >= ' ' && c <= '~') {
					t.Fatalf("printable(%q) is wrong", text)
				}
			}
		}
	}
}

func FuzzShortcutsChangeNothing(f *testing.F) {
	for _, text := range []string{
		``, `"`, `""`, `"a`, `"a\`, `"a\"`, `"a\\"`, `"\x"`, "\"a\nb\"", `["a" "b"]`, `["a\"b","c"]`, `{"ä":"\u12"}`, `{"a":1"b"}`, `"body"`,
		`{"body":"a"}`, `{"body": "ä"}`, `{"body":""}`, `{"body":"a\n"}`, `{"body":"a","key":"b"}`, `{"body":{"a":"b"}}`,
		`{"body_base64":"YQ=="}`, `{"body_base64":"YQ"}`, `{"body_base64":"YR=="}`, `{"body_base64":"?"}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if valid(text) != json.Valid(text) {
			t.Fatalf("valid(%q) differs from json.Valid", text)
		}
		if !json.Valid(text) || !utf8.Valid(text) {
			return
		}
		if m := onlyBody(text); m != nil {
			if want, err := message.FromRecord(text); err != nil || !reflect.DeepEqual(m, want) {
				t.Fatalf("%q gives %+v, want %+v, %v", text, m, want, err)
			}
		}
	})
}
