package messagecmd

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"github.com/perdure/perdure/client/importer"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message/portable"
)

// ImportResult is the output of `store import -o json`.
type ImportResult struct {
	Cluster string `json:"cluster"`
	PubResult
	Skipped int `json:"skipped"`
}

// open opens the input and the session file.
func (r *importing) open() (*importer.Import, error) {
	if r.file == "-" {
		return importer.New("stdin", r.p.Stdin, r.options)
	}
	return importer.Open(r.file, r.options)
}

// run imports the messages and prints the result. After a failure, its error says how far the import
// came.
func (r *importing) run(ctx context.Context) error {
	t := &tally{}
	var meter *cli.Meter
	if r.file != "-" || !r.p.Interactive() { // a meter would overwrite what the user types
		meter = r.p.Meter(cli.Step{What: "importing", Noun: "line"})
	}
	defer meter.End()
	r.options.OnOutcome = func(o importer.Outcome) {
		t.count(cli.LineRange{First: o.First, Last: o.Last}, o.Messages, o.Receipt, o.Err)
		t.unwanted += o.Unwanted
		meter.Update(func(s *cli.Step) { s.Done = uint64(o.Last) })
	}
	if r.output != cli.FormatJSON { // see warn
		r.options.OnWarning = func(text string) { fmt.Fprintln(r.p.Stderr, "perdure: warning: "+usertext.Shown(text)) }
	}
	in, err := r.open()
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // errors do not matter: the session file is complete after each line
	lost := watchLosses(r.conn)
	c, err := r.conn.Open(ctx, "store import")
	if err != nil {
		return err
	}
	defer cli.CloseClient(c)
	target, err := importer.Find(ctx, c, r.cluster, r.store)
	if err != nil {
		return err
	}
	if r.file == "-" {
		defer countLines(ctx, r.p.Stdin, meter)()
	} else if info, err := os.Stat(r.file); meter != nil && err == nil && info.Mode().IsRegular() {
		if f, err := os.Open(r.file); err == nil { // else the meter does without a total
			defer f.Close() // it was only read
			defer countLines(ctx, f, meter)()
		}
	}
	report, err := in.Run(ctx, c, target)
	meter.End()
	r.warn(in, err)
	switch {
	case report == nil:
		return err
	case err != nil:
		err = &cli.PartialError{Err: err, Progress: r.progress(t, report)}
	}
	cli.CloseClient(c)
	if err := lost.explain(err); err != nil {
		return err
	}
	return r.print(target, t, report)
}

// warn prints the doubts about an input that was read. After a failure with -o json, standard error has
// only the error.
func (r *importing) warn(in *importer.Import, failure error) {
	if failure != nil && r.output == cli.FormatJSON {
		return
	}
	for _, w := range in.Warnings() {
		fmt.Fprintln(r.p.Stderr, "perdure: warning: "+usertext.Shown(w))
	}
}

// progress returns how far a failed run came, including the lines of earlier runs.
func (r *importing) progress(t *tally, report *importer.Report) *cli.Progress {
	if report.SkippedLine > 0 {
		earlier := cli.LineRange{First: 1, Last: report.SkippedLine}
		lines := t.lines[confirmed]
		if len(lines) > 0 && lines[0].First == earlier.Last+1 {
			earlier.Last, lines = lines[0].Last, lines[1:]
		}
		t.lines[confirmed] = append([]cli.LineRange{earlier}, lines...)
		t.last = max(t.last, report.SkippedLine)
	}
	g := t.progress()
	g.Confirmed += report.Skipped
	g.Resumes = report.Resumable
	command := "perdure store import "
	if r.cluster != "" {
		command += cli.ShellQuote(r.cluster) + " "
	}
	command += cli.ShellQuote(r.store) + " " + cli.ShellQuote(r.file) + r.flags
	switch {
	case g.Resumes || g.Next == 1 && len(g.OutOfOrder) == 0 || r.file != "-" && t.published()+report.Skipped == 0:
		g.Continue = command
	case r.options.Format == portable.CSV:
		g.Continue = fmt.Sprintf("(head -n 1 FILE; %s FILE) | %s", linesLeft(g), command)
	default:
		g.Continue = fmt.Sprintf("%s FILE | %s", linesLeft(g), command)
	}
	return g
}

// print prints the result of a successful run.
func (r *importing) print(to *importer.Target, t *tally, report *importer.Report) error {
	result := ImportResult{Cluster: to.Cluster, PubResult: t.result(to.Endpoint), Skipped: report.Skipped}
	result.Store = to.Store
	if r.output == cli.FormatJSON {
		return r.p.WriteJSON(r.p.Stdout, result)
	}
	store := usertext.Shown(result.Store)
	text := fmt.Sprintf("imported %s into store %s", cli.CountOf(result.Published, "message"), store)
	if result.Confirms {
		text += fmt.Sprintf(", confirmed %s", cli.Grouped(result.Confirmed))
	} else {
		text += ", which confirms nothing (publisher_mode: noconfirm)"
	}
	if result.FirstID != 0 {
		text += fmt.Sprintf(", ids %v to %v", result.FirstID, result.LastID)
	}
	if result.Skipped > 0 {
		text += fmt.Sprintf("; the previous run had stored %s", cli.Grouped(result.Skipped))
	}
	_, err := fmt.Fprintln(r.p.Stdout, text)
	if err == nil && result.Published > 0 && result.Confirms && !result.Interested {
		fmt.Fprintf(r.p.Stderr, "perdure: no durable of store %s wants the messages, so none was stored\n", store)
	}
	warnOfUnwanted(r.p, result.PubResult)
	if err == nil && result.Published > 0 && result.Confirms && (!result.Interested || result.Unwanted > 0) {
		for _, name := range r.numbersAsText() {
			fmt.Fprintf(r.p.Stderr, "perdure: the column %q has numbers, but is imported as text; if a matcher compares it with numbers, "+
				"name it %[2]s:int64 or %[2]s:float64\n", name, usertext.Shown(name))
		}
	}
	return err
}

// sampledRows is how many rows numbersAsText reads.
const sampledRows = 100

// numbersAsText returns the columns of a CSV file that have no kind, and only numbers in its first rows.
func (r *importing) numbersAsText() (names []string) {
	if info, err := os.Stat(r.file); r.file == "-" || r.options.Format != portable.CSV || err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(r.file)
	if err != nil {
		return nil
	}
	defer f.Close() // it was only read
	in, numeric := portable.NewReader(f, portable.CSV), map[string]bool{}
	in.SetSeparator(r.options.Separator)
	in.SetFileName(r.file)
	in.SetDialect(r.options.Dialect)
	for range sampledRows {
		m, err := in.Next()
		if err != nil {
			break
		}
		for _, field := range m.Fields {
			text, _ := field.Value.AsString()
			_, err := strconv.ParseFloat(text, 64)
			before, seen := numeric[field.Name]
			numeric[field.Name] = err == nil && (before || !seen)
		}
	}
	for _, c := range in.Columns() {
		if numeric[c.Name] {
			names = append(names, c.Name)
		}
	}
	return names
}
