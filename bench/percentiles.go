package bench

import (
	"fmt"
	"io"
	"slices"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Percentile is a point of a latency curve. Times are in microseconds.
type Percentile struct {
	Percent float64 `json:"percent"`
	Time    float64 `json:"us"`               // of several runs: the median
	Min     float64 `json:"min_us,omitempty"` // only with several runs
	Max     float64 `json:"max_us,omitempty"`
}

// percents are the points of a curve, each with the number of times that it needs: at
// least one time must lie above a percentile.
var percents = []struct {
	percent float64
	needs   int64
}{{50, 1}, {75, 4}, {90, 10}, {95, 20}, {99, 100}, {99.5, 200}, {99.9, 1000}, {99.95, 2000}, {99.99, 10_000}}

// CurvePercents returns the percentiles, from 50 to 99.99, that so many measured times
// can show.
func CurvePercents(measured int64) []float64 {
	var list []float64
	for _, p := range percents {
		if measured >= p.needs {
			list = append(list, p.percent)
		}
	}
	return list
}

// curveOf returns the curve of one run.
func curveOf(times *hdrhistogram.Histogram) []Percentile {
	var curve []Percentile
	for _, percent := range CurvePercents(times.TotalCount()) {
		curve = append(curve, Percentile{Percent: percent, Time: float64(times.ValueAtQuantile(percent))})
	}
	return curve
}

// MedianCurve combines the curves of several runs. It has the points that all of them
// have, each with the median and the range of the runs.
func MedianCurve(runs [][]Percentile) []Percentile {
	if len(runs) == 0 {
		return nil
	}
	if len(runs) == 1 {
		return runs[0]
	}
	var curve []Percentile
	for _, p := range runs[0] {
		var times []float64
		for _, run := range runs {
			if i := slices.IndexFunc(run, func(q Percentile) bool { return q.Percent == p.Percent }); i >= 0 {
				times = append(times, run[i].Time)
			}
		}
		if len(times) == len(runs) {
			curve = append(curve, Percentile{Percent: p.Percent, Time: Median(times), Min: slices.Min(times), Max: slices.Max(times)})
		}
	}
	return curve
}

// hgrmTicks is the number of lines for each halving of the distance to 100 %.
const hgrmTicks = 5

// WriteHGRM writes times in the text format of HDR histogram tools. Values are
// microseconds.
func WriteHGRM(w io.Writer, times *hdrhistogram.Histogram) error {
	if times == nil || times.TotalCount() == 0 {
		return fmt.Errorf("bench: no times were measured; the scenario has none")
	}
	_, err := times.PercentilesPrint(w, hgrmTicks, 1)
	return err
}
