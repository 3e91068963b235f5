package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unicode/utf16"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// hostile is a text with all kinds of characters that act on a terminal.
const hostile = "a\x1b[31mb\u009b2Jc\u202ed\re\x7f"

const hostileShown = `a\x1b[31mb\u009b2Jc\u202ed\re\x7f`

func TestTablesShowText(t *testing.T) {
	var out bytes.Buffer
	cli.PrintTable(&out, []string{hostile}, [][]any{{hostile + "\n"}, {7}})
	if text := out.String(); !strings.Contains(text, hostileShown+`\n`) || !strings.Contains(text, "\n7\n") || strings.ContainsAny(text, "\x1b\u009b\u202e\r\x7f") {
		t.Errorf("%q", text)
	}
}

func TestErrorsShowText(t *testing.T) {
	for _, args := range [][]string{{"realm", "validate", hostile}, {hostile}, {"status", "--connect", hostile}} {
		code, _, errs := output(t, "", args...)
		if code == cli.ExitOK || !strings.Contains(strings.ReplaceAll(errs, `\u007f`, `\x7f`), hostileShown) || strings.ContainsAny(errs, "\x1b\u009b\u202e\r\x7f") {
			t.Errorf("%q: %d, %q", args, code, errs)
		}
	}
	// JSON has the text unchanged.
	_, _, errs := output(t, "", "realm", "validate", hostile, "-o", "json")
	var answer struct{ Error cli.ErrorView }
	if err := json.Unmarshal([]byte(errs), &answer); err != nil || !strings.Contains(answer.Error.Message, hostile) {
		t.Errorf("%v: %q", err, errs)
	}
}

func TestProgressStaysProgress(t *testing.T) {
	var out bytes.Buffer
	w := cli.TextWriter{Writer: &out}
	for _, text := range []string{cli.ClearLine + "1 s " + hostile, "\rline\n\t2"} {
		if n, err := io.WriteString(w, text); n != len(text) || err != nil {
			t.Errorf("%d, %v", n, err)
		}
	}
	if got, want := out.String(), cli.ClearLine+"1 s "+hostileShown+"\rline\n\t2"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// bench compare escapes the texts in a report, and reads the encodings in which shells save files.
func TestForeignBenchReport(t *testing.T) {
	text, err := json.Marshal(map[string]any{"scenario": "publish", "msgs_per_s": 1000, "durability": hostile})
	if err != nil {
		t.Fatal(err)
	}
	var wide []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + string(text))) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	a, b := filepath.Join(t.TempDir(), "a.json"), filepath.Join(t.TempDir(), "b.json")
	for file, saved := range map[string][]byte{a: text, b: wide} {
		if err := os.WriteFile(file, saved, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	code, out, errs := output(t, "", "bench", "compare", a, b)
	if code != cli.ExitOK || !strings.Contains(out, hostileShown) || strings.ContainsAny(out, "\x1b\u009b\u202e\r\x7f") {
		t.Errorf("%d: %q, %q", code, out, errs)
	}
}

// A command fails if its output cannot be written, for example to a full disk.
func TestOutputIsLost(t *testing.T) {
	full, disk := io.Pipe()
	if err := full.CloseWithError(errors.New("no space left")); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "a.json")
	if err := os.WriteFile(file, []byte(`{"scenario": "publish", "msgs_per_s": 1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"bench", "compare", file, file}, {"version"}, {"bench", "--help"}} {
		var errs strings.Builder
		if code := run(t.Context(), args, strings.NewReader(""), disk, &errs, nil); code != cli.ExitFailed || !strings.Contains(errs.String(), "no space left") {
			t.Errorf("%q: ended with %d: %s", args, code, &errs)
		}
	}
}

// A write may fail after the command has given it up. A reader that has left is no cause for a message then, either.
func TestReaderThatLeftIsNotReported(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	if err := r.CloseWithError(syscall.EPIPE); err != nil {
		t.Fatal(err)
	}
	var errs strings.Builder
	if code := run(t.Context(), []string{"version"}, strings.NewReader(""), w, &errs, nil); code != cli.ExitFailed || errs.Len() > 0 {
		t.Errorf("exit status %d: %s", code, &errs)
	}
}
