package benchcmd

import (
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

func benchCompareCommand(p *cli.Program) *cobra.Command {
	output := benchTable
	cmd := &cobra.Command{
		Use:   "compare A.json B.json",
		Short: "Compare two reports",
		Long: "Reads two reports that scenarios printed with -o json. For each load in both files, it prints\n" +
			"how each number changed from the first to the second. A file may hold several objects.\n\n" +
			"A ratio is B / A. A change is certain only if every run of one report was better than every run\n" +
			"of the other. That needs --runs in both.",
		Example: "  perdure bench compare before.json after.json",
		Args:    cobra.ArbitraryArgs,
	}
	cmd.Flags().VarP(&output, "output", "o", "how to print")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) != 2 {
			return cli.Usagef(cmd, "%d files given: compare takes two, A.json and B.json", len(args))
		}
		if output == benchCSV {
			return cli.Usagef(cmd, "-o csv: compare prints table or json")
		}
		a, err := readFile(args[0], bench.ReadSummaries)
		if err != nil {
			return err
		}
		b, err := readFile(args[1], bench.ReadSummaries)
		if err != nil {
			return err
		}
		all, alone, err := bench.Compare(a, b)
		if err != nil {
			return fmt.Errorf("%s, %s: %w", args[0], args[1], err)
		}
		for _, name := range alone {
			fmt.Fprintf(p.Stderr, "perdure: only one of the files has %s\n", name)
		}
		for _, reason := range bench.Unlike(a[0], b[0]) {
			fmt.Fprintf(p.Stderr, "perdure: the runs are not comparable, because %s\n", cli.Cell(reason))
		}
		if output == benchJSON {
			return p.WriteJSON(p.Stdout, all)
		}
		printComparison(p, all)
		return nil
	}
	return cmd
}

// readFile reads a file of results with read, in whatever encoding a shell has saved it.
func readFile[T any](path string, read func(io.Reader) (T, error)) (results T, err error) {
	f, err := os.Open(path)
	if err != nil {
		return results, err
	}
	defer f.Close()
	if results, err = read(usertext.NewReader(f)); err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return results, err
}

func printComparison(p *cli.Program, all []bench.Difference) {
	var rows [][]any
	number := func(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
	for _, d := range all {
		verdict := "worse"
		switch {
		case d.A == d.B:
			verdict = "same"
		case d.Better:
			verdict = "better"
		}
		if d.A != d.B && !d.Apart {
			verdict += "?"
		}
		rows = append(rows, []any{d.Scenario, d.Load, d.Unit, number(d.A), number(d.B), fmt.Sprintf("%.3f", d.Ratio), verdict})
	}
	cli.PrintTable(p.Stdout, []string{"scenario", "load", "number", "A", "B", "B/A", "B is"}, rows)
}
