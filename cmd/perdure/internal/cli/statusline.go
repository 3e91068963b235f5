package cli

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// redrawEvery is the time between two updates of a meter.
const redrawEvery = 125 * time.Millisecond

// statusLine is the last line of the terminal on standard error, where the newest [Meter] appears.
// All other output passes through it, so that it can clear the line first.
type statusLine struct {
	terminal io.Writer
	width    func() int

	mu struct {
		sync.Mutex
		meters []*Meter
		timer  *time.Timer // of the next update; nil without meters
		since  time.Time   // start of the oldest meter, or the time of the user's last answer
		wrote  time.Time   // time of the last other output
		shown  bool        // the terminal shows a meter
		inLine bool        // other output has not ended its line, as a question does
		piped  bool        // another program has got output, and may be using the terminal
	}
}

// sharedWriter writes output that may appear on the terminal of a status line.
type sharedWriter struct {
	line *statusLine
	w    io.Writer
	pipe bool
}

func (s *sharedWriter) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	l := s.line
	l.mu.Lock()
	l.clear()
	if s.pipe {
		l.mu.piped = true
		l.mu.Unlock() // the reader of a pipe can block a write for any time
		return s.w.Write(b)
	}
	defer l.mu.Unlock()
	l.mu.wrote, l.mu.inLine = time.Now(), b[len(b)-1] != '\n' && string(b) != ClearLine
	// Some commands draw their own line of progress. If it wraps, they cannot clear it.
	if text, own := bytes.CutPrefix(b, []byte(ClearLine)); own && !bytes.ContainsAny(text, "\n\x1b") {
		_, err := io.WriteString(s.w, ClearLine+Cut(string(text), l.width()-1))
		return len(b), err
	}
	return s.w.Write(b)
}

// clear removes the meter from the terminal. The caller holds the lock.
func (l *statusLine) clear() {
	if l.mu.shown {
		l.mu.shown = false
		_, _ = io.WriteString(l.terminal, ClearLine) // progress is not worth an error
	}
}

// answered notes that the user has ended the line of a question. The time for the answer does not
// count as work.
func (l *statusLine) answered() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.inLine, l.mu.since = false, time.Now()
}

func (l *statusLine) add(m *Meter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.meters = append(l.mu.meters, m)
	if l.mu.timer == nil {
		l.mu.since, l.mu.timer = time.Now(), time.AfterFunc(redrawEvery, l.redraw)
	}
}

func (l *statusLine) remove(m *Meter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.meters = slices.DeleteFunc(l.mu.meters, func(o *Meter) bool { return o == m })
	if len(l.mu.meters) == 0 && l.mu.timer != nil {
		l.mu.timer.Stop()
		l.mu.timer = nil
		l.clear()
	}
}

// redraw shows the newest meter, if the command has worked in silence for long enough.
func (l *statusLine) redraw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.timer == nil {
		return
	}
	l.mu.timer.Reset(redrawEvery)
	now := time.Now()
	// The last column stays empty, because some terminals wrap when it is written.
	text := l.mu.meters[len(l.mu.meters)-1].text(now, now.Sub(l.mu.since), max(l.width()-1, 1))
	if l.mu.inLine || l.mu.piped || now.Sub(l.mu.since) < silence || now.Sub(l.mu.wrote) < silence {
		return
	}
	l.mu.shown = true
	_, _ = io.WriteString(l.terminal, "\r"+strings.TrimRight(text, " ")+clearRest) // progress is not worth an error
}
