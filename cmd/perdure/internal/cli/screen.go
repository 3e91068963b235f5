package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/perdure/perdure/internal/usertext"
)

// Sequences that control a terminal.
const (
	clearRest   = "\x1b[K" // from the cursor to the end of the line
	clearBelow  = "\x1b[J"
	homeCursor  = "\x1b[H"
	enterScreen = "\x1b[?1049h\x1b[?25l" // use the second screen, and hide the cursor
	leaveScreen = "\x1b[?25h\x1b[?1049l"
)

// Page is what a live view shows.
type Page struct {
	Head   []string // stays in place
	Titles string   // of the columns of the body; also stays
	Body   []string // scrolls
	Keys   string   // what the view's own keys do
}

// Lines returns the lines for a terminal, with the body from line first on, and a last line that
// names the keys. It also returns first, limited to what the body has, and the lines of the body
// that fit.
func (g Page) Lines(width, height, first int, keys bool) (lines []string, from, room int) {
	// The head leaves some lines to the body.
	head := g.Head[:min(len(g.Head), max(height-2-min(len(g.Body), height/3), 0))]
	if g.Titles != "" && height > 2 {
		head = append(slices.Clip(head), g.Titles)
	}
	room = max(height-1-len(head), 0)
	from = max(min(first, len(g.Body)-room), 0)
	to := min(from+room, len(g.Body))
	var foot []string
	if to-from < len(g.Body) {
		foot = append(foot, fmt.Sprintf("%d-%d of %d lines", from+1, to, len(g.Body)))
		if keys {
			foot[0] += " (up, down)"
		}
	}
	if keys {
		foot = append(foot, "q quit", g.Keys)
	} else {
		foot = append(foot, "Ctrl-C quits")
	}
	lines = append(append(lines, head...), g.Body[from:to]...)
	for len(lines) < height-1 {
		lines = append(lines, "")
	}
	lines = append(lines, Cut(strings.TrimSpace(strings.Join(foot, "  ")), width-1)) // the last cell would scroll some terminals
	for i, line := range lines {
		lines[i] = Cut(usertext.Shown(line), width)
	}
	return lines, from, room
}

// View is the content of a screen that follows the answers of servers.
type View[T any] interface {
	// Take gets the next answer, or the error of the request. Its error ends the screen.
	Take(answer T, err error, now time.Time) error
	// Press gets a key: a character, or "left" or "right".
	Press(key string)
	// Page returns the content for a width. It is called several times a second.
	Page(width int, now time.Time) Page
}

// CanShowLive reports whether standard output is a terminal on which [ShowLive] works.
func (p *Program) CanShowLive() bool { return p.Width() > 0 && p.Variable("TERM") != "dumb" }

// resizePoll is how often a screen looks at the size of the terminal and at the time. Not every
// system has a signal for a change of the size.
const resizePoll = 200 * time.Millisecond

// ShowLive fills the terminal with a view, and calls ask for it again and again. It returns when
// ctx ends or the user quits, and restores the terminal before.
func ShowLive[T any](ctx context.Context, p *Program, every time.Duration, ask func(context.Context) (T, error), view View[T]) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, stop := Poll(ctx, every, ask)
	defer stop()
	s := &screen{out: Unescaped(p.Stdout)}
	keys, restore := p.readKeys(ctx)
	fmt.Fprint(s.out, enterScreen)
	defer func() {
		fmt.Fprint(s.out, leaveScreen)
		err = errors.Join(err, restore())
	}()
	tick := time.NewTicker(resizePoll)
	defer tick.Stop()
	for {
		width, height := p.size(p.Stdout)
		if err := s.draw(view.Page(width, time.Now()), width, height, keys != nil); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case a, more := <-answers:
			if !more {
				return nil
			}
			if err := view.Take(a.Value, a.Err, time.Now()); err != nil {
				return err
			}
		case key := <-keys:
			if key == "q" {
				return nil
			}
			if !s.scroll(key) {
				view.Press(key)
			}
		}
	}
}

// Answer is the result of a call of [Poll].
type Answer[T any] struct {
	Value T
	Err   error
}

// Poll calls ask at once, and then again at intervals. It closes the channel after ctx has ended. The caller
// calls stop, which waits for the last call of ask.
func Poll[T any](ctx context.Context, every time.Duration, ask func(context.Context) (T, error)) (_ <-chan Answer[T], stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan Answer[T])
	go func() {
		defer close(answers)
		for {
			next := time.After(every)
			value, err := ask(ctx)
			if ctx.Err() != nil {
				return
			}
			select {
			case answers <- Answer[T]{value, err}:
			case <-ctx.Done():
				return
			}
			select {
			case <-next:
			case <-ctx.Done():
				return
			}
		}
	}()
	return answers, func() {
		cancel()
		for range answers { // until the goroutine has ended
		}
	}
}

// screen is a terminal that shows pages.
type screen struct {
	out           io.Writer
	first, room   int // the first line of the body that is shown, and how many fit
	shown         string
	width, height int
}

// draw shows a page, unless the terminal shows it already.
func (s *screen) draw(g Page, width, height int, keys bool) error {
	var lines []string
	lines, s.first, s.room = g.Lines(width, height, s.first, keys)
	for i, line := range lines {
		if TextWidth(line) < width { // in a full line, the sequence would clear the last character
			lines[i] += clearRest
		}
	}
	text := homeCursor + strings.Join(lines, "\r\n") + clearBelow
	if text == s.shown && width == s.width && height == s.height {
		return nil
	}
	s.shown, s.width, s.height = text, width, height
	_, err := io.WriteString(s.out, text)
	return err
}

// scroll reports whether a key moves the body, and moves it. The next draw limits the position.
func (s *screen) scroll(key string) bool {
	const far = 1 << 30
	by, moves := map[string]int{
		"up": -1, "k": -1, "down": 1, "j": 1, "page up": -s.room, "page down": s.room, " ": s.room, "home": -far, "end": far,
	}[key]
	s.first += by
	if key == "\f" { // Ctrl-L draws the screen again
		s.shown = ""
	}
	return moves
}

// readKeys switches the terminal on standard input to single keys. The channel is nil if there is
// no such terminal. A goroutine stays blocked in the input until the process ends.
func (p *Program) readKeys(ctx context.Context) (keys <-chan string, restore func() error) {
	none := func() error { return nil }
	in, ok := p.Stdin.(*os.File)
	if !ok {
		return nil, none
	}
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return nil, none
	}
	pressed := make(chan string)
	go func() {
		for buffer := make([]byte, 64); ; {
			n, err := in.Read(buffer)
			list := keysOf(string(buffer[:n]))
			if err != nil {
				list = append(list, "q") // the terminal is gone
			}
			for _, key := range list {
				select {
				case pressed <- key:
				case <-ctx.Done():
					return
				}
			}
		}
	}()
	return pressed, func() error { return term.Restore(int(in.Fd()), before) }
}

// keyNames has the keys that send a sequence, without its first two bytes.
var keyNames = map[string]string{
	"A": "up", "B": "down", "C": "right", "D": "left", "5~": "page up", "6~": "page down", "H": "home", "1~": "home", "F": "end", "4~": "end",
}

// keysOf returns the keys in the input of a terminal. Ctrl-C, Ctrl-D and Ctrl-\ count as q, because
// the terminal sends no signals now.
func keysOf(input string) (keys []string) {
	for input != "" {
		key, size := input[:1], 1
		switch {
		case strings.HasPrefix(input, "\x1b[") || strings.HasPrefix(input, "\x1bO"):
			size = min(len(input)-len(strings.TrimLeft(input[2:], "0123456789;"))+1, len(input))
			key = keyNames[input[2:size]]
		case strings.Contains("Q\x03\x04\x1c", key):
			key = "q"
		}
		if input = input[size:]; key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// Freshness tracks whether a live view is current.
type Freshness struct {
	Every    time.Duration // between two questions
	answered time.Time
	failed   error
}

// lateAfter is how much later than expected an answer may come, before a view counts as stale.
const lateAfter = 2 * time.Second

// Take notes an answer, or the error of the request.
func (f *Freshness) Take(err error, now time.Time) {
	if f.failed = err; err == nil {
		f.answered = now
	}
}

// Answered returns the time of the last answer; zero before the first one.
func (f *Freshness) Answered() time.Time { return f.answered }

// Warning says why the view is not current. It is empty if the view is.
func (f *Freshness) Warning(now time.Time) string {
	why := ""
	if f.failed != nil {
		why = ": " + usertext.Shown(Describe(f.failed).Message)
	}
	switch age := now.Sub(f.answered); {
	case f.answered.IsZero():
		return "waiting for the first answer" + why
	case f.failed != nil || age > f.Every+lateAfter:
		return "NO ANSWER for " + BriefTime(age) + why
	}
	return ""
}
