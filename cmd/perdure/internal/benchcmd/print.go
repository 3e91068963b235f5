package benchcmd

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// printBench prints the results of all loads. In JSON one load is an object, and several are an
// array.
func printBench(p *cli.Program, o *benchOptions, list []*bench.Summary) error {
	var err error
	switch {
	case o.output == benchCSV:
		err = bench.WriteCSV(p.Stdout, list)
	case o.output == benchJSON && len(list) == 1:
		err = p.WriteJSON(p.Stdout, list[0])
	case o.output == benchJSON:
		err = p.WriteJSON(p.Stdout, list)
	default:
		printSummaries(p, list)
	}
	for _, s := range list {
		if reached, open := s.More[bench.RateReached]; open && reached < bench.RateEnough {
			fmt.Fprintf(p.Stderr, "perdure: rate not reached: %s of %s messages a second were consumed; the times show an overload\n",
				whole(s.MsgsPerSec), cli.Grouped(s.Rate))
		}
	}
	for _, s := range list {
		if !s.Interested && s.Measured > 0 {
			fmt.Fprintln(p.Stderr, "perdure: no durable wants the messages, so none was stored")
			break
		}
	}
	return err
}

// benchColumn is a column of a table of results.
type benchColumn struct {
	title, key string
	text       func(float64) string
}

// The results of the load, and its cost.
var (
	benchSpeed = []benchColumn{
		{"messages/s", "msgs_per_s", whole}, {"MB/s", "mb_per_s", decimals(1)},
		{"p50", "p50_us", inMicros}, {"p99", "p99_us", inMicros},
		{"receive p50", "receive_p50_us", inMicros}, {"receive p99", "receive_p99_us", inMicros},
	}
	benchCost = []benchColumn{
		{"servers' CPU/million", "servers_cpu_s_per_million", inSeconds}, {"clients' CPU/million", "clients_cpu_s_per_million", inSeconds},
		{"written/byte", "written_per_byte", decimals(2)}, {"fsyncs/million", "fsyncs_per_million", whole},
		{"allocations/message", "allocs_per_message", decimals(2)}, {"bytes/message", "alloc_bytes_per_message", whole},
		{"peak memory", "peak_rss", inBytes}, {"anonymous", "peak_rss_anon", inBytes},
		{"faults/MiB", "minor_faults_per_mib", decimals(1)}, {"switches/message", "context_switches_per_message", decimals(4)},
	}
)

func whole(v float64) string     { return cli.Grouped(int64(math.Round(v))) }
func inMicros(v float64) string  { return whole(v) + " us" }
func inSeconds(v float64) string { return fmt.Sprintf("%.2f s", v) }
func inBytes(v float64) string   { return cli.BytesText(uint64(v)) }

func decimals(n int) func(float64) string {
	return func(v float64) string { return strconv.FormatFloat(v, 'f', n, 64) }
}

// printSummaries prints the results of loads, their cost, the measurements of single scenarios, and
// the version that made them.
func printSummaries(p *cli.Program, list []*bench.Summary) {
	benchColumns(p, list, benchSpeed)
	fmt.Fprintln(p.Stdout)
	benchColumns(p, list, benchCost)
	fmt.Fprintln(p.Stdout)
	for _, s := range list {
		if len(s.More) > 0 {
			var parts []string
			for _, key := range slices.Sorted(maps.Keys(s.More)) {
				parts = append(parts, key+" "+strconv.FormatFloat(s.More[key], 'f', -1, 64))
			}
			fmt.Fprintf(p.Stdout, "%s: %s\n", s.Describe(), strings.Join(parts, ", "))
		}
	}
	for _, s := range list {
		if len(s.Windows) > 0 {
			fmt.Fprintf(p.Stdout, "messages/s in each window of %d s:%s\n", s.WindowSeconds, windowsText(s.Windows))
		}
	}
	runs := "one run"
	if list[0].Runs > 1 {
		runs = fmt.Sprintf("medians of %d runs, below them the least and the greatest", list[0].Runs)
	}
	fmt.Fprintf(p.Stdout, "perdure %s, %s\n", list[0].Version, runs)
}

// windowsInLine is how many windows a line has.
const windowsInLine = 12

// windowsText returns the rates of windows in lines.
func windowsText(rates []float64) string {
	var b strings.Builder
	for i, rate := range rates {
		if i%windowsInLine == 0 {
			b.WriteString("\n ")
		}
		fmt.Fprintf(&b, " %s", whole(rate))
	}
	return b.String()
}

// benchColumns prints some numbers with a line for each load. After several runs it adds lines
// with their range. It omits the times to receive if no load has measured them.
func benchColumns(p *cli.Program, list []*bench.Summary, columns []benchColumn) {
	columns = slices.DeleteFunc(slices.Clone(columns), func(c benchColumn) bool {
		return strings.HasPrefix(c.key, "receive_") && !slices.ContainsFunc(list, func(s *bench.Summary) bool { return s.ReceiveMeasured > 0 })
	})
	header := []string{"load"}
	for _, c := range columns {
		header = append(header, c.title)
	}
	var rows [][]any
	line := func(name string, numbers map[string]float64) {
		row := []any{name}
		for _, c := range columns {
			text := "-" // 0 means unknown or not measured
			if v := numbers[c.key]; v > 0 || c.key == "msgs_per_s" {
				text = c.text(v)
			}
			row = append(row, text)
		}
		rows = append(rows, row)
	}
	for _, s := range list {
		line(s.Describe(), s.Numbers())
		if s.Runs > 1 {
			line("  least", s.Min)
			line("  greatest", s.Max)
		}
	}
	cli.PrintTable(p.Stdout, header, rows)
}
