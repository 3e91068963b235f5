package metrics

import (
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/perdure/perdure/internal/histogram"
)

// maxScrapes bounds the scrapes at one time. Further ones get status 503.
const maxScrapes = 4

// Handler serves the metrics of a server. It calls collect for each scrape, possibly for several at once.
func Handler(server string, logger *slog.Logger, collect func(*Scrape)) http.Handler {
	c := &collector{descs: map[*Metric]*prometheus.Desc{}, collect: collect}
	for _, m := range All() {
		c.descs[m] = prometheus.NewDesc(m.Name, m.Help, m.Labels, prometheus.Labels{"server": server})
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(c, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: maxScrapes,
		ErrorHandling:       promhttp.ContinueOnError,
		ErrorLog:            slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
	})
}

type collector struct {
	descs   map[*Metric]*prometheus.Desc
	collect func(*Scrape)
}

// Describe implements [prometheus.Collector].
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

// Collect implements [prometheus.Collector].
func (c *collector) Collect(out chan<- prometheus.Metric) { c.collect(&Scrape{c.descs, out}) }

// Scrape takes the values of one scrape. Its methods take the values of the labels in the order of the table.
type Scrape struct {
	descs map[*Metric]*prometheus.Desc
	out   chan<- prometheus.Metric
}

// Backlog is a durable as its leader knows it.
type Backlog struct {
	Durable        string
	Pending        uint64
	Ready, Unacked uint64 // of Pending: messages that wait for a subscriber, and those that subscribers hold
	OldestAge      time.Duration
	Expiring       bool // the oldest message has a time to live of its own
	Paused         bool
	Suspended      bool // its cluster is

	Acknowledged, Failed, Expired, Discarded uint64 // under all leaders
}

// ReadBacklogs returns all durables of a store, the oldest first. It reports whether the server leads that store.
type ReadBacklogs func(store string) (durables []Backlog, leads bool)

// Backlogs adds series for durables, under the names of a gateway.
type Backlogs func(out *Scrape, read ReadBacklogs)

// Value reports a gauge or a counter.
func (s *Scrape) Value(m *Metric, value float64, labels ...string) {
	kind := prometheus.GaugeValue
	if m.Kind == Counter {
		kind = prometheus.CounterValue
	}
	sample, err := prometheus.NewConstMetric(s.descs[m], kind, value, text(labels)...)
	s.send(m, sample, err)
}

// Count is Value for a whole number.
func (s *Scrape) Count(m *Metric, n uint64, labels ...string) { s.Value(m, float64(n), labels...) }

// Flag reports 1 or 0.
func (s *Scrape) Flag(m *Metric, set bool, labels ...string) {
	if set {
		s.Value(m, 1, labels...)
	} else {
		s.Value(m, 0, labels...)
	}
}

// Times reports a histogram.
func (s *Scrape) Times(m *Metric, c histogram.Counts, labels ...string) {
	buckets, below := make(map[float64]uint64, len(histogram.Bounds)), uint64(0)
	for i, bound := range histogram.Bounds {
		below += c.Buckets[i]
		buckets[bound.Seconds()] = below
	}
	sample, err := prometheus.NewConstHistogram(s.descs[m], c.Total(), c.Sum.Seconds(), buckets, text(labels)...)
	s.send(m, sample, err)
}

func (s *Scrape) send(m *Metric, sample prometheus.Metric, err error) {
	if err != nil {
		sample = prometheus.NewInvalidMetric(s.descs[m], err) // the handler logs it, and serves the rest
	}
	s.out <- sample
}

// text makes labels valid UTF-8, which Prometheus requires.
func text(labels []string) []string {
	valid := make([]string, len(labels))
	for i, l := range labels {
		valid[i] = strings.ToValidUTF8(l, "\uFFFD")
	}
	return valid
}
