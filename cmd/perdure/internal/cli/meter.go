package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// Step says how far some work has come.
type Step struct {
	What        string // such as "saving main"
	Done, Total uint64 // Total is 0 if it is unknown
	Noun        string // what they count, such as "message"; empty: bytes
	Note        string // anything else
}

// Meter shows the progress of work on standard error, if that is a terminal and the work takes
// longer than a second. It shows a bar if the total is known, and else a spinner. Of several
// meters, the newest one appears.
//
// A nil Meter does nothing. Several goroutines may use a Meter.
type Meter struct {
	line *statusLine

	mu struct {
		sync.Mutex
		step    Step
		samples []sample  // of the last rateWindow, one for each update of the line
		moved   time.Time // when the samples changed last
	}
}

type sample struct {
	at   time.Time
	done uint64
}

const (
	// rateWindow is the time over which a meter computes the rate.
	rateWindow = 5 * time.Second
	// stalledAfter is the time without progress after which a meter says so, instead of a rate.
	stalledAfter = 3 * time.Second
	// The bounds of the width of a bar.
	narrowBar, wideBar = 10, 40
)

// Meter starts a meter. It returns nil if standard error is not a terminal. The caller calls End.
func (p *Program) Meter(first Step) *Meter { return p.line.meter(first) }

func (l *statusLine) meter(first Step) *Meter {
	if l == nil {
		return nil
	}
	m := &Meter{line: l}
	m.mu.step = first
	l.add(m)
	return m
}

// End removes the meter. Calling it again is harmless.
func (m *Meter) End() {
	if m != nil {
		m.line.remove(m)
	}
}

// Update lets change alter what the meter shows.
func (m *Meter) Update(change func(*Step)) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.mu.step
	change(&m.mu.step)
	if now := &m.mu.step; now.Done < before.Done || now.What != before.What || now.Noun != before.Noun {
		m.mu.samples = nil // other work has begun
	}
}

// Note sets the note of the meter.
func (m *Meter) Note(text string) { m.Update(func(s *Step) { s.Note = text }) }

// Reader returns a reader that adds the bytes of in to the meter.
func (m *Meter) Reader(in io.Reader) io.Reader {
	if m == nil {
		return in
	}
	return meteredReader{m, in}
}

type meteredReader struct {
	m  *Meter
	in io.Reader
}

func (r meteredReader) Read(b []byte) (int, error) {
	n, err := r.in.Read(b)
	r.m.Update(func(s *Step) { s.Done += uint64(n) })
	return n, err
}

// text takes a sample, and returns the line to show.
func (m *Meter) text(now time.Time, elapsed time.Duration, width int) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := reading{Step: m.mu.step, elapsed: elapsed}
	if r.Done == 0 {
		return r.text(width) // work that is resumed jumps from 0, which is not its rate
	}
	if n := len(m.mu.samples); n == 0 || m.mu.samples[n-1].done != r.Done {
		m.mu.moved = now
	}
	m.mu.samples = append(m.mu.samples, sample{now, r.Done})
	for now.Sub(m.mu.samples[0].at) > rateWindow {
		m.mu.samples = m.mu.samples[1:]
	}
	if first := m.mu.samples[0]; now.Sub(first.at) >= time.Second/2 {
		r.rate = float64(r.Done-first.done) / now.Sub(first.at).Seconds()
	}
	r.still = now.Sub(m.mu.moved)
	return r.text(width)
}

// reading is what a meter shows at one moment.
type reading struct {
	Step
	elapsed time.Duration
	still   time.Duration // since the last progress
	rate    float64       // per second; 0 if it is unknown
}

// text returns a line that fits a width. If there is too little room, it shortens What, and then
// omits the note, the amount and the bar.
func (r *reading) text(width int) string {
	what, note := usertext.Shown(r.What), usertext.Shown(r.Note)
	if r.Total == 0 {
		spinner := `|/-\`[r.elapsed/redrawEvery%4:][:1]
		facts := join(BriefTime(r.elapsed), r.amount(), r.pace(), note)
		return Cut(spinner+" "+Shorten(what, max(width/3, width-TextWidth(facts)-4))+"  "+facts, width)
	}
	share := min(float64(r.Done)/float64(r.Total), 1)
	percent := fmt.Sprintf("%3d%%  ", int(share*100))
	short := Shorten(what, max(width/4, roomyName))
	for _, facts := range []string{join(r.amount(), r.pace(), note), join(r.amount(), r.pace()), r.pace()} {
		room := width - TextWidth(short+" [] "+percent+facts)
		if room < narrowBar {
			continue
		}
		// The width of the bar does not follow the facts, or it would flicker.
		size := min(max(width/6, narrowBar), wideBar)
		if room < size {
			size = narrowBar
		}
		full := int(share * float64(size))
		return short + " [" + strings.Repeat("#", full) + strings.Repeat("-", size-full) + "] " + percent + facts
	}
	return Cut(Shorten(what, width/3)+" "+percent+r.pace(), width)
}

func (r *reading) amount() string {
	switch {
	case r.Done == 0 && r.Total == 0:
		return ""
	case r.Noun == "" && r.Total == 0:
		return BytesText(r.Done)
	case r.Noun == "":
		return BytesText(r.Done) + " of " + BytesText(r.Total)
	case r.Total == 0:
		return CountOf(r.Done, r.Noun)
	}
	return Grouped(r.Done) + " of " + CountOf(r.Total, r.Noun)
}

// pace returns the rate and the remaining time, as far as they are known.
func (r *reading) pace() string {
	switch {
	case r.Total > 0 && r.Done >= r.Total:
		return "finishing"
	case r.still >= stalledAfter:
		return "no progress for " + BriefTime(r.still)
	case r.rate == 0:
		return ""
	}
	rate := RateText(r.rate) + "/s"
	if r.Noun == "" {
		rate = BytesText(uint64(r.rate)) + "/s"
	}
	if r.Total == 0 {
		return rate
	}
	const longest = 1000 * 24 * 3600 // seconds; keeps the duration from overflowing
	left := min(float64(r.Total-r.Done)/r.rate+1, longest)
	return rate + ", " + BriefTime(time.Duration(left*float64(time.Second))) + " left"
}

// join joins the texts that are not empty with commas.
func join(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), ", ")
}
