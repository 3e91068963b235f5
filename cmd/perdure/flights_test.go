//go:build integration

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/flights"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/perduretest"
)

// flight is a line of the sample data.
type flight struct {
	Date   string `json:"date"`
	Delay  int    `json:"delay"`
	Origin string `json:"origin"`
	Late   bool   `json:"late"`
}

// lateFrom is the delay in minutes above which a flight is reviewed.
const lateFrom = 120

// readFlights returns the flights, and the lines of a file with them in which late ones are marked.
func readFlights(t *testing.T) (all []flight, file []byte) {
	t.Helper()
	lines, err := flights.Lines()
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		var f flight
		if err := json.Unmarshal(line, &f); err != nil {
			t.Fatal(err)
		}
		file = append(file, bytes.TrimSuffix(line, []byte("}"))...)
		if f.Late = f.Delay > lateFrom; f.Late {
			file = append(file, `,"late":true`...)
		}
		file, all = append(file, "}\n"...), append(all, f)
	}
	return all, file
}

// flightsRealm has the last flight of each origin twice, a durable for each origin, and one for
// late flights.
func flightsRealm(origins []string) string {
	var b strings.Builder
	b.WriteString(`
realm: airports
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores:
      - name: flights
        maps: shared
        durables:
          - {name: latest, type: last-value, key: origin}
          - {name: table, type: map, key: origin}
          - {name: review, type: shared, matcher: '{"late":true}', max_deliveries: 1, dead_letter: failed}
`)
	for _, o := range origins {
		fmt.Fprintf(&b, "          - {name: from-%s, type: standard, matcher: '{\"origin\":%q}'}\n", o, o)
	}
	b.WriteString("      - name: failed\nendpoints:\n  - {name: flights, store: flights}\n")
	return b.String()
}

// object is a message as perdure sub prints it.
type object struct {
	ID     int    `json:"id"`
	Key    string `json:"key"`
	Fields flight `json:"fields"`
	End    bool   `json:"end_of_snapshot"`
}

// TestFlights works with the 20,000 flights of the sample data, by command line alone. It compares
// the results with those that it computes from the file.
//
//lint:ignore house commands connect through sockets
func TestFlights(t *testing.T) {
	testtier.Long(t)
	all, file := readFlights(t)
	last, count, late := map[string]int{}, map[string]int{}, []flight{}
	for i, f := range all {
		last[f.Origin] = i + 1
		count[f.Origin]++
		if f.Late {
			late = append(late, f)
		}
	}
	origins := slices.Sorted(maps.Keys(last))
	if len(origins) != 220 || len(late) == 0 {
		t.Fatalf("%d origins, %d late flights", len(origins), len(late))
	}
	cluster := perduretest.StartCluster(t, 1, perduretest.Realm(flightsRealm(origins)))
	perdure := func(args ...string) string {
		t.Helper()
		code, out, errs := output(t, "", append(args, "--connect", cluster.Addresses(), "-o", "json")...)
		if code != 0 {
			t.Fatalf("perdure %s: %d, %s", strings.Join(args, " "), code, errs)
		}
		return out
	}
	path := filepath.Join(t.TempDir(), "flights.jsonl")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	perdure("pub", "flights", "--jsonl", path)

	// The last flight of each origin, as values and as a map.
	for _, text := range []string{perdure("map", "ls", "flights", "table"), perdure("sub", "flights", "--durable", "latest", "--count", "220")} {
		got := map[string]int{}
		for _, o := range objects(t, text) {
			if !o.End {
				got[o.Key] = o.ID
			}
			if !o.End && all[o.ID-1].Date != o.Fields.Date {
				t.Fatalf("%+v, want %+v", o, all[o.ID-1])
			}
		}
		if !maps.Equal(got, last) {
			t.Errorf("%d last flights: %v, want %v", len(got), got, last)
		}
	}

	// One durable for each origin: together they deliver every flight once, in order.
	total := 0
	for _, origin := range origins {
		list := objects(t, perdure("sub", "flights", "--durable", "from-"+origin, "--ack", "--count", fmt.Sprint(count[origin])))
		for i, o := range list {
			if o.Fields != all[o.ID-1] || o.Fields.Origin != origin || i > 0 && list[i-1].ID >= o.ID {
				t.Fatalf("from %s: %+v, want %+v", origin, o, all[o.ID-1])
			}
		}
		total += len(list)
	}
	if total != flights.Count {
		t.Errorf("%d flights were delivered, want %d", total, flights.Count)
	}

	// Nobody acknowledges the late flights, so they become dead letters. They are sent back, and
	// then acknowledged.
	perdure("sub", "flights", "--durable", "review", "--count", fmt.Sprint(len(late)))
	letters := ""
	for strings.Count(letters, "\n") < len(late) {
		letters = perdure("deadletter", "ls", "failed")
	}
	if out := perdure("deadletter", "redrive", "failed"); !strings.Contains(out, fmt.Sprintf(`"letters": %d`, len(late))) {
		t.Errorf("%s, want %d letters", out, len(late))
	}
	var again []flight
	for _, o := range objects(t, perdure("sub", "flights", "--durable", "review", "--ack", "--count", fmt.Sprint(len(late)))) {
		again = append(again, o.Fields)
	}
	if !slices.Equal(again, late) {
		t.Errorf("%d late flights came back, want %d in the same order", len(again), len(late))
	}
	if left := perdure("deadletter", "ls", "failed"); left != "" {
		t.Errorf("letters are left: %s", left)
	}
}

func objects(t *testing.T, text string) (list []object) {
	t.Helper()
	for line := range strings.Lines(text) {
		var o object
		if err := json.Unmarshal([]byte(line), &o); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		list = append(list, o)
	}
	return list
}
