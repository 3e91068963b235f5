package statecli

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Meter shows the progress of state files. On a terminal it uses a [cli.Meter]; otherwise it
// prints a line each second. Several goroutines may report to it.
type Meter struct {
	w     io.Writer
	meter *cli.Meter // nil if w is not a terminal
	what  string     // the verb for the counted bytes, such as "saved"

	mu      sync.Mutex
	files   map[string]admin.StateProgress
	loading bool
	began   time.Time // start of the present phase
	base    uint64    // bytes that were done at that time
	last    uint64    // bytes at the last update
	shown   time.Time // time of the last update
}

// NewMeter returns a meter. It shows the verb what, such as "saved".
func NewMeter(p *cli.Program, what string) *Meter {
	now := time.Now()
	return &Meter{w: p.Stderr, meter: p.Meter(cli.Step{What: what}), what: what, files: map[string]admin.StateProgress{}, began: now, shown: now}
}

// Of returns the function that reports the progress of one of the files.
func (m *Meter) Of(file string) func(admin.StateProgress) {
	return func(now admin.StateProgress) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.files[file] = now
		if now.Loading && !m.loading {
			m.loading, m.began, m.base, m.what = true, time.Now(), m.sum().Bytes, "loaded"
		}
		if m.meter != nil {
			m.meter.Update(func(s *cli.Step) { *s = m.step() })
		} else if time.Since(m.shown) >= time.Second {
			m.shown = time.Now()
			m.show()
		}
	}
}

// step counts messages if their total is known, because the size of a file is not.
func (m *Meter) step() cli.Step {
	sum := m.sum()
	if sum.TotalMessages > 0 {
		return cli.Step{What: m.what, Done: sum.Messages, Total: sum.TotalMessages, Noun: "message", Note: cli.BytesText(sum.Bytes)}
	}
	s := cli.Step{What: m.what, Done: sum.Bytes}
	if sum.Messages > 0 {
		s.Note = cli.CountOf(sum.Messages, "message")
	}
	return s
}

// sum adds up all files.
func (m *Meter) sum() (sum admin.StateProgress) {
	for _, f := range m.files {
		sum.Bytes, sum.Messages, sum.TotalMessages = sum.Bytes+f.Bytes, sum.Messages+f.Messages, sum.TotalMessages+f.TotalMessages
	}
	return sum
}

// rateAfter is the shortest time over which a rate is meaningful.
const rateAfter = time.Second / 2

func (m *Meter) show() {
	sum := m.sum()
	text := fmt.Sprintf("%s %s", m.what, cli.BytesText(sum.Bytes))
	switch {
	case sum.TotalMessages > 0:
		text += fmt.Sprintf(", %s of %s", cli.Grouped(sum.Messages), cli.CountOf(sum.TotalMessages, "message"))
	case sum.Messages > 0:
		text += ", " + cli.CountOf(sum.Messages, "message")
	}
	if sum.Bytes < m.last { // the transfer started again
		m.began, m.base = time.Now(), sum.Bytes
	}
	m.last = sum.Bytes
	if took := time.Since(m.began); took >= rateAfter {
		text += fmt.Sprintf(", %s/s", cli.BytesText(uint64(float64(sum.Bytes-m.base)/took.Seconds())))
	}
	fmt.Fprintln(m.w, text)
}

// End clears the line on a terminal.
func (m *Meter) End() { m.meter.End() }
