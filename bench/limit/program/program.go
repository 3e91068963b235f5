package program

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/internal/delay"
	"github.com/perdure/perdure/bench/limit/child"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// Main runs a program, and ends the process with an exit status if it fails. The
// context of the program ends with Ctrl-C. If go run started the program, the context
// also ends with go run.
func Main(name string, run func(ctx context.Context, args []string, out, progress io.Writer) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, leave := child.UnderGoRun(ctx)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	leave()
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
	}
	os.Exit(code(err))
}

// A UsageError means that the flags are invalid.
type UsageError struct{ Err error }

func (e *UsageError) Error() string { return e.Err.Error() }
func (e *UsageError) Unwrap() error { return e.Err }

// code returns the exit status, as perdure does: 0 success, 1 failure, 2 usage error.
func code(err error) int {
	var usage *UsageError
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return 0
	case errors.As(err, &usage):
		return 2
	}
	return 1
}

// Table describes a program and its flags, for the help text.
type Table struct {
	Name  string
	About string   // one sentence
	Only  string   // examples for -only
	Quick string   // what -quick changes
	Known []string // the words that -only accepts
}

// Options are the values of the flags.
type Options struct {
	JSON       bool
	Only       ratio.Selection
	Quick      bool
	Runs       int           // alternating pairs
	Warm, Time time.Duration // of a run: before the measurement, and of the measurement
	RoundTrip  time.Duration // added between the servers of both sides
	Perdure    string        // path of a binary; empty to build one
	Report     string        // path of a page with charts; empty for none
	Progress   io.Writer
}

// Parse reads the flags. more, if not nil, declares the flags that only this program
// has. The error is flag.ErrHelp or a *UsageError.
func (t Table) Parse(args []string, progress io.Writer, more func(*flag.FlagSet)) (Options, error) {
	o, err := t.parse(args, progress, more)
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		err = &UsageError{err}
	}
	return o, err
}

func (t Table) parse(args []string, progress io.Writer, more func(*flag.FlagSet)) (Options, error) {
	o := Options{Progress: progress}
	flags := flag.NewFlagSet(t.Name, flag.ContinueOnError)
	flags.SetOutput(progress)
	flags.Usage = func() {
		fmt.Fprintf(progress, "usage: go run . [flags]\n%s README.md says what is compared.\nEach flag can be set in the environment, as %s.\n", t.About, t.variable("runs"))
		flags.PrintDefaults()
	}
	format := flags.String("o", "table", "what to print: table or json")
	only := flags.String("only", "", "loads, such as "+t.Only)
	flags.BoolVar(&o.Quick, "quick", false, t.Quick)
	flags.IntVar(&o.Runs, "runs", 5, "alternating pairs of runs")
	seconds := flags.Float64("seconds", 5, "seconds of a run, after a warm-up of two fifths of that, 2 s at most")
	flags.DurationVar(&o.RoundTrip, "round-trip", 0, "time that is added to a round trip between servers, such as 1ms between zones")
	flags.StringVar(&o.Perdure, "perdure", "", "binary of perdure; built from this repository unless given")
	flags.StringVar(&o.Report, "report", "", "file for a page with charts")
	if more != nil {
		more(flags)
	}
	if err := t.fromEnvironment(flags); err != nil {
		return o, err
	}
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	set := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { set[f.Name] = true })
	if o.Quick && !set["runs"] {
		o.Runs = 3
	}
	if o.Quick && !set["seconds"] {
		*seconds = 2
	}
	o.JSON = *format == "json"
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("%q is not a flag", flags.Arg(0))
	case *format != "json" && *format != "table":
		return o, fmt.Errorf("-o %s: it must be table or json", *format)
	case o.Runs < 1 || *seconds <= 0:
		return o, errors.New("runs and seconds must be positive")
	case o.RoundTrip < 0 || o.RoundTrip > delay.Longest:
		return o, fmt.Errorf("-round-trip %v: it must be 0 to %v", o.RoundTrip, delay.Longest)
	}
	o.Time = time.Duration(*seconds * float64(time.Second))
	o.Warm = min(o.Time*2/5, 2*time.Second)
	var err error
	o.Only, err = ratio.ParseSelection(*only, t.Known)
	return o, err
}

// Load names a load of this run of the program.
func (o Options) Load(scenario string, size int, durability string) ratio.Load {
	return ratio.Load{Scenario: scenario, Size: size, Durability: durability, RoundTrip: o.RoundTrip.Microseconds()}
}

// variable returns the name of the environment variable for a flag.
func (t Table) variable(flag string) string { return strings.ToUpper(t.Name + "_" + flag) }

// fromEnvironment sets the flags whose variables are set.
func (t Table) fromEnvironment(flags *flag.FlagSet) (err error) {
	flags.VisitAll(func(f *flag.Flag) {
		name := t.variable(f.Name)
		value, set := os.LookupEnv(name)
		if !set {
			return
		}
		if e := flags.Set(f.Name, value); e != nil {
			err = errors.Join(err, fmt.Errorf("%s=%q: %w", name, value, e))
		}
	})
	return err
}

// Print writes the finished rows, and returns the errors of the others.
func (o Options) Print(ctx context.Context, out io.Writer, rows []ratio.Row, failed []error) error {
	if ctx.Err() != nil {
		failed = append(failed, fmt.Errorf("%w: the table is not whole", context.Cause(ctx)))
	}
	write := ratio.WriteTable
	if o.JSON {
		write = ratio.WriteJSON
	}
	host, now := bench.ThisHost(), time.Now().UTC().Truncate(time.Second)
	for i := range rows {
		rows[i].Host, rows[i].Time = host, now
	}
	failed = append(failed, write(out, rows))
	if o.Report != "" && len(rows) > 0 {
		failed = append(failed, writeReport(o.Report, rows))
	}
	return errors.Join(failed...)
}

// writeReport writes the page that perdure bench report makes of the JSON of the rows.
func writeReport(path string, rows []ratio.Row) error {
	var text, page bytes.Buffer
	if err := ratio.WriteJSON(&text, rows); err != nil {
		return err
	}
	results, err := bench.ReadResults("this run", &text)
	if err != nil {
		return err
	}
	if err := bench.WriteResults(&page, []bench.Results{results}, time.Now()); err != nil {
		return err
	}
	return os.WriteFile(path, page.Bytes(), 0o666)
}
