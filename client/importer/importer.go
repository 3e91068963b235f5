package importer

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message/portable"
)

// Options say how to read the input and how to continue. The zero value suits most files.
type Options struct {
	// Format is the format of the input. By default the name of the input decides: .csv,
	// .tsv and .tab are CSV, everything else is JSON Lines.
	Format portable.Format
	// Separator separates the cells of CSV. By default the import detects it.
	Separator byte
	// Dialect says how to read quotes, backslashes and long decimals. By default the import ends where they have two meanings.
	Dialect portable.Dialect
	// Subject gives each message a subject, such as flights.{origin}.{destination}: see
	// [portable.SubjectTemplate]. By default the messages stay as they are.
	Subject string
	// MustBeWanted ends the import at a batch with a message that no durable wants: see [client.MustBeWanted].
	// An input that begins with an exported line is always imported in that way, unless DropUnwanted is set.
	MustBeWanted bool
	// DropUnwanted lets the store drop the exported lines that no durable wants.
	DropUnwanted bool
	// Map names a map. The import puts each message into it, under the message's key, and publishes none.
	// The lines of perdure map ls need it.
	Map string
	// Overwrite lets the import replace the values that an independent map has. Without it, the import ends at the first
	// batch that has another value for such a key.
	Overwrite bool

	// Session is the name of the session file, which records the progress. By default
	// Open uses the name of the input with ".import" appended, and New uses no file. Run
	// creates the file, and removes it when all messages are published.
	Session string
	// Again continues an import although the servers have forgotten its publisher session, or the store has
	// lost lines that it had confirmed. Messages that were in flight may then be stored twice.
	Again bool

	// Timeout limits how long Run waits for the outcome of a batch. Set it to the retry
	// duration of the client (client.WithRetry). The default is no limit.
	Timeout time.Duration
	// OnOutcome, if it is set, is called with the outcome of each batch, in order. The
	// calls come from another goroutine, and end before Run returns.
	OnOutcome func(Outcome)
	// OnWarning, if it is set, is called before the first batch that can make a durable discard messages, once
	// for each durable. Otherwise [Import.Warnings] has these texts.
	OnWarning func(text string)
}

// complete sets defaults, and reports all options that are wrong.
func (o *Options) complete(input string) error {
	var errs []error
	format, err := portable.FindFormat(string(o.Format), input)
	if err != nil {
		errs = append(errs, fmt.Errorf("format %w", err))
	}
	o.Format = format
	if !portable.ValidSeparator(o.Separator) {
		errs = append(errs, fmt.Errorf("separator %q: it must be ASCII, and neither a quote nor a line end", o.Separator))
	}
	errs = append(errs, o.Dialect.Validate())
	if o.MustBeWanted && o.DropUnwanted {
		errs = append(errs, errors.New("unwanted messages cannot be both refused and dropped; choose one"))
	}
	if o.Timeout < 0 {
		errs = append(errs, fmt.Errorf("timeout %v: it cannot be negative", o.Timeout))
	}
	if err := errors.Join(errs...); err != nil {
		return refusal(invalidArgument, err, "%v", err)
	}
	return nil
}

// Outcome is what became of a batch: all of its messages are stored, or none is.
type Outcome struct {
	First, Last int            // lines of the input
	Messages    int            // number of messages on these lines
	Unwanted    int            // how many of them the store has dropped, because no durable wants them
	Receipt     client.Receipt // of the first message; the others have the ids that follow
	Err         error          // as client.Future returns it
}

// Import reads one input. Call Run or Check once, and then Close.
type Import struct {
	options Options
	file    *os.File // what Open opened; nil after New
	input   *batcher
	session *session

	crowding crowding
	warnings []string // about the target
	doubted  []string // see warnOfMaps
}

// Open opens a file and reads the session file of an earlier run, if there is one.
func Open(name string, o Options) (*Import, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	if o.Session == "" {
		o.Session = name + ".import"
	}
	i, err := New(name, file, o)
	if err != nil {
		_ = file.Close() // nothing was written
		return nil, err
	}
	i.file = file
	return i, nil
}

// New is like Open for an input that is open already, such as standard input. Errors call
// the input by the name. If Run or Check fails, a goroutine may still wait in a Read of
// the input, so the caller must not read from it.
func New(name string, input io.Reader, o Options) (*Import, error) {
	if err := o.complete(name); err != nil {
		return nil, err
	}
	s, err := readSession(o.Session)
	if err != nil {
		return nil, err
	}
	i := &Import{options: o, input: newBatcher(name, input, o), session: s, crowding: crowding{added: map[*discarding]addition{}}}
	if o.Subject != "" {
		if i.input.subject, err = portable.ParseSubjectTemplate(o.Subject); err != nil {
			return nil, refusal(invalidArgument, err, "subject: %v", err)
		}
	}
	return i, nil
}

// Warnings returns doubts about the input that Run or Check has read, such as a first line of CSV that seems
// to be a row. Each begins with its line.
func (i *Import) Warnings() []string { return slices.Concat(i.input.warnings, i.warnings) }

// Close closes the files that the import opened. It does not remove the session file.
func (i *Import) Close() error {
	i.session.close()
	if i.file == nil {
		return nil
	}
	file := i.file
	i.file = nil
	return file.Close()
}
