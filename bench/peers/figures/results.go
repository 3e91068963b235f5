package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// The units of peers.
const (
	rate       = "msgs_per_s"
	p50        = "p50_us"
	p99        = "p99_us"
	p999       = "p999_us"
	longest    = "max_us"
	serversCPU = "cpu_s_per_million"
	clientsCPU = "clients_cpu_s_per_million"
)

// results is what one run of the script has recorded.
type results struct {
	Perdure, NATS, RabbitMQ string  // versions
	FileSystem              string  `json:"file_system"`
	Seconds                 float64 // of a run
	LongSeconds             float64 `json:"long_seconds"` // of the runs of the form long
	rows                    []row
}

// A row compares one unit of one load, as peers -o json prints it.
type row struct {
	Scenario, Durability, Unit string
	Size, Runs                 int
	Ours, Peer                 float64
	PeerName                   string  `json:"peer_name"`
	OursMin                    float64 `json:"ours_min"`
	OursMax                    float64 `json:"ours_max"`
	PeerMin                    float64 `json:"peer_min"`
	PeerMax                    float64 `json:"peer_max"`
	Time                       time.Time
	Host                       struct {
		CPU, System string
		Processors  int
		MemoryGiB   int `json:"memory_gib"`
	}
}

func (w *row) ratio() float64 { return w.Ours / w.Peer }

// lost reports whether the peer has the better median. All units but the rate are costs.
func (w *row) lost() bool {
	if w.Unit == rate {
		return w.Ours < w.Peer
	}
	return w.Ours > w.Peer
}

// overlaps reports whether the ranges of the two sides touch, so that the difference may be chance.
func (w *row) overlaps() bool { return w.OursMin <= w.PeerMax && w.PeerMin <= w.OursMax }

// readResults returns results of one run that have at least one rate.
func readResults(folder string) (*results, error) {
	r := new(results)
	if err := readJSON(filepath.Join(folder, "setup.json"), r); err != nil {
		return nil, err
	}
	path := filepath.Join(folder, "rows.json")
	if err := readJSON(path, &r.rows); err != nil {
		return nil, err
	}
	for _, w := range r.rows {
		if w.Host != r.rows[0].Host || !w.Time.Equal(r.rows[0].Time) {
			return nil, fmt.Errorf("%s mixes several runs; run make figures", path)
		}
	}
	if _, worst := r.worst(); worst == nil {
		return nil, fmt.Errorf("%s has no rate for any table; run make figures", path)
	}
	return r, nil
}

func readJSON(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("%w; run make figures", err)
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s: %w; run make figures", path, err)
	}
	return nil
}

// find returns nil unless both sides have a figure.
func (r *results) find(l load, unit string) *row {
	for _, w := range r.rows {
		same := w.PeerName == l.peer && w.Scenario == l.scenario && w.Durability == l.durability && (l.size == 0 || w.Size == l.size)
		if same && w.Unit == unit && w.Ours > 0 && w.Peer > 0 {
			return &w
		}
	}
	return nil
}

// worst returns the load with the lowest ratio of rates.
func (r *results) worst() (found load, lowest *row) {
	for _, l := range atFullSpeed(allLoads()) {
		w := r.find(l, rate)
		if w != nil && (lowest == nil || w.ratio() < lowest.ratio()) {
			found, lowest = l, w
		}
	}
	return found, lowest
}
