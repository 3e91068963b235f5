package monitoring

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/server/metrics"
)

// usedMetrics returns the metrics that the alerts and dashboards name.
func usedMetrics(t *testing.T) (names []string) {
	files, err := filepath.Glob("../../deploy/grafana/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no dashboards: %v", err)
	}
	for _, file := range append(files, alertsFile) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, regexp.MustCompile(`\b(perdure|process|go)_[a-z_]+`).FindAllString(string(text), -1)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

const alertsFile = "../../deploy/prometheus/alerts.yaml"

// alertNames returns the names of all alerts.
func alertNames(t *testing.T) (names []string) {
	text, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(string(text), -1) {
		names = append(names, m[1])
	}
	return names
}

func TestDeployedFilesNameExistingMetrics(t *testing.T) {
	for _, name := range usedMetrics(t) {
		if strings.HasPrefix(name, "perdure_") && !slices.ContainsFunc(metrics.All(), func(m *metrics.Metric) bool {
			return name == m.Name && m.Kind != metrics.Histogram || name == m.Name+"_bucket" && m.Kind == metrics.Histogram
		}) {
			t.Errorf("an alert or a dashboard uses %s, which the table lacks", name)
		}
	}
	const file = "../../deploy/prometheus/alerts_test.yaml"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range alertNames(t) {
		if !strings.Contains(string(text), name) {
			t.Errorf("%s lacks the alert %s", file, name)
		}
	}
}
