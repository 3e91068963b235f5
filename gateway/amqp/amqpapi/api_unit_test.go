package amqpapi

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRates(t *testing.T) {
	var r rates
	began := time.Unix(1e9, 0)
	for _, step := range []struct {
		second  int
		counter uint64
		want    float64 // -1 is unknown
	}{
		{0, 100, -1}, {0, 100, -1}, {1, 110, 10}, {5, 200, 20}, {6, 280, 30}, {35, 500, 10},
		{40, 7, -1}, {41, 8, 1}, // a restore
		{400, 9, -1}, {401, 9, 0}, // a pause
	} {
		got, known := r.note(queueKey{}, reading{began.Add(time.Duration(step.second) * time.Second), [figures]uint64{arrived: step.counter}})
		if known != (step.want >= 0) || known && got[arrived] != step.want {
			t.Errorf("%+v: got %v, %v", step, got[arrived], known)
		}
	}
}

func TestPageHasEachRoute(t *testing.T) {
	rows := strings.Split(string(must(os.ReadFile("../../../docs/amqp-api.md"))), "\n")
	for _, pattern := range Patterns() {
		method, path, _ := strings.Cut(pattern, " ")
		has := func(row string) bool {
			return strings.Contains(row, "`"+path+"`") && (method == "GET" || strings.Contains(row, method))
		}
		if !slices.ContainsFunc(rows, has) {
			t.Errorf("docs/amqp-api.md lacks %s", pattern)
		}
	}
}
