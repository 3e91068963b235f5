package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	chartFile = "docs/reference/figures.svg"
	endMarker = "<!-- end of figures -->"
	missing   = "not measured"
)

var headings = map[string]string{
	rate: "messages a second", p50: "p50, ms", p99: "p99, ms", p999: "p99.9, ms", longest: "longest wait, ms",
	serversCPU: "servers' CPU, µs", clientsCPU: "clients' CPU, µs",
}

// A block is the text between two markers of a page.
type block struct{ page, marker, text string }

func (r *results) blocks() []block {
	all := []block{
		{"README.md", "headline", r.headline()},
		{"docs/reference/benchmarks.md", "chart", image("figures.svg")},
		{"docs/reference/benchmarks.md", "machine", r.machine()},
	}
	for _, t := range tables {
		all = append(all, block{"docs/reference/benchmarks.md", t.marker, r.table(t)})
	}
	return all
}

// render returns the new content of each file, by its path below root.
func (r *results) render(root string) (map[string]string, error) {
	files := map[string]string{chartFile: r.chart()}
	for _, b := range r.blocks() {
		if files[b.page] == "" {
			text, err := os.ReadFile(filepath.Join(root, b.page))
			if err != nil {
				return nil, err
			}
			files[b.page] = string(text)
		}
		text, err := b.into(files[b.page])
		if err != nil {
			return nil, err
		}
		files[b.page] = text
	}
	return files, nil
}

func (b block) begin() string { return "<!-- figures: " + b.marker + " -->" }

// into returns a page with the block's text between its markers.
func (b block) into(page string) (string, error) {
	before, rest, _ := strings.Cut(page, b.begin())
	old, after, closed := strings.Cut(rest, endMarker)
	if !closed || strings.Contains(old, "<!-- figures:") || strings.Contains(after, b.begin()) {
		return "", fmt.Errorf("%s must have %s once, and then %s; correct it, and run make figures-render", b.page, b.begin(), endMarker)
	}
	return before + b.begin() + "\n\n" + b.text + "\n" + endMarker + after, nil
}

func image(path string) string { return "![" + chartTitle + "](" + path + ")\n" }

func (r *results) machine() string {
	w, long := r.rows[0], ""
	if r.LongSeconds > 0 {
		long = fmt.Sprintf(" Those of the README's table, and those that declare queues, last %g s.", r.LongSeconds)
	}
	return fmt.Sprintf("* **Machine.** %d cores (%s), %d GiB, %s, with the files on disk (%s).\n",
		w.Host.Processors, w.Host.CPU, w.Host.MemoryGiB, w.Host.System, r.FileSystem) +
		fmt.Sprintf("* **Versions.** Perdure %s, NATS %s and RabbitMQ %s, measured on %s.\n", r.Perdure, r.NATS, r.RabbitMQ, w.Time.Format(time.DateOnly)) +
		fmt.Sprintf("* **Runs.** Each figure is the median of %d runs. A run lasts %g s after its warm-up, or until it has drained its backlog.%s\n",
			w.Runs, r.Seconds, long)
}

// lengths says how long the runs of the headline and of the chart last.
func (r *results) lengths() string {
	return fmt.Sprintf("Each figure is the median of %d runs. The runs of the table last %g s, and most others in the chart %g s.",
		r.rows[0].Runs, max(r.LongSeconds, r.Seconds), r.Seconds)
}

// headline always has the load in which Perdure does worst.
func (r *results) headline() string {
	loads := slices.Clone(headlines)
	if worst, _ := r.worst(); !slices.Contains(loads, worst) {
		loads = append(loads, worst)
	}
	host := r.rows[0].Host
	text := fmt.Sprintf("Three servers and all clients shared one machine with %d cores (%s), with the files on disk.\n", host.Processors, host.CPU) +
		"Unless a load says otherwise, each publisher sends one message of 512 B at a time.\n" + r.lengths() + "\n\n" +
		header("load", headings[rate], "other system", "ratio")
	for _, l := range loads {
		w := r.find(l, rate)
		if w == nil {
			text += line(l.nameWithClient(), missing, "", "")
			continue
		}
		text += line(l.nameWithClient(), number(w.Ours), peerNames[l.peer]+": "+number(w.Peer), w.factor())
	}
	return text + "\n" + image(chartFile)
}

// has reports whether the results have a load of a table.
func (r *results) has(t table) bool {
	return slices.ContainsFunc(t.loads, func(l load) bool { return r.find(l, rate) != nil })
}

func (r *results) table(t table) string {
	if !r.has(t) {
		return "The kept results do not have these loads. `make figures` measures them.\n"
	}
	names := []string{"Perdure / " + peerNames[t.loads[0].peer]}
	for _, unit := range t.units {
		names = append(names, headings[unit])
	}
	text := header(names...)
	for _, l := range t.loads {
		cells := []string{l.name()}
		for _, unit := range t.units {
			cells = append(cells, r.cell(l, unit))
		}
		text += line(cells...)
	}
	return text
}

func (r *results) cell(l load, unit string) string {
	w := r.find(l, unit)
	if w == nil {
		return missing
	}
	text := number(w.Ours) + " / " + number(w.Peer)
	switch {
	case unit == rate && l.isPaced():
		return text
	case unit == rate:
		text += " (" + w.factor() + ")"
	case unit == p50 || unit == p99 || unit == p999 || unit == longest:
		text = number(w.Ours/1000) + " / " + number(w.Peer/1000)
	}
	if w.lost() {
		return "**" + text + "**"
	}
	return text
}

// factor returns the ratio with about two digits.
func (w *row) factor() string {
	format := "%.1f×"
	switch {
	case w.ratio() < 1:
		format = "%.2f×"
	case w.ratio() >= 10:
		format = "%.0f×"
	}
	if w.overlaps() {
		format = "≈" + format
	}
	return fmt.Sprintf(format, w.ratio())
}

func line(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func header(names ...string) string {
	return line(names...) + "|---|" + strings.Repeat("---:|", len(names)-1) + "\n"
}

// number returns three significant digits, with commas between the thousands.
func number(v float64) string {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 3, 64), 64) // it parses all that FormatFloat returns
	text := strconv.FormatFloat(v, 'f', -1, 64)
	if v >= 1000 {
		for i := len(text) - 3; i > 0; i -= 3 {
			text = text[:i] + "," + text[i:]
		}
	}
	return text
}
