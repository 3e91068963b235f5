package statecli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// ExportFormat is the format of exported messages, and the value of -o. An import reads each format.
type ExportFormat struct {
	format      portable.Format
	spreadsheet bool // keep spreadsheets from reading cells as formulas
}

// exportNames maps the values of -o to formats.
var exportNames = map[string]portable.Format{
	"json": portable.JSONLines, "csv": portable.CSV,
	string(cli.FormatTable): portable.JSONLines, // PERDURE_OUTPUT=table is meant for other commands
}

func (f *ExportFormat) String() string {
	if f.format == portable.CSV {
		return "csv"
	}
	return "json"
}

// Set implements [pflag.Value].
func (f *ExportFormat) Set(s string) error {
	format, known := exportNames[s]
	if !known {
		return fmt.Errorf("%q is neither json nor csv%s", s, cli.RedirectHint(s))
	}
	f.format = format
	return nil
}

// Type implements [pflag.Value].
func (f *ExportFormat) Type() string { return "json|csv" }

// ExportFlag declares the flags for the format of an export.
func ExportFlag(cmd *cobra.Command) *ExportFormat {
	f := ExportFormat{format: portable.JSONLines}
	cmd.Flags().VarP(&f, "output", "o", "how to print: an object or a row for each message")
	cli.Choices(cmd, "output", "json", "csv")
	cmd.Flags().BoolVar(&f.spreadsheet, "for-spreadsheet", false, "with -o csv: put ' before text that a spreadsheet would read as a formula; an import keeps the '")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if f.spreadsheet && f.format != portable.CSV {
			return cli.Usagef(cmd, "--for-spreadsheet is for -o csv")
		}
		return nil
	}
	return &f
}

// SelectionFlags declares the flags that select messages of a state, except for --store. The caller
// calls parse after the flags were parsed.
func SelectionFlags(cmd *cobra.Command, sel *statefile.Selection) (parse func() error) {
	cmd.Flags().StringVar(&sel.Durable, "durable", "", "only what is pending in durables of this name")
	matcher := cmd.Flags().String("match", "", "only messages that match, a JSON object")
	cli.Alias(cmd, "match", "matcher")
	return func() (err error) {
		if *matcher != "" {
			if sel.Matcher, err = message.ParseMatcher(*matcher); err != nil {
				return cli.Usagef(cmd, "--match: %w", err)
			}
		}
		return nil
	}
}

// Export verifies the file, and then prints the selected messages.
func (f *File) Export(p *cli.Program, sel statefile.Selection, format ExportFormat) error {
	meter := p.Meter(cli.Step{})
	defer meter.End()
	_, each, err := f.Records(meter, sel)
	if err != nil {
		return err
	}
	return format.Print(p, func(w *portable.Writer) error { return each(w.Write) })
}

// Records verifies the file. each then yields the selected messages, and reuses them.
func (f *File) Records(meter *cli.Meter, sel statefile.Selection) (_ *statefile.Manifest, each func(func(*portable.Record) error) error, _ error) {
	f.Show(meter, "checking")
	manifest, _, err := f.Verify()
	if err != nil {
		return nil, nil, err
	}
	f.Show(meter, "reading delays")
	in, err := f.Start()
	if err != nil {
		return nil, nil, err
	}
	delays, err := store.ReadSavedDelays(in)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	mapsAmong := independentMaps(manifest)
	return manifest, func(yield func(*portable.Record) error) error {
		f.Show(meter, "exporting")
		in, err := f.Start()
		if err != nil {
			return err
		}
		return statefile.Export(in, sel, func(m *statefile.Message) error {
			return yield(&portable.Record{
				Store: m.Store, Durables: m.Durables, ID: m.ID, Stamp: time.Unix(0, m.Stamp), Count: uint64(m.Ended), Message: &m.Message,
				Postponed: delays.Postponed(m), Maps: mapsAmong(m),
			})
		})
	}, nil
}

// independentMaps returns a function that finds the independent maps among the durables of a message. Its result is nil if the file has none.
func independentMaps(manifest *statefile.Manifest) func(*statefile.Message) []string {
	maps := map[[2]string]bool{}
	for store, names := range manifest.IndependentMaps {
		for _, name := range names {
			maps[[2]string{store, name}] = true
		}
	}
	return func(m *statefile.Message) []string {
		if len(maps) == 0 {
			return nil
		}
		return slices.DeleteFunc(append([]string{}, m.Durables...), func(name string) bool { return !maps[[2]string{m.Store, name}] })
	}
}

// Print prints the records that fill writes.
func (f ExportFormat) Print(p *cli.Program, fill func(*portable.Writer) error) error {
	out := bufio.NewWriterSize(p.Stdout, 1<<16)
	to := io.Writer(out)
	if f.format != portable.CSV {
		to = cli.ForJSON(out)
	}
	w := portable.NewWriter(to, f.format)
	if f.spreadsheet {
		w.ForSpreadsheet()
	}
	err := fill(w)
	if err == nil {
		err = w.Close()
	}
	return errors.Join(err, out.Flush())
}
