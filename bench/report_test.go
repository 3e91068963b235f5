package bench

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// load returns a summary with a run for each rate, as a file would give it.
func load(size int, rates ...float64) *Summary {
	var runs []*Figures
	for _, rate := range rates {
		f := &Figures{Scenario: "publish", Size: size, Durability: "async", Interested: true, MsgsPerSec: rate, MBPerSec: rate * float64(size) / 1e6, PeakRSS: 300 << 20, Times: newTimes()}
		_ = f.Times.RecordValues(200, 9_000) // within the bounds
		_ = f.Times.RecordValues(337_000, 1_000)
		f.percentiles()
		runs = append(runs, f)
	}
	s := Summarize("v1", runs)
	s.Host = &Host{CPU: "Fast", Processors: 2, System: "linux/amd64"}
	return s
}

// saved returns results that went through JSON.
func saved(t *testing.T, name string, loads ...*Summary) Results {
	t.Helper()
	text, err := json.Marshal(loads)
	if err != nil {
		t.Fatal(err)
	}
	return read(t, name, string(text))
}

func read(t *testing.T, name, text string) Results {
	t.Helper()
	r, err := ReadResults(name, strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func readTestdata(t *testing.T, name string) Results {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return read(t, name, string(text))
}

// page returns a report, after it has checked what every report must fulfil.
func page(t *testing.T, list ...Results) string {
	t.Helper()
	var b bytes.Buffer
	if err := WriteResults(&b, list, time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(b.String(), "\u00a0", " ")
	lacks(t, text, "http:", "https:", "src=", "@import", "url(", "<script", "ZgotmplZ", "NaN", "Inf", "%!", "thousand")
	for _, figure := range regexp.MustCompile(`(?s)<figure>.*?</figure>`).FindAllString(text, -1) {
		if strings.Contains(figure, "<p></p>") || !strings.Contains(figure, "?</h3>") {
			t.Errorf("a chart lacks its question or its answer: %.300s", figure)
		}
		for d := xml.NewDecoder(strings.NewReader(figure)); ; {
			if _, err := d.Token(); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%v in %s", err, figure)
			}
		}
	}
	return text
}

func has(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("the page lacks %q; its paragraphs are %q", text, regexp.MustCompile(`<p.*</p>`).FindAllString(page, -1))
		}
	}
}

func lacks(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(page, text) {
			t.Errorf("the page has %q", text)
		}
	}
}

func TestReportOfOneLoad(t *testing.T) {
	text := page(t, saved(t, "a", load(128, 100, 200, 300)))
	has(t, text, "<b>200</b>", "runs: 100 to 300", "<b>300 MiB</b>", "--baseline", ">p99.99<",
		"50 % of the messages are confirmed within 200 µs, 99 % within 337 ms and 99.99 % within 337 ms.")
	lacks(t, text, `class="bar"`)
}

func TestReportOfSizes(t *testing.T) {
	has(t, page(t, saved(t, "a", load(128, 9000, 9100), load(1024, 4000, 4100))),
		"The throughput ranges from 4,050 (1 KiB) to 9,050 messages/s (128 B).", "How many megabytes", "median of 2 runs")
}

func TestReportBesideAnEarlierRun(t *testing.T) {
	before := saved(t, "before", load(16384, 100, 110, 120), load(1024, 90, 100, 110), load(128, 90, 100, 110), load(7, 5))
	text := page(t, before, saved(t, "after", load(128, 300, 330, 400), load(1024, 70, 75, 80), load(16384, 115, 130, 140)))
	has(t, text, "Compared with before, the throughput of after is 3.3 times as high at 128 B, 25 % lower at 1 KiB and not clearly different at 16 KiB.",
		"the p99 of after is not clearly different in any of the 3 loads.", "Some loads of before have no counterpart in after.")
	lacks(t, text, "Not comparable", "chance")
	has(t, page(t, saved(t, "before", load(128, 100)), saved(t, "after", load(128, 120))),
		"20 % higher: 120 against 100 messages/s. With a single run, a difference may be chance.")
}

func TestReportOfRunsThatAreNotComparable(t *testing.T) {
	for reason, change := range map[string]func(*Summary){
		"the machines differ: 2 processors (Fast), linux/amd64 against 64 processors": func(s *Summary) { s.Host.Processors = 64 },
		"the durability differs: async against sync":                                  func(s *Summary) { s.Durability = "sync" },
		"the loads differ: the default against TLS":                                   func(s *Summary) { s.TLS = true },
		"one run used a running cluster":                                              func(s *Summary) { s.Connected = true },
	} {
		before := load(128, 100, 101)
		change(before)
		text := page(t, saved(t, "before", before), saved(t, "after", load(128, 300, 301)))
		has(t, text, "Not comparable: after and before, because "+reason, "There is no verdict")
		lacks(t, text, "times as high")
	}
}

// A load is compared with its equal, although another load of its size comes first.
func TestReportPairsEqualLoadsFirst(t *testing.T) {
	synced := func(rates ...float64) *Summary {
		s := load(128, rates...)
		s.Durability = "sync"
		return s
	}
	text := page(t, saved(t, "before", synced(10, 10), load(128, 100, 100)), saved(t, "after", load(128, 200, 200), synced(30, 30)))
	has(t, text, "2.0 times as high at async and 3.0 times as high at sync")
	lacks(t, text, "Not comparable")
}

func TestReportOfTheReleasedVersion(t *testing.T) {
	old := readTestdata(t, "released_publish.json")
	has(t, page(t, old), "machine not recorded", "The throughput ranges from", "How long until 99 % of the messages are confirmed?")
	has(t, page(t, Results{Name: "one", Loads: old.Loads[:1]}), "p99 to confirm")
	now := *old.Loads[0]
	now.Host, now.Percentiles = ThisHost(), load(128, 1).Percentiles
	has(t, page(t, old, saved(t, "now", &now)), "did not record the machine", "Compared with released_publish.json", "have only p50 and p99")
	has(t, page(t, readTestdata(t, "released_failover.json")), "Confirmations stop for", "recorded no timeline")
}

func TestReportBesideAPeer(t *testing.T) {
	text := page(t, read(t, "peers", `[
{"scenario":"publish","size":128,"durability":"async","unit":"msgs_per_s","ours":1400,"peer":100,"peer_name":"nats","ours_min":1300,"ours_max":1500,"peer_min":90,"peer_max":110,"runs":3},
{"scenario":"publish","size":128,"durability":"async","unit":"cpu_s_per_million","ours":1,"peer":20,"peer_name":"nats","runs":3},
{"scenario":"publish","size":1024,"durability":"async","unit":"msgs_per_s","ours":50,"peer":100,"peer_name":"nats","ours_min":40,"ours_max":60,"peer_min":90,"peer_max":110,"runs":3},
{"scenario":"latency","size":128,"durability":"sync","unit":"p50_us","ours":100,"peer":300,"peer_name":"etcd","runs":1,
 "ours_percentiles":[{"percent":50,"us":100},{"percent":99,"us":1500}],"peer_percentiles":[{"percent":50,"us":300},{"percent":99,"us":1000}]},
{"scenario":"latency","size":128,"durability":"sync","unit":"p99_us","ours":1500,"peer":1000,"peer_name":"etcd","runs":1}]`))
	has(t, text, "Compared with NATS, the throughput of Perdure is 14 times as high at 128 B and 50 % lower at 1 KiB.", "NATS every 2 minutes",
		"95 % lower at 128 B: 1 µs against 20 µs per message", "until a message is received", "50 % higher at 128 B: 1.5 ms against 1 ms", "<polyline")
}

func TestReportOfAFailover(t *testing.T) {
	run := func(lost float64, gaps ...float64) *Figures {
		f := &Figures{Scenario: "failover", More: map[string]float64{"lost": lost, "gap_ms_min": slices.Min(gaps), "gap_ms_p50": Median(gaps), "gap_ms_max": slices.Max(gaps)}}
		for _, gap := range gaps {
			f.Timelines = append(f.Timelines, Timeline{Server: "s2", Gap: gap, From: -100, Step: 100, Confirmed: []int{50, 0, 0, 0, 10, 40}})
		}
		return f
	}
	has(t, page(t, saved(t, "a", Summarize("", []*Figures{run(0, 300, 20), run(0, 337)}))), "Confirmations stop for 20 ms to 337 ms", "No confirmed message was lost",
		"leader s2 killed", "The middle one of 3 kills", "gap: 300 ms", "gap: 337 ms", "500/s before the kill, and 250/s in the 200 ms after the gap.")
	text := page(t, saved(t, "a", Summarize("", []*Figures{run(0, 1), run(2, 1), run(0, 1)}))) // the median would hide the loss
	has(t, text, "Messages lost in one run: up to 2.")
	lacks(t, text, "No confirmed message was lost")
}

func TestReportOfASteadyLoad(t *testing.T) {
	f := &Figures{Scenario: "resize", Windows: []float64{500, 460, 500}, WindowSeconds: 1, More: map[string]float64{"slowest_percent": 92}}
	has(t, page(t, saved(t, "a", Summarize("", []*Figures{f}))), "The rate in the slowest window is 92 % of the target.", `class="column"`)
}

func TestReportWarnsOfAnOverload(t *testing.T) {
	s := load(128, 100)
	s.More = map[string]float64{RateReached: 0.4}
	has(t, page(t, saved(t, "a", s)), "consumed only 40 % of its rate")
}

func TestReportKeepsTextAsText(t *testing.T) {
	const markup = `"><script>&`
	s := load(128, 100)
	s.Scenario, s.Version, s.Durability, s.Host.CPU = markup, markup, markup, markup
	s.More = map[string]float64{markup: 1, "gap_ms_max": 1}
	s.Timelines = []Timeline{{Server: markup, Step: 1, Confirmed: []int{1}}}
	peers := Results{Name: "p", Peers: []PeerRow{{Scenario: markup, PeerName: markup, Unit: "msgs_per_s", Ours: 1, Peer: 2}}}
	has(t, page(t, peers, saved(t, markup+"1", s), saved(t, markup, s)), "leader &#34;&gt;&lt;script&gt;&amp; killed")
}

func TestReportOfOddNumbers(t *testing.T) {
	odd := `{"scenario":"publish","runs":-1,"msgs_per_s":-5,"p99_us":9000000000000000000,"min":{"msgs_per_s":7},"max":{"msgs_per_s":1e300},
		"percentiles":[{"percent":100,"us":1},{"percent":50,"us":1e300,"max_us":1},{"percent":60,"us":1e-300}],
		"timelines":[{"step_ms":0,"confirmed":[1]},{"step_ms":1},{"step_ms":1e200,"from_ms":1e200,"confirmed":[-1,0]}],"more":{"gap_ms_max":0}}`
	page(t, read(t, "a", odd))
	page(t, read(t, "a", odd), read(t, "b", odd+odd), read(t, "c", `{"scenario":"publish"}{"scenario":"idle"}`))
	has(t, page(t), "There are no results.")
	if err := writeReport(io.Discard, nil, time.Now()); err != nil {
		t.Error(err)
	}
}

func TestReadResultsRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"": "no figures", "<!doctype html>": "not the JSON", "[null]": "names no scenario",
		`[{"scenario":"publish","unit":"msgs_per_s","a":1,"b":2}]`: "output of perdure bench compare",
		strings.Repeat(`{"scenario":"idle"}`, maxResultsRows+1):    "split the file",
	} {
		if _, err := ReadResults("", strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %q", text, err, want)
		}
	}
}

func TestMedianCurve(t *testing.T) {
	if got := CurvePercents(999); got[len(got)-1] != 99.5 {
		t.Errorf("999 times show %v", got)
	}
	got := MedianCurve([][]Percentile{{{Percent: 50, Time: 9}, {Percent: 99, Time: 20}}, {{Percent: 50, Time: 1}}, {{Percent: 50, Time: 2}, {Percent: 99, Time: 30}}})
	if want := []Percentile{{Percent: 50, Time: 2, Min: 1, Max: 9}}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// writeReport writes a self-contained page with the charts of one run's loads.
func writeReport(w io.Writer, list []*Summary, now time.Time) error {
	return WriteResults(w, []Results{{Name: "this run", Loads: list}}, now)
}
