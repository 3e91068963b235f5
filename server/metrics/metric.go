package metrics

import (
	"fmt"
	"slices"
	"strings"
)

// prefix begins the name of every metric of the table.
const prefix = "perdure_"

// Kind is the type of a metric, as Prometheus names it.
type Kind string

// The kinds of metrics.
const (
	Gauge     Kind = "gauge"
	Counter   Kind = "counter"
	Histogram Kind = "histogram"
)

// Metric is a row of the table. Each series also has the label server.
type Metric struct {
	Name   string
	Kind   Kind
	Help   string
	Labels []string
}

// group is a section of the table.
type group struct {
	title, text string
	metrics     []*Metric
	repeats     bool // an earlier section explains the metrics, so the manual only names them
}

// table is complete when the package is initialized, and does not change afterwards.
var table []*group

func section(title, text string) *group {
	g := &group{title: title, text: text}
	table = append(table, g)
	return g
}

func repetition(title, text string) *group {
	g := section(title, text)
	g.repeats = true
	return g
}

func (s *group) add(kind Kind, name, help string, labels []string) *Metric {
	m := &Metric{Name: prefix + name, Kind: kind, Help: help, Labels: labels}
	s.metrics = append(s.metrics, m)
	return m
}

func (s *group) gauge(name, help string, labels ...string) *Metric {
	return s.add(Gauge, name, help, labels)
}

func (s *group) counter(name, help string, labels ...string) *Metric {
	return s.add(Counter, name, help, labels)
}

func (s *group) histogram(name, help string, labels ...string) *Metric {
	return s.add(Histogram, name, help, labels)
}

// All returns the metrics of the table.
func All() (all []*Metric) {
	for _, g := range table {
		all = slices.Concat(all, g.metrics)
	}
	return all
}

// Manual returns the text of docs/reference/metrics.md.
func Manual() string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Metrics

<!-- Generated from server/metrics/table.go by make reference -->

Every server has these metrics at `+"`/metrics`"+` on its ops port. [Monitoring](../operate/monitoring.md) explains scraping,
dashboards and alerts. Each series has the label `+"`server`"+`, besides those in the tables. The usual `+"`go_*` and `process_*`"+`
metrics report memory, processor time and open files.

## Limits

A server limits its number of time series, so that a large installation does not overload Prometheus.

| of one server | limit | beyond it |
|---|---:|---|
| durables with series of their own | %d | They count in the series of their store. Durables of the definition are listed first, then the oldest. |
| stores with series of their own | %d | The series with cluster and store `+"`%[4]s`"+` has their sum, and the greatest age. |
| clusters with histograms of their own | %[3]d | The cluster `+"`%[4]s`"+` has their sum. |
| pairs of links with series of their own | %[5]d | The link `+"`%[4]s`"+` has their sum, and the greatest times. |
| queues with series of their own | %[6]d | Queues with messages come first: work queues before the others, then by their oldest message. |
| series of waiting dead letters | %[6]d | The series without a queue has the sum of the youngest. |
| exchanges with a count of unroutable messages | %[7]d | The exchange `+"`%[4]s`"+` has their sum. After an idle hour, an exchange makes room. |

When you remove a store or a service, the summed series start again, and their rates show one spike.
Except for `+"`durable`, `queue`, `target`, `exchange` and `key`"+`, the labels take their values from the realm definition or from fixed lists.
`+"`perdure top`"+` finds the busiest durables among all.
`, MaxDurables, MaxStores, MaxTimedClusters, Other, MaxPairs, MaxQueues, MaxExchanges)
	for _, g := range table {
		fmt.Fprintf(&b, "\n## %s\n\n", g.title)
		if g.text != "" {
			fmt.Fprintf(&b, "%s\n\n", g.text)
		}
		if g.repeats {
			for _, m := range g.metrics {
				fmt.Fprintf(&b, "* `%s`\n", m.Name)
			}
			continue
		}
		b.WriteString("| metric | type | labels | meaning |\n|---|---|---|---|\n")
		for _, m := range g.metrics {
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", m.Name, m.Kind, strings.Join(m.Labels, ", "), m.Help)
		}
	}
	return b.String()
}
