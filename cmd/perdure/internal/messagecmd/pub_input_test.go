package messagecmd

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

func TestPubReadsTextAsItIsSaved(t *testing.T) {
	for _, tc := range []struct {
		text  string
		jsonl bool
		want  []string // fields and body of each message
		odd   string
	}{
		{"one\r\ntwo\r\n", false, []string{"{}one", "{}two"}, ""},
		{"\ufeffone\r\r\n\n\r\ntwo", false, []string{"{}one", "{}", "{}", "{}two"}, ""},
		{"\xff\xfeo\x00n\x00e\x00\r\x00\n\x00\x1a \n\x00", false, []string{"{}one", "{}\u201a"}, ""},
		{"PID|1\rPV1|2\nnext\n", false, []string{"{}PID|1\rPV1|2", "{}next"}, "stdin:1 has carriage returns"},
		{"one\nGr\xfc\xdfe\n", false, []string{"{}one", "{}Gr\xfc\xdfe"}, "stdin:2 is not UTF-8 and was published as bytes; if it is text, save the file as UTF-8"},
		{"\x1f\x04\n\x00", false, []string{"{}\x1f\x04", "{}\x00"}, "stdin:2 has a zero byte"},
		{"\ufeff{\"a\":1}\r\n\r\n{\"a\":\"x\"}", true, []string{`{"a":1}`, `{"a":"x"}`}, ""},
	} {
		in := &pubInput{name: "stdin", lines: strings.NewReader(tc.text), jsonl: tc.jsonl}
		var got []string
		err := in.each(t.Context(), func(_ int, m *message.Message) error {
			got = append(got, string(m.AppendJSON(nil))+string(m.Body))
			return nil
		})
		if err != nil || !slices.Equal(got, tc.want) || !strings.HasPrefix(in.odd, tc.odd) || tc.odd == "" && in.odd != "" {
			t.Errorf("%q: %q, %v, says %q; want %q", tc.text, got, err, in.odd, tc.want)
		}
	}
}

// A writer may wait for the effect of its first line before it writes the next.
func TestPubTakesAShortFirstLineAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines, writer := io.Pipe()
		go func() { _, _ = writer.Write([]byte("1\n")) }()
		in, taken := &pubInput{name: "stdin", lines: lines}, 0
		err := in.each(t.Context(), func(int, *message.Message) error {
			taken++
			return writer.Close()
		})
		if err != nil || taken != 1 {
			t.Errorf("%d lines: %v", taken, err)
		}
	})
}

func TestPubNamesTheLineAndTheRemedy(t *testing.T) {
	for text, want := range map[string]string{
		"\n{\"id\":18446744073709551615}\n": "stdin:2: at column 7, in \"id\": ",
		"[{\"a\":1},{\"a\":2}]\n":           "jq -c '.[]'",
		"{\n  \"a\": 1\n}\n":                "jq -c '.'",
		`{"_id":{"$oid":"65f0"}}`:           "to publish each line as a body, leave out --jsonl",
		"gate,wait\n":                       "without --jsonl each line is published as text",
		"PK\x03\x04\x14\x00\x08\x00":        "stdin:1: not UTF-8 text",
		"{\"id\":1,\"stamp\":\"\",\"count\":0,\"fields\":{},\"headers\":{},\"body\":\"\"}": "publish it with perdure store import",
	} {
		in := &pubInput{name: "stdin", lines: strings.NewReader(text), jsonl: true}
		err := in.each(t.Context(), func(int, *message.Message) error { return nil })
		if err == nil || !strings.Contains(err.Error(), want) || cli.Describe(err).Reason != "INVALID_ARGUMENT" {
			t.Errorf("%q: %v; want %q", text, err, want)
		}
	}
}

func TestLineTooLong(t *testing.T) {
	in := &pubInput{name: "stdin", lines: io.MultiReader(strings.NewReader("short\n"), strings.NewReader(strings.Repeat("x", message.HardMaxMessageSize+1)))}
	sent := 0
	err := in.each(t.Context(), func(int, *message.Message) error { sent++; return nil })
	if err == nil || !strings.HasPrefix(err.Error(), "stdin:2: the line is longer") || cli.Describe(err).Reason != "MESSAGE_TOO_LARGE" || sent != 1 {
		t.Errorf("%v after %d messages", err, sent)
	}
}

func TestPubFields(t *testing.T) {
	for given, want := range map[string]string{
		"gate=7 wait:int=12 note=a=b empty=": `{"gate":"7","wait":12,"note":"a=b","empty":""}`,
		"gate":                               "want NAME=VALUE",
		"wait:int=soon":                      "no whole number",
		"_id=1":                              "reserved",
		"a=1 a:int=2":                        "given before",
	} {
		fields, err := parseFields(&cobra.Command{}, strings.Fields(given))
		got := string((&pubInput{fields: fields}).complete(&message.Message{}).AppendJSON(nil))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", given, got, want)
		}
	}
}
