package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/internal/usertext"
)

// Format is the value of -o.
type Format string

// The formats that most commands print.
const (
	FormatTable Format = "table"
	FormatJSON  Format = "json"
)

func (f *Format) String() string { return string(*f) }

// Set implements [pflag.Value].
func (f *Format) Set(s string) error {
	switch Format(s) {
	case FormatTable, FormatJSON:
		*f = Format(s)
		return nil
	}
	return fmt.Errorf("%q is neither table nor json%s", s, RedirectHint(s))
}

// Type implements [pflag.Value].
func (f *Format) Type() string { return "table|json" }

// OutputFlag declares -o, --output.
func OutputFlag(cmd *cobra.Command) *Format { return formatFlag(cmd, "output") }

// PrintFlag declares -o, --print, for commands whose --output is an alias of --file.
func PrintFlag(cmd *cobra.Command) *Format { return formatFlag(cmd, "print") }

func formatFlag(cmd *cobra.Command, name string) *Format {
	f := FormatTable
	cmd.Flags().VarP(&f, name, "o", "how to print")
	Choices(cmd, name, "table", "json")
	return &f
}

// Print prints the result of a command: v as JSON, or else what text writes.
func (p *Program) Print(output Format, v any, text func(w io.Writer)) error {
	if output == FormatJSON {
		return p.WriteJSON(p.Stdout, v)
	}
	var all bytes.Buffer
	text(&all)
	_, err := p.Stdout.Write(all.Bytes())
	return err
}

// Printf is [Program.Print] for a result whose text is one format.
func (p *Program) Printf(output Format, v any, format string, args ...any) error {
	return p.Print(output, v, func(w io.Writer) { fmt.Fprintf(w, format, args...) })
}

// TextWriter writes to a terminal. It escapes characters that would act on the terminal, except
// those that begin a line of progress again.
type TextWriter struct{ io.Writer }

func (w TextWriter) Write(b []byte) (int, error) {
	text, begin := string(b), ""
	for _, anew := range []string{ClearLine, "\r"} {
		if rest, found := strings.CutPrefix(text, anew); found {
			text, begin = rest, anew
			break
		}
	}
	if _, err := io.WriteString(w.Writer, begin+usertext.ShownLines(text)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// terminalOutput is standard output on a terminal. Whatever a command prints there, also data that it
// would write unchanged to a file, does not act on the terminal.
type terminalOutput struct {
	w     io.Writer
	mu    sync.Mutex
	begun []byte // the first bytes of a character, which a buffer has cut
}

func (t *terminalOutput) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := append(t.begun, b...)
	whole := len(text)
	for i := max(0, whole-utf8.UTFMax+1); i < whole; i++ {
		if !utf8.FullRune(text[i:]) {
			whole = i
		}
	}
	t.begun = bytes.Clone(text[whole:])
	if _, err := t.w.Write(usertext.Harmless(text[:whole])); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Unescaped returns the writer below one that escapes text, for callers that do so themselves.
func Unescaped(w io.Writer) io.Writer {
	switch w := w.(type) {
	case TextWriter:
		return w.Writer
	case *terminalOutput:
		return w.w
	case *noteWriter:
		return w.w
	}
	return w
}

// ForJSON returns the writer for JSON. It gives the escapes of JSON to characters that would act on
// a terminal. It does so in files and pipes too, because the meaning stays the same.
func ForJSON(w io.Writer) io.Writer { return usertext.HarmlessWriter{Writer: Unescaped(w)} }

// WriteJSONLine writes v as one line of JSON.
func WriteJSONLine(w io.Writer, v any) error {
	e := json.NewEncoder(ForJSON(w))
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// CheckedWriter remembers the first error of its writer, because the code that prints tables and
// help ignores errors. Several goroutines may write.
type CheckedWriter struct {
	io.Writer
	first atomic.Pointer[error]
}

func (w *CheckedWriter) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b)
	if err != nil {
		failed := fmt.Errorf("the output is incomplete: %w", err)
		if errors.Is(err, syscall.EPIPE) { // the user has ended the reader, and needs no error about it
			failed = &AlreadyReported{Err: failed}
		}
		w.first.CompareAndSwap(nil, &failed)
		return n, failed
	}
	return n, nil
}

// Failed returns the first error of the writer, or nil.
func (w *CheckedWriter) Failed() error {
	if err := w.first.Load(); err != nil {
		return *err
	}
	return nil
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool { return hasMode(w, os.ModeCharDevice) }

// ClearLine clears the current line of a terminal.
const ClearLine = "\r\x1b[K"
