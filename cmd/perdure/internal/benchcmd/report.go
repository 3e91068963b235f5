package benchcmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// thisRun is the name of a scenario's own results in its report.
const thisRun = "this run"

func benchReportCommand(p *cli.Program) *cobra.Command {
	var page string
	cmd := &cobra.Command{
		Use:   "report FILE.json...",
		Short: "Draw saved results as a page with charts",
		Long: "Reads results that scenarios, bench/peers or bench/limit printed with -o json, and writes one HTML\n" +
			"file that needs no network. With several files, the page compares the last with the earlier ones.\n" +
			"It says so if they are not comparable, for example because the machine or the durability differs.",
		Example: "  perdure bench report after.json\n" +
			"  perdure bench report before.json after.json --report change.html",
		Args: cobra.ArbitraryArgs,
	}
	cmd.Flags().StringVar(&page, "report", "report.html", "file for the page")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || len(args) > bench.MaxReportResults {
			return cli.Usagef(cmd, "%s given: report takes 1 to %d, which -o json wrote", cli.CountOf(len(args), "file"), bench.MaxReportResults)
		}
		if err := checkPage(cmd, page, args); err != nil {
			return err
		}
		list, err := readResults(args)
		if err != nil {
			return err
		}
		if err := writeReport(page, list); err != nil {
			return err
		}
		fmt.Fprintf(p.Stdout, "wrote %s\n", cli.Cell(page))
		return nil
	}
	return cmd
}

// checkPage returns an error if the page has no place, or would replace one of its sources.
func checkPage(cmd *cobra.Command, page string, sources []string) error {
	if dir, err := os.Stat(filepath.Dir(page)); err != nil || !dir.IsDir() {
		return cli.Usagef(cmd, "--report %s: there is no directory %s", page, filepath.Dir(page))
	}
	old, err := os.Stat(page)
	if page == "" || err == nil && old.IsDir() {
		return cli.Usagef(cmd, "--report %q: give the name of a file, such as report.html", page)
	}
	for _, source := range sources {
		if info, err := os.Stat(source); err == nil && old != nil && os.SameFile(old, info) {
			return cli.Usagef(cmd, "--report %s: the page would replace its own results; give another file, such as report.html", page)
		}
	}
	return nil
}

// checkReport checks --report and reads --baseline. It does so before the loads run, so that a
// wrong name does not waste them.
func (o *benchOptions) checkReport(cmd *cobra.Command) (err error) {
	switch {
	case o.report == "" && len(o.baselines) > 0:
		return cli.Usagef(cmd, "--baseline needs --report; perdure bench compare prints a comparison as a table")
	case o.report == "":
		return nil
	case len(o.baselines) >= bench.MaxReportResults:
		return cli.Usagef(cmd, "--baseline: %d files given, and a report takes %d", len(o.baselines), bench.MaxReportResults-1)
	}
	if err := checkPage(cmd, o.report, o.baselines); err != nil {
		return err
	}
	o.earlier, err = readResults(o.baselines)
	return err
}

// readResults reads files of results. Their names in a report omit the directories, unless two
// would then be equal.
func readResults(paths []string) ([]bench.Results, error) {
	var list []bench.Results
	for i, path := range paths {
		name := filepath.Base(path)
		if slices.ContainsFunc(paths, func(other string) bool { return other != path && filepath.Base(other) == name }) {
			name = path
		}
		if name == thisRun || slices.Contains(paths[:i], path) {
			name = fmt.Sprintf("%s (%d)", name, i+1)
		}
		r, err := readFile(path, func(in io.Reader) (bench.Results, error) { return bench.ReadResults(usertext.Shown(name), in) })
		if err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, nil
}

func writeReport(path string, list []bench.Results) error {
	return writeTo(path, func(w io.Writer) error { return bench.WriteResults(w, list, time.Now()) })
}
