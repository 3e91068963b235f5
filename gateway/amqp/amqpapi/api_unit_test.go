package amqpapi

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/docpage"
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

var update = flag.Bool("update", false, "write the generated parts of the manual")

// The table has one row for each path and permission.
func TestManualIsCurrent(t *testing.T) {
	rows := [][]string{{"path", "methods", "needs"}}
	for _, route := range routes {
		method, path, _ := strings.Cut(route.pattern, " ")
		var needs []string
		for _, p := range route.needs {
			needs = append(needs, "`"+p.String()+"`")
		}
		if route.public() {
			needs = append(needs, "no login")
		}
		row := []string{"`" + path + "`", method, strings.Join(needs, ", ")}
		i := slices.IndexFunc(rows, func(other []string) bool { return other[0] == row[0] && other[2] == row[2] })
		if i < 0 {
			rows = append(rows, row)
		} else {
			rows[i][1] += ", " + method
		}
	}
	if err := docpage.Check("../../../docs/reference/routes.md", "management", docpage.Table(rows...), *update); err != nil {
		t.Error(err)
	}
}
