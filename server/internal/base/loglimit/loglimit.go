package loglimit

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// Lines is how many warnings and errors of one statement are written in a Period.
	// A server with many clusters may report something about each of them at once.
	Lines = 20
	// Period begins with the first line of a statement.
	Period = 10 * time.Second
)

// New returns a handler that passes on what the limit allows. If next has the limit
// already, New returns next.
func New(next slog.Handler) slog.Handler {
	if h, ok := next.(*handler); ok {
		return h
	}
	return &handler{next, &limit{}}
}

// handler is the limit with the attributes of one logger.
type handler struct {
	next  slog.Handler
	limit *limit // of all loggers that come from one call of New
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, l slog.Level) bool { return h.next.Enabled(ctx, l) }

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{h.next.WithAttrs(attrs), h.limit}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{h.next.WithGroup(name), h.limit}
}

// Handle implements slog.Handler.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	var errs []error
	over, pass := h.limit.count(h.next, &r)
	for _, s := range over {
		note := slog.NewRecord(r.Time, s.level, "similar lines were left out", s.pc)
		note.AddAttrs(slog.Int("lines", s.left), slog.String("like", s.message))
		errs = append(errs, s.to.Handle(ctx, note))
	}
	if pass {
		errs = append(errs, h.next.Handle(ctx, r))
	}
	return errors.Join(errs...)
}

// limit counts the lines of the present periods. There is at most one period for each
// statement of the program that logs.
type limit struct {
	mu      sync.Mutex
	periods []period
}

// period is about the lines of one statement.
type period struct {
	pc    uintptr // of the statement
	begun time.Time
	lines int

	left    int // out; the last one of them:
	to      slog.Handler
	level   slog.Level
	message string
}

// count counts a line, and reports whether to write it. It returns the periods that are
// over and have left lines out.
func (l *limit) count(to slog.Handler, r *slog.Record) (over []period, pass bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.periods = slices.DeleteFunc(l.periods, func(p period) bool {
		if r.Time.Sub(p.begun) < Period {
			return false
		}
		if p.left > 0 {
			over = append(over, p)
		}
		return true
	})
	if r.Level < slog.LevelWarn || r.PC == 0 {
		return over, true
	}
	i := slices.IndexFunc(l.periods, func(p period) bool { return p.pc == r.PC })
	if i < 0 {
		i = len(l.periods)
		l.periods = append(l.periods, period{pc: r.PC, begun: r.Time})
	}
	p := &l.periods[i]
	if p.lines < Lines {
		p.lines++
		return over, true
	}
	p.left++
	p.to, p.level, p.message = to, r.Level, r.Message
	return over, false
}
