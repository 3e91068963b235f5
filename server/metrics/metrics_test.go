package metrics

import (
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/perdure/perdure/internal/docpage"
	"github.com/perdure/perdure/internal/histogram"
)

var update = flag.Bool("update", false, "write docs/reference/metrics.md")

func TestManualIsCurrent(t *testing.T) {
	if err := docpage.CheckPage("../../docs/reference/metrics.md", Manual(), *update); err != nil {
		t.Error(err)
	}
}

func scrape(collect func(*Scrape)) string {
	w := httptest.NewRecorder()
	Handler("s1", slog.New(slog.DiscardHandler), collect).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return w.Body.String()
}

func TestPrometheusAcceptsEveryName(t *testing.T) {
	text := scrape(func(s *Scrape) {
		for _, m := range All() {
			if m.Kind == Histogram {
				s.Times(m, histogram.Counts{}, m.Labels...)
			} else {
				s.Count(m, 1, m.Labels...)
			}
		}
	})
	for _, m := range All() {
		if !strings.Contains(text, "# TYPE "+m.Name+" "+string(m.Kind)+"\n") {
			t.Errorf("the scrape lacks %s", m.Name)
		}
	}
	problems, err := promlint.New(strings.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

func TestValuesAndLabels(t *testing.T) {
	var h histogram.Histogram
	h.Record(time.Millisecond)
	h.Record(time.Minute)
	text := scrape(func(s *Scrape) {
		s.Count(Messages, 7, "main", "a\"} 1\nb\\\xff")
		s.Count(Bytes, 1, "too few labels")
		s.Times(ApplyTime, h.Counts(), "main")
	})
	for _, line := range []string{
		`perdure_store_messages{cluster="main",server="s1",store="a\"} 1\nb\\` + "\uFFFD" + `"} 7`,
		`perdure_cluster_apply_seconds_bucket{cluster="main",server="s1",le="0.0005"} 0`,
		`perdure_cluster_apply_seconds_bucket{cluster="main",server="s1",le="0.001"} 1`,
		`perdure_cluster_apply_seconds_bucket{cluster="main",server="s1",le="10"} 1`,
		`perdure_cluster_apply_seconds_count{cluster="main",server="s1"} 2`,
		`perdure_cluster_apply_seconds_sum{cluster="main",server="s1"} 60.001`,
	} {
		if !strings.Contains(text, line+"\n") {
			t.Errorf("the scrape lacks the line %s", line)
		}
	}
}
