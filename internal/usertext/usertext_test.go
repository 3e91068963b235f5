package usertext

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

// wideText encodes text as UTF-16.
func wideText(text string, little, mark bool) string {
	units := utf16.Encode([]rune(text))
	if mark {
		units = append([]uint16{0xfeff}, units...)
	}
	var b []byte
	for _, u := range units {
		if little {
			b = append(b, byte(u), byte(u>>8))
		} else {
			b = append(b, byte(u>>8), byte(u))
		}
	}
	return string(b)
}

func TestReaderGivesUTF8(t *testing.T) {
	const text = "one\r\nZürich 東京 🦊\n"
	for name, saved := range map[string]string{
		"plain":         text,
		"mark":          "\xef\xbb\xbf" + text,
		"UTF-16 little": wideText(text, true, true),
		"UTF-16 big":    wideText(text, false, true),
	} {
		sources := []io.Reader{strings.NewReader(saved), iotest.OneByteReader(strings.NewReader(saved))}
		for _, in := range sources {
			got, err := io.ReadAll(NewReader(in))
			if err != nil || string(got) != text {
				t.Errorf("%s: %q, %v", name, got, err)
			}
		}
	}
}

func TestReaderKeepsWhatIsNoText(t *testing.T) {
	for _, text := range []string{"", "a", "\xef", "\xef\xbb", "\xff", "Z\xfcrich", "\x00", "a\x00", "BZhang,3\n", "PK", "PAR1 is full\n"} {
		got, err := io.ReadAll(NewReader(strings.NewReader(text)))
		if err != nil || string(got) != text {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestDecodeNamesTheLineThatIsNotText(t *testing.T) {
	for saved, line := range map[string]string{
		"city\r\nBern\r\nZ\xfcrich\r\n": "line 3",
		"PK\x03\x04\x14\x00":            "line 1",
		wideText("a\nb\n", true, false): "line 1",
	} {
		_, err := Decode([]byte(saved))
		if !errors.Is(err, ErrNotText) || err.Error() != line+" is not UTF-8 text; save the file as UTF-8" {
			t.Errorf("%q: %v", saved, err)
		}
	}
}

func TestReaderPassesTheSourcesError(t *testing.T) {
	broken := errors.New("broken")
	got, err := io.ReadAll(NewReader(io.MultiReader(bytes.NewReader([]byte("abc")), iotest.ErrReader(broken))))
	if string(got) != "abc" || !errors.Is(err, broken) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestShown(t *testing.T) {
	for text, want := range map[string]string{
		"Zürich 東京 🦊 👩\u200d🚀 می\u200cخواهم": "Zürich 東京 🦊 👩\u200d🚀 می\u200cخواهم",
		"t\x1b[31mred":       `t\x1b[31mred`,
		"x\u009b31m":         `x\u009b31m`,
		"\u202etxt":          `\u202etxt`,
		"a\nb\r\tc\x7f":      `a\nb\r\tc\x7f`,
		"\ufeffname\u200b":   `\ufeffname\u200b`,
		"Z\xfcrich":          `Z\xfcrich`,
		"\ufffd":             "\ufffd",
		`C:\data`:            `C:\data`,
		"a\u2028b\U000e0041": `a\u2028b\U000e0041`,
	} {
		if got := Shown(text); got != want {
			t.Errorf("Shown(%q) = %s, want %s", text, got, want)
		}
	}
	if got, want := ShownLines("a\n\tb\x1b\r"), "a\n\tb"+`\x1b\r`; got != want {
		t.Errorf("ShownLines: %q, want %q", got, want)
	}
}

func TestNumbers(t *testing.T) {
	for n, want := range map[int]string{0: "0", 7: "7", 999: "999", 1000: "1,000", -1234567: "-1,234,567", -12: "-12"} {
		if got := Grouped(n); got != want {
			t.Errorf("Grouped(%d) is %s, want %s", n, got, want)
		}
	}
	for n, want := range map[int]string{0: "no messages", 1: "1 message", 2000: "2,000 messages"} {
		if got := Count(n, "message"); got != want {
			t.Errorf("Count(%d) is %s, want %s", n, got, want)
		}
	}
}

func TestPlain(t *testing.T) {
	const text = `client: gave up: UNAVAILABLE: client: server h:1: server h:1: connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"` + "\nclient: closed"
	got := Plain(text, func(part string) bool { return part == "client" || part == "UNAVAILABLE" })
	if want := "gave up: server h:1: connection refused; closed"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
