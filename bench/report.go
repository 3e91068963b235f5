package bench

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/bench/internal/chart"
)

//go:embed report.html
var reportPage string

// reportTemplate parses the page when a report needs it, not at the start of every command.
var reportTemplate = sync.OnceValue(func() *template.Template {
	beforeUnit := regexp.MustCompile(`(\d) (%|(?:[KMG]i)?B\b|[µm]?s\b)`)
	unbroken := func(text string) string { return beforeUnit.ReplaceAllString(text, "$1\u00a0$2") } // no line ends between a number and its unit
	return template.Must(template.New("report").Funcs(template.FuncMap{"unbroken": unbroken}).Parse(reportPage))
})

// MaxReportResults is how many Results a report can tell apart.
const MaxReportResults = chart.Series

type reportData struct {
	Title, Written string
	Style          template.CSS
	Sources        []reportSource
	Sections       []*reportSection
}

// reportSource says where some results come from.
type reportSource struct{ Name, About string }

type reportSection struct {
	Title, About string
	Warnings     []string
	Tiles        []reportTile
	Charts       []reportChart
	Alone        bool // there is a single load
	Columns      []string
	Rows         []reportRow
}

type reportRow struct {
	Name  string
	Cells []reportCell
}

type reportCell struct{ Median, Range string }

// WriteResults writes a self-contained page with charts. It compares the loads of the last
// results with those of the earlier ones, and Perdure with its peers. The names of the
// results must differ.
func WriteResults(w io.Writer, list []Results, now time.Time) error {
	if len(list) > MaxReportResults {
		return fmt.Errorf("bench: report: %d results are too many; it compares %d", len(list), MaxReportResults)
	}
	d := reportData{Title: "Perdure benchmark", Written: timeText(now), Style: chart.Style()}
	for _, r := range slices.Backward(list) {
		d.Sources = append(d.Sources, reportSource{r.Name, r.origin()})
	}
	var scenarios []string
	for _, s := range subjectsOf(list) {
		d.Sections = append(d.Sections, s.section())
		if !slices.Contains(scenarios, s.scenario) {
			scenarios = append(scenarios, s.scenario)
		}
	}
	if n := len(scenarios); n > 0 && n <= 3 {
		d.Title += ": " + strings.Join(scenarios, ", ")
	}
	if err := reportTemplate().Execute(w, d); err != nil {
		return fmt.Errorf("bench: report: %w", err)
	}
	return nil
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

// origin says when, where and by which version the results were measured.
func (r Results) origin() string {
	var first Summary
	if len(r.Loads) > 0 {
		first = *r.Loads[0]
	} else if len(r.Peers) > 0 {
		first.Host, first.Time = r.Peers[0].Host, r.Peers[0].Time
	}
	var parts []string
	if first.Version != "" {
		parts = append(parts, "perdure "+first.Version)
	}
	if !first.Time.IsZero() {
		parts = append(parts, timeText(first.Time))
	}
	switch {
	case first.Host == nil:
		parts = append(parts, "machine not recorded")
	case first.Connected:
		parts = append(parts, "a running cluster, with clients on "+first.Host.String())
	default:
		parts = append(parts, first.Host.String())
	}
	return strings.Join(parts, " · ")
}

// section asks all questions that the loads can answer, the most important first.
func (s *subject) section() *reportSection {
	to := &reportSection{Title: s.title, About: s.about, Alone: len(s.entries()) == 1}
	s.failover(to)
	for _, q := range resultQuestions {
		s.ask(q, to)
	}
	s.windows(to)
	if s.scenario != "failover" { // whose few slow messages the timeline shows
		s.latency(to)
	}
	for _, q := range costQuestions {
		s.ask(q, to)
	}
	s.table(to)
	to.Warnings = s.warnings
	return to
}

// table adds all numbers to a section.
func (s *subject) table(to *reportSection) {
	all := Figures{More: map[string]float64{}}
	for _, set := range s.sets {
		for _, e := range set.entries {
			switch {
			case e.summary == nil:
				to.Columns = append(to.Columns, s.name(set, e))
			case s.lead == "":
				to.Columns = append(to.Columns, e.summary.Describe())
			default:
				to.Columns = append(to.Columns, e.label+": "+e.summary.Describe())
			}
			for key := range e.numbers {
				if !slices.ContainsFunc(measures, func(m measure) bool { return m.key == key }) {
					all.More[key] = 0
				}
			}
		}
	}
	for _, key := range keys(&all) {
		row, measured := reportRow{Name: key}, false
		for _, e := range s.entries() {
			c := reportCell{Median: "–"}
			if v, has := e.numbers[key]; has {
				c.Median, measured = chart.Exact(v.Median), true
				if v.Ranged() {
					c.Range = chart.Exact(v.Low) + " to " + chart.Exact(v.High)
				}
			}
			row.Cells = append(row.Cells, c)
		}
		if measured {
			to.Rows = append(to.Rows, row)
		}
	}
}
