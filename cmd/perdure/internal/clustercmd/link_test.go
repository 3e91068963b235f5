package clustercmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func TestTableOfLinks(t *testing.T) {
	pairs := []client.LinkStatus{
		{Link: "up", From: "oslo", To: "hq", State: "unknown"},
		{Link: "up", From: "rio", To: "hq", State: "running", FromServer: "s1", Forwarded: 1200, Error: "no leader", ErrorAge: time.Hour},
		{
			Link: "up", From: "tokyo", To: "hq", State: "stalled", FromServer: "s2", Backlog: 40, BacklogBytes: 900, OldestAge: 65 * time.Second,
			Dropped: client.Dropped{Expired: 1, Discarded: 2}, Error: "store hq is full\x1b", FailingFor: time.Minute,
		},
	}
	for width, want := range map[int][]string{
		0: {
			"up oslo hq unknown - - - - - -",
			"up rio hq running 0 0 B - 1,200 0 1h00m ago: no leader",
			"up tokyo hq stalled 40 900 B 1m05s 0 3 for 1m00s: store hq is full",
		},
		60: {"up tokyo hq stalled 40 1m05s", "rio to hq, 1h00m ago: no leader", "tokyo to hq, for 1m00s: store hq is full"},
	} {
		var out strings.Builder
		printLinks(&layout{w: &out, width: width}, pairs, true)
		for _, line := range want {
			if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), line) {
				t.Errorf("width %d: the table lacks %q:\n%s", width, line, &out)
			}
		}
		for line := range strings.SplitSeq(out.String(), "\n") {
			if width > 0 && cli.TextWidth(line) > width || strings.Contains(line, "\x1b") {
				t.Errorf("width %d: %q is too wide, or acts on the terminal", width, line)
			}
		}
	}
}

func TestWatchIgnoresTheTimesOfLinks(t *testing.T) {
	var out strings.Builder
	s := &statusPrinter{out: &out, output: cli.FormatJSON}
	for i, backlog := range []uint64{1, 1, 2} {
		age := time.Duration(i) * time.Second
		if err := s.show(StatusView{Links: []client.LinkStatus{{Backlog: backlog, OldestAge: age, ErrorAge: age, FailingFor: age}}}); err != nil {
			t.Fatal(err)
		}
	}
	if n := strings.Count(out.String(), `"links"`); n != 2 {
		t.Errorf("%d statuses were printed, want 2:\n%s", n, &out)
	}
}
