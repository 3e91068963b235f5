package benchcmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func benchMachineCommand(p *cli.Program) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "machine",
		Short: "Measure the cost of memory, disk and waiting on this machine",
		Long: "Measures the operations that servers depend on, within ten seconds: the first touch of memory,\n" +
			"writes through and past the page cache, a sync, a TCP round trip, and waking a thread. The costs\n" +
			"explain why the same load is faster on one machine than on another.\n\n" +
			"The command writes less than 1 GiB to files in --data, and removes them at the end.",
		Example: "  perdure bench machine\n" +
			"  perdure bench machine -o json",
		Args: cli.NoArgs,
	}
	output := cli.OutputFlag(cmd)
	cmd.Flags().StringVar(&dir, "data", "", "where to put the files; the system's temporary directory unless given")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		shown := newProgress(p, 1)
		shown.show(bench.Load{}, bench.Progress{Phase: "measure this machine, for up to ten seconds"})
		m, err := bench.MeasureMachine(cmd.Context(), dir)
		shown.finish()
		if err != nil {
			return err
		}
		return p.Print(*output, m, func(w io.Writer) { printMachine(w, m) })
	}
	return cmd
}

func printMachine(w io.Writer, m *bench.Machine) {
	var rows [][]any
	micros := func(v float64) string { return decimals(1)(v) + " us" }
	for _, price := range m.Prices {
		rate := ""
		if price.MBPerSec > 0 {
			rate = whole(price.MBPerSec)
		}
		rows = append(rows, []any{price.About, micros(price.Mean), micros(price.P50), micros(price.P99), rate})
	}
	cli.PrintTable(w, []string{"operation", "mean", "p50", "p99", "MB/s"}, rows)
	for _, missing := range m.Missing {
		fmt.Fprintf(w, "not measured: %s: %s\n", missing.Name, missing.Reason)
	}
}
