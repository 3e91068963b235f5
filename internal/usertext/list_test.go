package usertext

import (
	"strings"
	"testing"
)

func TestOneLineList(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "",
		" a, b,":                  " a, b,",
		"a\nb\nc":                 "a,b,c",
		"a\r\nb\r\n":              "a,b",
		"a\r":                     "a",
		"\n  a,\n\n\tb,c \n":      "a,b,c",
		"\r\n":                    "",
		"\"a\nb\"\nc":             "\"a\nb\",c",
		"\"a \"\"\n\"\" b\"\r\nc": "\"a \"\"\n\"\" b\",c",
		"a\n\"open\nb":            "a,\"open\nb",
	} {
		if got := OneLineList(text); got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}

func FuzzOneLineList(f *testing.F) {
	f.Add("a,\r\n \"b\nc\"\n\nd")
	separators := strings.NewReplacer("\r", "", "\n", "", ",", "", " ", "", "\t", "")
	f.Fuzz(func(t *testing.T, text string) {
		got := OneLineList(text)
		if separators.Replace(got) != separators.Replace(text) || !strings.Contains(text, `"`) && strings.Contains(got, "\n") {
			t.Errorf("%q gives %q", text, got)
		}
	})
}
