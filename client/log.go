package client

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

// defaultLogger returns the logger of a client without WithLogger. A program that has not asked for a log hears only of trouble.
func defaultLogger() *slog.Logger {
	//lint:ignore house a program that chooses no logger must still see why it waits or fails
	return slog.New(warningsOnly{slog.Default().Handler()})
}

// warningsOnly passes warnings and errors to a handler.
type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

func (h warningsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnly{h.Handler.WithAttrs(attrs)}
}

func (h warningsOnly) WithGroup(name string) slog.Handler {
	return warningsOnly{h.Handler.WithGroup(name)}
}

// A publish retries for ever by default, so without a log it would seem to hang. But a slow subscriber makes it wait many times a second.
//
// The invariant: a client logs a wait when it begins, unless it has logged that kind of wait at that endpoint within waitLogEvery.
// For example, 100 goroutines that wait for five minutes at one full durable cause five lines.

const (
	waitLogEvery = time.Minute
	// quietOutage is how long a message waits for a connection before the client logs that. A change of leader takes less.
	quietOutage = 5 * time.Second
)

// waitKind is what a publish waits for.
type waitKind struct{ endpoint, reason, cause, durable string }

// loggedWaits has the waits that the client has logged lately, and when.
type loggedWaits struct {
	sync.Mutex
	at map[waitKind]time.Time
}

// admit reports whether a wait is to be logged now.
func (l *loggedWaits) admit(kind waitKind) bool {
	l.Lock()
	defer l.Unlock()
	old := func(_ waitKind, at time.Time) bool { return time.Since(at) >= waitLogEvery }
	if !old(kind, l.at[kind]) {
		return false
	}
	if l.at == nil {
		l.at = map[waitKind]time.Time{}
	}
	maps.DeleteFunc(l.at, old)
	l.at[kind] = time.Now()
	return true
}

// logRefusal logs that a publish waits, because the server has refused it for now. The caller holds no lock.
func (c *Client) logRefusal(endpoint string, why *Error) {
	c.logWait(waitKind{endpoint, why.Reason, why.Cause, why.Durable}, why)
}

func (c *Client) logWait(kind waitKind, why error) {
	if c.waits.admit(kind) {
		c.cfg.Log.Warn("a publish waits", "endpoint", kind.endpoint, "why", why)
	}
}
