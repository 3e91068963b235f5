package eventlog

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/docpage"
)

func TestRingOverwritesTheOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Ring
		for n := range Capacity + 10 {
			r.Add(Resumed, "", "%d", n+1)
			time.Sleep(time.Second)
		}
		p := r.Read(3, time.Time{})
		if p.Missed != 7 || len(p.Events) != Capacity || p.Last != Capacity+10 {
			t.Fatalf("%d events up to %d, %d missed", len(p.Events), p.Last, p.Missed)
		}
		for i, e := range p.Events {
			if e.Sequence != uint64(i+11) || e.Text != fmt.Sprint(i+11) {
				t.Fatalf("event %d is %+v", i, e)
			}
		}
		if p := r.Read(0, time.Now().Add(-2*time.Second)); len(p.Events) != 2 || p.Missed != 0 {
			t.Errorf("the last two seconds have %d events, and %d missed", len(p.Events), p.Missed)
		}
		p = r.Read(^uint64(0), time.Time{})
		if len(p.Events) != 0 || p.Missed != 0 {
			t.Errorf("after a sequence that does not exist: %+v", p)
		}
		r.Add(Resumed, "", "next")
		<-p.Added
	})
}

func TestFloodIsCountedAndSparesOtherKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Ring
		for range 10_000 {
			r.Add(LeaderLost, "c", "lost")
		}
		r.Add(DiskFull, "", "full")
		time.Sleep(Period)
		synctest.Wait()
		r.Add(LeaderLost, "c", "later")
		events := r.Read(0, time.Time{}).Events
		if len(events) != Burst+3 {
			t.Fatalf("%d events", len(events))
		}
		for i, want := range []string{"full", "9950 more of kind leader-lost within 10s", "later"} {
			if got := events[Burst+i].Text; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

func TestLastingConditionIsRepeatedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Ring
		for range 90 {
			r.AddRarely(StoreFull, "a", "c", "a")
			r.AddRarely(StoreFull, "b", "c", "b")
			time.Sleep(time.Second)
		}
		if n := len(r.Read(0, time.Time{}).Events); n != 4 {
			t.Errorf("%d events about two stores in 90 s, want 4", n)
		}
	})
}

func TestTextIsBoundedAndValid(t *testing.T) {
	var r Ring
	r.Add(Purged, "", "\xff!%s", strings.Repeat("ü", 5000))
	if text := r.Read(0, time.Time{}).Events[0].Text; len(text) > MaxText || !utf8.ValidString(text) || !strings.HasSuffix(text, "...") {
		t.Errorf("%d bytes: %q", len(text), text)
	}
}

var update = flag.Bool("update", false, "write the generated parts of the manual")

func TestManualIsCurrent(t *testing.T) {
	rows := [][]string{{"kind", "severity", "meaning"}}
	for _, k := range Kinds() {
		rows = append(rows, []string{"`" + k.Name + "`", k.Severity, k.Meaning})
	}
	if err := docpage.Check("../../docs/reference/events.md", "events", docpage.Table(rows...), *update); err != nil {
		t.Error(err)
	}
}

func TestFrequentKindPushesNoRareOneOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Ring
		r.Add(LeaderElected, "c", "s1 leads")
		for range 2 * Capacity {
			time.Sleep(time.Second)
			r.Add(DurableChanged, "c", "deleted")
		}
		if p := r.Read(0, time.Time{}); len(p.Events) != Capacity || p.Events[0].Kind != LeaderElected || p.Missed != Capacity+1 {
			t.Errorf("%d events from %+v on, %d missed", len(p.Events), p.Events[0], p.Missed)
		}
		if p := r.Read(2*Capacity, time.Time{}); len(p.Events) != 1 || p.Missed != 0 {
			t.Errorf("a reader that keeps up gets %d events, and has missed %d", len(p.Events), p.Missed)
		}
	})
}
