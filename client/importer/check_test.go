package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message/portable"
)

func TestCheck(t *testing.T) {
	small := *flights
	small.MaxMessageSize = 100
	long := `{"body":"` + strings.Repeat("x", 200) + `"}`
	for _, tc := range []struct {
		name, text string
		options    Options
		to         *Target
		want       string // messages, columns and first message, or the error
	}{
		{"a.csv", "n:int64,_body\n1,x\n2,y\n", Options{}, flights, "2 [{n int64} {_body }] x"},
		{"a.jsonl", `{"fields":{"n":1,"s":"x"},"body":"y"}`, Options{}, nil, "1 [{n int64} {s string}] y"},
		{"stdin", `{"n":1}`, Options{Format: portable.Objects}, flights, "1 [{n int64}] "},
		{"a.csv", "a;b, c\nx;1,2\n", Options{Separator: ';'}, flights, "1 [{a string} {b, c string}] "},
		{"a.csv", "n:int64\n1\n", Options{Subject: "n.{n}"}, flights, "1 [{n int64}] "},
		{"a.csv", "a,b\nx,y\nx,\n", Options{Subject: "{a}.{b}"}, flights, `a.csv:3: the subject {a}.{b} needs the field "b"`},
		{"a.tsv", "_body\nx, y\n", Options{}, flights, "1 [{_body }] x, y"},
		{"a.TAB", "a, b\t_body\n1, 2\tx\n", Options{}, flights, "1 [{a, b string} {_body }] x"},
		{"a.tsv", "a,b\nx,y\n", Options{}, flights, "a.tsv:1: cells may be separated by ',', or by tabs"},
		{"a.tsv", "a,_body\nx,y\n", Options{Separator: ','}, flights, "1 [{a string} {_body }] y"},
		{"a.csv", "", Options{}, flights, "0 []"},
		{"a.jsonl", "\n" + long, Options{}, nil, "1 [] " + strings.Repeat("x", 200)},
		{"a.jsonl", "\n" + long, Options{}, &small, "a.jsonl:2: "},
		{"a.csv", "n:int64\n1\nx\n", Options{}, flights, `a.csv:3:1: column "n:int64": `},
	} {
		i, err := New(tc.name, strings.NewReader(tc.text), tc.options)
		if err != nil {
			t.Fatal(err)
		}
		s, err := i.Check(t.Context(), tc.to)
		got := ""
		if err != nil {
			got = err.Error()
		} else if got = fmt.Sprint(s.Messages, " ", s.Columns); s.First != nil {
			got += " " + string(s.First.Body)
		}
		if got != tc.want && (err == nil || !strings.HasPrefix(got, tc.want) || !errors.Is(err, client.ErrInvalidArgument)) {
			t.Errorf("%q: %s, want %s", tc.text, got, tc.want)
		}
	}
}

// A caller finds the setting that may help.
func TestErrorHasRemedy(t *testing.T) {
	i, err := New("stdin", strings.NewReader("a;b, c\nx;1,2\n"), Options{Format: portable.CSV})
	if err != nil {
		t.Fatal(err)
	}
	_, err = i.Check(t.Context(), nil)
	var text *portable.Error
	if !errors.As(err, &text) || text.Try != portable.TrySeparator {
		t.Error(err)
	}
}

func TestCheckFindsChangedInput(t *testing.T) {
	dir := t.TempDir()
	text := numbered(1000, true)
	write(t, dir, "flights.csv.import", sessionFile)
	for _, tc := range []struct {
		text, want string
	}{
		{text, ""},
		{strings.Replace(text, "\n900,", "\n901,", 1), ""}, // behind what is confirmed
		{strings.Replace(text, "\n5,", "\n6,", 1), "flights.csv has changed: its first 591 lines are imported, and differ from the present ones"},
	} {
		i, err := Open(write(t, dir, "flights.csv", tc.text), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = i.Check(t.Context(), flights); (err == nil) != (tc.want == "") || err != nil && !strings.HasSuffix(err.Error(), tc.want) {
			t.Errorf("%v, want %q", err, tc.want)
		}
		if err := i.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Check does not wait for an input that blocks when its context ends.
func TestCheckEndsWithContext(t *testing.T) {
	input, w := io.Pipe()
	defer w.Close()
	i, err := New("stdin", input, Options{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancelCause(t.Context())
	interrupt(io.ErrClosedPipe)
	if _, err := i.Check(ctx, nil); !errors.Is(err, io.ErrClosedPipe) {
		t.Error(err)
	}
}

func TestOptions(t *testing.T) {
	_, err := New("a.csv", strings.NewReader(""), Options{Format: "xml", Separator: '"', Timeout: -time.Second})
	if !errors.Is(err, client.ErrInvalidArgument) {
		t.Fatal(err)
	}
	for _, want := range []string{`format "xml": it must be jsonl, csv, objects or lines`, `separator '"': `, "timeout -1s: "} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not say %s", err, want)
		}
	}
	if _, err := Open(t.TempDir()+"/missing.csv", Options{}); err == nil {
		t.Error("a missing file was opened")
	}
}
