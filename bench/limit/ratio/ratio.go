package ratio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/perdure/perdure/bench"
)

// Units of figures.
const (
	MsgsPerSecond = "msgs_per_s"
	MBPerSecond   = "mb_per_s"          // of bodies, 1 MB = 1,000,000 bytes
	P50           = "p50_us"            // microseconds
	P99           = "p99_us"            // microseconds
	P999          = "p999_us"           // microseconds
	Longest       = "max_us"            // microseconds
	CPU           = "cpu_s_per_million" // of all servers, for a million messages

	// ClientsCPU is the same of the process that makes the load.
	ClientsCPU = "clients_cpu_s_per_million"

	// Written has no row of its own. It is the number of bytes that each server wrote
	// to its disk for each byte of body.
	Written = "written_per_byte"
)

// units has the units in the order of the table.
var units = []string{MsgsPerSecond, MBPerSecond, P50, P99, P999, Longest, CPU, ClientsCPU}

// Figures are the results of one run of one system, by unit.
type Figures map[string]float64

// A Load names the load of both systems.
type Load struct {
	Scenario   string `json:"scenario"`
	Size       int    `json:"size"` // bytes of a body
	Durability string `json:"durability"`
	RoundTrip  int64  `json:"round_trip_us,omitempty"` // added between the servers
}

// Distance returns the round trip that is added between the servers.
func (l Load) Distance() time.Duration { return time.Duration(l.RoundTrip) * time.Microsecond }

// String returns the load as scenario/size/durability.
func (l Load) String() string { return fmt.Sprintf("%s/%d/%s", l.Scenario, l.Size, l.Durability) }

// A Row compares one unit of one load. Ours and Peer are medians.
type Row struct {
	Load
	Unit     string  `json:"unit"`
	Ours     float64 `json:"ours"`
	Peer     float64 `json:"peer"`
	PeerName string  `json:"peer_name"`
	Ratio    float64 `json:"ratio"` // Ours / Peer, in every unit
	OursMin  float64 `json:"ours_min"`
	OursMax  float64 `json:"ours_max"`
	PeerMin  float64 `json:"peer_min"`
	PeerMax  float64 `json:"peer_max"`
	Runs     int     `json:"runs"`                // of each side
	OursPath string  `json:"ours_path,omitempty"` // the fastest path, if there were several
	PeerPath string  `json:"peer_path,omitempty"`
	// Bytes that each server wrote to its disk for each byte of body; medians.
	OursWritten float64 `json:"ours_written_per_byte,omitempty"`
	PeerWritten float64 `json:"peer_written_per_byte,omitempty"`
	// The curves of the times; only in the row of P50.
	OursPercentiles []bench.Percentile `json:"ours_percentiles,omitempty"`
	PeerPercentiles []bench.Percentile `json:"peer_percentiles,omitempty"`
	// Where and when both sides ran.
	Host *bench.Host `json:"host,omitempty"`
	Time time.Time   `json:"time,omitzero"`
}

// Median returns the middle value, or the mean of the two in the middle. Without values
// it returns NaN.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	v := slices.Sorted(slices.Values(values))
	m := len(v) / 2
	if len(v)%2 == 1 {
		return v[m]
	}
	return (v[m-1] + v[m]) / 2
}

// Quantile returns the shortest time that at least the part q of times do not exceed,
// in microseconds. It sorts times. Without times it returns NaN.
func Quantile(times []time.Duration, q float64) float64 {
	if len(times) == 0 {
		return math.NaN()
	}
	slices.Sort(times)
	i := int(math.Ceil(q*float64(len(times)))) - 1
	return float64(times[max(i, 0)].Nanoseconds()) / 1e3
}

// values collects the values of one unit from several runs. It skips runs without that
// unit.
func values(runs []Figures, unit string) []float64 {
	var v []float64
	for _, f := range runs {
		if x, ok := f[unit]; ok {
			v = append(v, x)
		}
	}
	return v
}

// Rows compares all units that either side measured, in the order of the table. If one
// side lacks a unit in some run, or the ratio is not a number, the error says so; the
// other rows are valid.
func Rows(load Load, peer string, ours, theirs []Figures) ([]Row, error) {
	if len(ours) == 0 || len(ours) != len(theirs) {
		return nil, fmt.Errorf("%v against %s: %d runs against %d: they must be pairs", load, peer, len(ours), len(theirs))
	}
	var rows []Row
	var errs []error
	for _, unit := range units {
		a, b := values(ours, unit), values(theirs, unit)
		if len(a) == 0 && len(b) == 0 {
			continue
		}
		r := Row{
			Load: load, Unit: unit, PeerName: peer, Runs: len(ours),
			Ours: Median(a), Peer: Median(b),
		}
		r.Ratio = r.Ours / r.Peer
		if len(a) != len(ours) || len(b) != len(theirs) || math.IsNaN(r.Ratio) || math.IsInf(r.Ratio, 0) {
			errs = append(errs, fmt.Errorf("%v against %s: %s cannot be compared: ours %v, theirs %v", load, peer, unit, a, b))
			continue
		}
		r.OursMin, r.OursMax = slices.Min(a), slices.Max(a)
		r.PeerMin, r.PeerMax = slices.Min(b), slices.Max(b)
		if a, b := values(ours, Written), values(theirs, Written); len(a) > 0 && len(b) > 0 {
			r.OursWritten, r.PeerWritten = Median(a), Median(b)
		}
		if unit == P50 {
			r.OursPercentiles, r.PeerPercentiles = curve(ours), curve(theirs)
		}
		rows = append(rows, r)
	}
	return rows, errors.Join(errs...)
}

// A Run measures once.
type Run func(ctx context.Context) (Figures, error)

// Alternate runs ours and theirs in pairs. The sides take turns to begin a pair: on
// some machines the second run is cheaper, because it gets memory that the first one
// has just freed. Alternate stops at the first error.
func Alternate(ctx context.Context, pairs int, ours, theirs Run) (a, b []Figures, err error) {
	sides := [2]struct {
		name    string
		run     Run
		figures []Figures
	}{{name: "ours", run: ours}, {name: "the peer", run: theirs}}
	for i := range 2 * pairs {
		side := &sides[(i+i/2)%2] // 0 1, 1 0, 0 1 ...
		f, err := side.run(ctx)
		if err != nil {
			return nil, nil, fmt.Errorf("run %d of %s: %w", i/2+1, side.name, err)
		}
		side.figures = append(side.figures, f)
	}
	return sides[0].figures, sides[1].figures, nil
}

// A Path is one way to put a load on a system.
type Path struct {
	Name string
	Run  Run
}

// Best tries every path in turns, rounds times each, and returns the one with the
// highest median of unit. It returns a single path without trying it. It skips paths
// that fail, and returns an error only if all of them fail.
func Best(ctx context.Context, rounds int, unit string, paths []Path) (Path, error) {
	if len(paths) == 1 {
		return paths[0], nil
	}
	tried := make([][]float64, len(paths))
	failed := make([]error, len(paths))
	for range rounds {
		for i, p := range paths {
			if failed[i] != nil {
				continue
			}
			f, err := p.Run(ctx)
			if err == nil && f[unit] == 0 {
				err = fmt.Errorf("it measured no %s", unit)
			}
			if err != nil {
				failed[i] = fmt.Errorf("%s: %w", p.Name, err)
				continue
			}
			tried[i] = append(tried[i], f[unit])
		}
	}
	best, found := -1, 0.0
	for i := range paths {
		if m := Median(tried[i]); failed[i] == nil && cmp.Compare(m, found) > 0 {
			best, found = i, m
		}
	}
	if best < 0 {
		return Path{}, fmt.Errorf("no path works: %w", errors.Join(failed...))
	}
	return paths[best], nil
}
