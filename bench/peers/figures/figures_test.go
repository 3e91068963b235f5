package main

import (
	"encoding/xml"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// rowOf returns a made-up row, as peers prints it. Its runs vary by a tenth.
func rowOf(l load, unit string, ours, peer float64) string {
	return fmt.Sprintf(`{"scenario":%q,"size":%d,"durability":%q,"unit":%q,"peer_name":%q,"runs":3,"ours":%g,"peer":%g,
		"ours_min":%g,"ours_max":%g,"peer_min":%g,"peer_max":%g,"time":"2020-02-03T04:05:06Z",
		"host":{"cpu":"Abacus","processors":2,"memory_gib":8,"system":"linux/amd64"}}`,
		l.scenario, max(l.size, 512), l.durability, unit, l.peer, ours, peer, ours*0.9, ours*1.1, peer*0.9, peer*1.1)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, root, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	must(t, err)
	return string(text)
}

// folder returns a folder with results, and with pages that have all markers.
func folder(t *testing.T, rows ...string) string {
	t.Helper()
	root := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(root, "docs/reference"), 0o777))
	files := map[string]string{
		"setup.json": `{"perdure":"1.1","nats":"2.2","rabbitmq":"3.3","file_system":"ext4","seconds":2}`,
		"rows.json":  "[" + strings.Join(rows, ",") + "]",
	}
	for _, b := range (&results{rows: []row{{}}}).blocks() {
		files[b.page] += "before\n" + b.begin() + "\nstale\n" + endMarker + "\nafter\n"
	}
	for name, text := range files {
		must(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o666))
	}
	return root
}

func TestPages(t *testing.T) {
	root := folder(t, rowOf(fewSync, rate, 12345, 5000), rowOf(fewSync, p50, 250, 1500), rowOf(fewSync, p99, 9000, 3000),
		rowOf(declare, rate, 500, 1000), rowOf(manyAMQP, rate, 1100, 1000), rowOf(paced, rate, 100, 2000), rowOf(bulkBoth, rate, 2e6, 1e5),
		rowOf(load{nats, "publish", 16384, "async", ""}, rate, 30, 10))
	for page, wanted := range map[string][]string{
		"README.md": {"| AMQP: declare the queue before each publish, `sync` | 500 | RabbitMQ: 1,000 | 0.50× |", "last 2 s", "](docs/reference/figures.svg)"},
		"docs/reference/benchmarks.md": {
			"| 12,300 / 5,000 (2.5×) | 0.25 / 1.5 | **9 / 3** | not measured |",
			"| **500 / 1,000 (0.50×)** |", "(≈1.1×)", "| 100 / 2,000 |", "| 2,000,000 / 100,000 (20×) |",
			"16 KiB in bulk, `async` | 30 / 10", "128 B in bulk, `async` | not measured",
			"2 cores (Abacus), 8 GiB, linux/amd64, with the files on disk (ext4)", "Perdure 1.1, NATS 2.2 and RabbitMQ 3.3, measured on 2020-02-03",
		},
	} {
		must(t, run([]string{"render", root, root}, io.Discard))
		text := read(t, root, page)
		for _, want := range append(wanted, "before\n<!--", "-->\nafter\n") {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q:\n%s", page, want, text)
			}
		}
		must(t, write(root, root, io.Discard))
		if strings.Contains(text, "stale") || read(t, root, page) != text {
			t.Errorf("%s depends on its earlier figures", page)
		}
	}
}

func TestChartGivesALossTheRoomOfAWin(t *testing.T) {
	r, err := readResults(folder(t, rowOf(fewSync, rate, 800, 100), rowOf(declare, rate, 100, 800)))
	must(t, err)
	var svg struct {
		Rects []struct {
			Class string  `xml:"class,attr"`
			X     float64 `xml:"x,attr"`
			Width string  `xml:"width,attr"`
		} `xml:"rect"`
	}
	must(t, xml.Unmarshal([]byte(r.chart()), &svg))
	if len(svg.Rects) != 3 {
		t.Fatalf("want the background and two bars: %+v", svg)
	}
	won, lost := svg.Rects[1], svg.Rects[2]
	if won.Class != "won" || lost.Class != "lost" || won.Width != lost.Width || lost.X != barsLeft || math.Round(won.X) != (barsLeft+barsRight)/2 {
		t.Errorf("the bars are %+v and %+v", won, lost)
	}
}

func TestChartWithoutALossIsReported(t *testing.T) {
	root := folder(t, rowOf(fewSync, rate, 2, 1))
	var out strings.Builder
	must(t, write(root, root, &out))
	if !strings.Contains(out.String(), "no load that Perdure loses") {
		t.Error(out.String())
	}
}

func TestBadInputChangesNoPage(t *testing.T) {
	good, begin := rowOf(fewSync, rate, 2, 1), block{marker: "chart"}.begin()
	for _, tc := range []struct{ file, text, want string }{
		{"rows.json", "[]", "no rate"},
		{"rows.json", "[" + good, "unexpected end"},
		{"rows.json", "[" + good + "," + strings.Replace(good, "2020", "2021", 1) + "]", "several runs"},
		{"rows.json", "[" + good + "," + strings.Replace(good, "Abacus", "Other", 1) + "]", "several runs"},
		{"docs/reference/benchmarks.md", "text", "must have"},
		{"docs/reference/benchmarks.md", begin + "text<!-- figures: next -->" + endMarker, "must have"},
		{"docs/reference/benchmarks.md", begin + endMarker + begin + endMarker, "must have"},
	} {
		root := folder(t, good)
		must(t, os.WriteFile(filepath.Join(root, tc.file), []byte(tc.text), 0o666))
		err := write(root, root, io.Discard)
		if err == nil || !strings.Contains(err.Error(), tc.want) || !strings.Contains(read(t, root, "README.md"), "stale") {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

func TestSelection(t *testing.T) {
	if got := selection([]load{bulkSync, declare}); got != "nats/publish/sync/1024,rabbitmq/amqp/declare/sync" {
		t.Error(got)
	}
}
