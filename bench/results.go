package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// Results is what one run of perdure bench, or of a program in bench/peers or
// bench/limit, has measured.
type Results struct {
	Name  string // in a report, such as the name of the file
	Loads []*Summary
	Peers []PeerRow
}

// PeerRow has one number of one load, of Perdure and of another system. It is a row of
// the JSON of bench/peers and bench/limit.
type PeerRow struct {
	Scenario   string  `json:"scenario"`
	Size       int     `json:"size"`
	Durability string  `json:"durability"`
	RoundTrip  int64   `json:"round_trip_us"` // added between the servers
	Unit       string  `json:"unit"`
	PeerName   string  `json:"peer_name"`
	Runs       int     `json:"runs"` // of each side
	Ours       float64 `json:"ours"` // medians
	Peer       float64 `json:"peer"`
	OursMin    float64 `json:"ours_min"`
	OursMax    float64 `json:"ours_max"`
	PeerMin    float64 `json:"peer_min"`
	PeerMax    float64 `json:"peer_max"`

	OursPercentiles []Percentile `json:"ours_percentiles"`
	PeerPercentiles []Percentile `json:"peer_percentiles"`

	Host *Host     `json:"host"`
	Time time.Time `json:"time"`
}

// Limits of a file of results. A page with more loads would be unreadable.
const (
	maxResultsBytes = 64 << 20
	maxResultsRows  = 2000
)

// ReadResults reads what `-o json` wrote, of this version or an earlier one.
func ReadResults(name string, r io.Reader) (Results, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxResultsBytes+1))
	if err != nil {
		return Results{}, err
	}
	if len(text) > maxResultsBytes {
		return Results{}, fmt.Errorf("it has more than %d MiB; give a file that perdure bench SCENARIO -o json wrote", maxResultsBytes>>20)
	}
	loads, err := ReadSummaries(bytes.NewReader(text)) // a row of peers is a valid summary, too
	if err != nil {
		return Results{}, err
	}
	if len(loads) > maxResultsRows {
		return Results{}, fmt.Errorf("it has %d results, and a report takes %d from a file; split the file", len(loads), maxResultsRows)
	}
	rows, err := readAll[PeerRow](bytes.NewReader(text))
	if err != nil {
		return Results{}, err
	}
	results := Results{Name: name}
	for i, row := range rows {
		switch {
		case row.PeerName != "":
			results.Peers = append(results.Peers, *row)
		case row.Unit != "":
			return Results{}, errors.New("it holds the output of perdure bench compare; give the files that were compared")
		default:
			results.Loads = append(results.Loads, loads[i])
		}
	}
	return results, nil
}

// readAll reads JSON objects, arrays of them, or several of either.
func readAll[T any](r io.Reader) ([]*T, error) {
	var all []*T
	for decoder := json.NewDecoder(r); ; {
		var raw json.RawMessage
		err := decoder.Decode(&raw)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		list := []*T{new(T)}
		switch {
		case err != nil:
		case bytes.HasPrefix(raw, []byte("[")):
			err = json.Unmarshal(raw, &list)
		default:
			err = json.Unmarshal(raw, list[0])
		}
		if err != nil {
			return nil, fmt.Errorf("it is not the JSON of a benchmark: %w", err)
		}
		all = append(all, list...)
	}
}
