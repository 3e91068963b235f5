package messagecmd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

// pubInput is the source of the messages.
type pubInput struct {
	name    string // of the source, for errors about a line
	bodies  []string
	lines   io.Reader // nil if there are bodies
	file    *os.File  // the file to close, or nil
	jsonl   bool
	headers []message.Header
	fields  []message.Field           // that every message gets beside its own
	timing  message.Message           // its TTL, times of delivery and Key are those of every message
	subject *portable.SubjectTemplate // nil: none
	flags   string                    // the flags that the command to continue needs

	publishKey string // of the whole input; empty: none
	verbatim   bool   // the body is a file, which may have any bytes

	// each sets these:
	head beginning // of the lines, as they were saved
	odd  string    // the first body that the user may not have meant, and why
}

// beginning keeps the first two bytes that are written to it.
type beginning []byte

func (b *beginning) Write(p []byte) (int, error) {
	if len(*b) < 2 {
		*b = append(*b, p[:min(len(p), 2-len(*b))]...)
	}
	return len(p), nil
}

// liveText reads lines that may come one by one. The search for a byte order mark waits for three bytes, and would hold
// back a first line such as "1". So it runs only if the first byte is not ASCII.
type liveText struct {
	saved *bufio.Reader
	text  io.Reader // nil before the first byte
}

func (l *liveText) Read(p []byte) (int, error) {
	if l.text == nil {
		first, err := l.saved.Peek(1)
		if err != nil {
			return 0, err
		}
		l.text = l.saved
		if first[0] >= utf8.RuneSelf {
			l.text = usertext.NewReader(l.saved)
		}
	}
	return l.text.Read(p)
}

// pubBodies returns the bodies that the arguments or --from-file give. Without any, the command reads lines.
func pubBodies(p *cli.Program, cmd *cobra.Command, args []string, jsonl, file string) ([]string, error) {
	if err := notEmpty(cmd, "from-file"); err != nil {
		return nil, err
	}
	switch {
	case jsonl != "" && len(args) > 0:
		return nil, cli.Usagef(cmd, "both BODY and --jsonl given; one of them is enough")
	case file != "" && (jsonl != "" || len(args) > 0):
		return nil, cli.Usagef(cmd, "--from-file gives the only BODY; omit the other ones, and --jsonl")
	case file != "":
		body, err := readValue(p, file)
		return []string{string(body)}, err
	case !slices.Contains(args, fromStdin):
		return args, nil
	case len(args) > 1:
		return nil, cli.Usagef(cmd, "- stands for the lines of standard input, and takes no other BODY")
	}
	return nil, nil
}

func pubSource(p *cli.Program, bodies []string, jsonl string) (*pubInput, error) {
	in := &pubInput{name: "stdin", bodies: bodies, jsonl: jsonl != ""}
	switch {
	case jsonl != "" && jsonl != "-":
		f, err := os.Open(jsonl)
		if err != nil {
			return nil, err
		}
		in.name, in.lines, in.file = jsonl, f, f
	case len(bodies) == 0:
		in.lines = p.Stdin
	}
	return in, nil
}

func (in *pubInput) close() {
	if in.file != nil {
		_ = in.file.Close()
	}
}

// each calls take for every message in order, with the number of its line or BODY. It stops when ctx
// ends or take fails. The error of take gets the place of the message.
func (in *pubInput) each(ctx context.Context, take func(int, *message.Message) error) error {
	do := func(number int, m *message.Message) error {
		if err := in.subject.Apply(m); err != nil {
			return cli.Failuref("INVALID_ARGUMENT", "%w", err)
		}
		return take(number, m)
	}
	if in.lines == nil {
		for i, body := range in.bodies {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			in.look(fmt.Sprintf("BODY %d", i+1), []byte(body))
			if err := do(i+1, in.complete(&message.Message{Body: []byte(body)})); err != nil {
				return fmt.Errorf("BODY %d: %w", i+1, err)
			}
		}
		return nil
	}
	text := &liveText{saved: bufio.NewReader(io.TeeReader(in.lines, &in.head))}
	next := nextLine(text)
	if in.jsonl {
		next = nextObject(text)
	}
	for line := range readAhead(ctx, next) {
		if ctx.Err() != nil {
			break
		}
		place := fmt.Sprintf("%s:%d", in.name, line.number)
		if line.err != nil {
			return fmt.Errorf("%s: %w", place, line.err)
		}
		if !in.jsonl {
			in.look(place, line.message.Body)
		}
		if err := do(line.number, in.complete(line.message)); err != nil {
			return fmt.Errorf("%s: %w", place, err)
		}
	}
	return context.Cause(ctx)
}

// complete gives m what every message of the command has.
func (in *pubInput) complete(m *message.Message) *message.Message {
	m.Headers, m.Fields = in.headers, append(m.Fields, in.fields...)
	m.TTL, m.DeliverAt, m.DeliverAfter, m.Key = in.timing.TTL, in.timing.DeliverAt, in.timing.DeliverAfter, in.timing.Key
	return m
}

// look records the first body that the user may not have meant. The command publishes it unchanged,
// because a body may have any bytes.
func (in *pubInput) look(place string, body []byte) {
	switch {
	case in.odd != "", in.verbatim:
	case !utf8.Valid(body):
		in.odd = fmt.Sprintf("%s is not UTF-8 and was published as bytes; if it is text, save the file as UTF-8", place)
	case in.lines != nil && bytes.IndexByte(body, 0) >= 0:
		in.odd = fmt.Sprintf("%s has a zero byte, and all lines were published as bytes; if they are text, save the file as UTF-8", place)
	case in.lines != nil && bytes.IndexByte(body, '\r') >= 0:
		in.odd = fmt.Sprintf("%s has carriage returns in it and was published as one message; "+
			"if each ends a line, convert the text with: tr '\\r' '\\n'", place)
	}
}

// linesAhead limits how many lines are read before they are published, so that reading and
// publishing overlap.
const linesAhead = 256

// pubLine is a message of the input, or the reason why there are no more.
type pubLine struct {
	number  int
	message *message.Message
	err     error
}

// readAhead yields lines until ctx ends or a line has an error. It yields that line, too, except at
// io.EOF. After ctx has ended, a goroutine may stay blocked in the reader until the process ends.
func readAhead(ctx context.Context, next func() pubLine) func(yield func(pubLine) bool) {
	lines := make(chan pubLine, linesAhead)
	go func() {
		defer close(lines)
		for {
			line := next()
			if line.err == io.EOF {
				return
			}
			select {
			case lines <- line:
			case <-ctx.Done():
				return
			}
			if line.err != nil {
				return
			}
		}
	}()
	return func(yield func(pubLine) bool) {
		for {
			select {
			case line, more := <-lines:
				if !more || !yield(line) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// nextLine returns a function that returns each line of a text as a message.
func nextLine(in io.Reader) func() pubLine {
	s := bufio.NewScanner(in)
	s.Buffer(make([]byte, 64<<10), message.HardMaxMessageSize)
	s.Split(splitLines)
	number := 0
	return func() pubLine {
		number++
		if s.Scan() {
			if number == 1 && bytes.IndexByte(s.Bytes(), 0) >= 0 { // such as an archive; later lines may have any bytes
				return pubLine{number: number, err: cli.Failuref("INVALID_ARGUMENT", "%w", usertext.ErrNotText)}
			}
			return pubLine{number: number, message: &message.Message{Body: bytes.Clone(s.Bytes())}}
		}
		err := s.Err()
		switch {
		case err == nil:
			err = io.EOF
		case errors.Is(err, bufio.ErrTooLong):
			err = cli.Failuref("MESSAGE_TOO_LARGE", "the line is longer than %d bytes, the largest message", message.HardMaxMessageSize)
		}
		return pubLine{number: number, err: err}
	}
}

// splitLines splits at \n, and removes any \r before it. Any other \r belongs to the message,
// because some formats separate their parts with it.
func splitLines(data []byte, atEOF bool) (advance int, token []byte, err error) {
	line, advance := data, len(data)
	if i := bytes.IndexByte(data, '\n'); i >= 0 {
		line, advance = data[:i], i+1
	} else if !atEOF || len(data) == 0 {
		return 0, nil, nil
	}
	for len(line) > 0 && line[len(line)-1] == '\r' {
		line = line[:len(line)-1]
	}
	return advance, line, nil
}

// nextObject returns a function that returns each line of JSON Lines as a message.
func nextObject(in io.Reader) func() pubLine {
	r := portable.NewReader(in, portable.Objects)
	return func() pubLine {
		m, err := r.Next()
		number, _ := r.Line()
		wrong := new(portable.Error)
		switch {
		case err == nil && exported(m):
			err = cli.Failuref("INVALID_ARGUMENT", "this is a message as perdure export and sub print it: publish it with perdure store import, "+
				"which has --format objects to make each member a field")
		case !errors.As(err, &wrong):
		case errors.Is(err, message.ErrTooLarge) && wrong.Column == 0:
			err = cli.Failuref("MESSAGE_TOO_LARGE", "%w", wrong.Err)
		case wrong.Try == portable.TryLines:
			err = cli.Failuref("INVALID_ARGUMENT", "at column %d, %w; to publish each line as a body, leave out --jsonl: perdure pub ENDPOINT < FILE", wrong.Column, wrong.Err)
		case wrong.Try == portable.TryCSV:
			err = cli.Failuref("INVALID_ARGUMENT", "%w; without --jsonl each line is published as text, and perdure store import reads CSV", wrong.Err)
		case wrong.Column == 0:
			err = cli.Failuref("INVALID_ARGUMENT", "%w", wrong.Err)
		default:
			err = cli.Failuref("INVALID_ARGUMENT", "at column %d, %w", wrong.Column, wrong.Err)
		}
		return pubLine{number, m, err}
	}
}

// exported reports whether the fields of m are the members of an exported message.
func exported(m *message.Message) bool {
	for _, name := range []string{"id", "stamp", "count", "fields", "headers"} {
		if _, found := m.Get(name); !found {
			return false
		}
	}
	return true
}
