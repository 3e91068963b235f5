package clustercmd

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/store/statefile"
)

// StateDiff is the output of `state diff -o json`.
type StateDiff struct {
	Equal       bool                   `json:"equal"`
	More        bool                   `json:"more"`
	Differences []statefile.Difference `json:"differences"`
}

func stateDiffCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diff A B",
		Short: "Show the differences between two files",
		Long: "Compares the states in two files by the names of stores and durables: ids, pending sets,\n" +
			"delivery counts, publisher sessions and messages. It ignores when and by which service the files\n" +
			"were saved. The command ends with 1 if the states differ.",
		Example: "  perdure state diff main.state main.state.backup\n" +
			"  perdure state diff before.state after.state --count 1000 -o json",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return cli.Usagef(cmd, "two files are compared, %d given", len(args))
			}
			return nil
		},
	}
	limit := cmd.Flags().Int("count", 50, "show at most this many differences")
	cli.Alias(cmd, "count", "limit")
	output := cli.OutputFlag(cmd)
	places := statecli.PlacesFlag(p, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *limit < 1 {
			return cli.Usagef(cmd, "--count %d: it must be 1 or more", *limit)
		}
		result := StateDiff{Differences: []statefile.Difference{}}
		var sides [2]io.Reader
		meter := p.Meter(cli.Step{})
		defer meter.End()
		var both uint64 // bytes
		for i, name := range args {
			f, err := places.State(name, true)
			if err != nil {
				return err
			}
			defer f.Close() // it was only read
			f.Show(meter, "checking "+name)
			_, totals, err := f.Verify()
			if err != nil {
				return err
			}
			both += uint64(totals.Size)
			if sides[i], err = f.Start(); err != nil {
				return err
			}
		}
		meter.Update(func(s *cli.Step) { *s = cli.Step{What: "comparing", Total: both} })
		var err error
		result.More, err = statefile.Diff(sides[0], sides[1], *limit, func(d statefile.Difference) error {
			result.Differences = append(result.Differences, d)
			return nil
		})
		if err != nil {
			return err
		}
		result.Equal = len(result.Differences) == 0
		if err := printDiff(p, result, args, *output); err != nil || result.Equal {
			return err
		}
		return &cli.AlreadyReported{Err: cli.Failuref(cli.ReasonDifferent, "the states differ")}
	}
	return cmd
}

func printDiff(p *cli.Program, d StateDiff, files []string, output cli.Format) error {
	if output == cli.FormatJSON {
		return p.WriteJSON(p.Stdout, d)
	}
	if d.Equal {
		fmt.Fprintln(p.Stdout, "the states are equal")
		return nil
	}
	var rows [][]any
	for _, x := range d.Differences {
		rows = append(rows, []any{x.Store, x.Durable, x.What, cmp.Or(x.A, "(absent)"), cmp.Or(x.B, "(absent)")})
	}
	cli.PrintTable(p.Stdout, []string{"store", "durable", "what", files[0], files[1]}, rows)
	if d.More {
		fmt.Fprintln(p.Stdout, "and more; --count shows them")
	}
	return nil
}
