package process

import (
	"context"
	"log/slog"
	"strings"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/loglevel"
)

// LimitLog returns a logger for a part whose warnings all mean that a limit was reached. They become
// events, whatever the log level is.
func (pr *Process) LimitLog(logger *slog.Logger) *slog.Logger {
	return slog.New(limitWarnings{logger.Handler(), pr.Events})
}

type limitWarnings struct {
	slog.Handler
	events *eventlog.Ring
}

// Enabled implements slog.Handler.
func (h limitWarnings) Enabled(ctx context.Context, l slog.Level) bool {
	return l == slog.LevelWarn || h.Handler.Enabled(ctx, l)
}

// Handle implements slog.Handler.
func (h limitWarnings) Handle(ctx context.Context, r slog.Record) error {
	if r.Level == slog.LevelWarn {
		h.events.AddRarely(eventlog.LimitReached, r.Message, "", "%s", r.Message)
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// NoteRaised records that a group has a higher level. name is empty for the realm group.
func (pr *Process) NoteRaised(name string, level uint32, what string) {
	group := "the realm"
	if name != "" {
		group = "cluster " + name
	}
	pr.Logger.Info("level raised", "cluster", name, "level", level, "for", what)
	pr.Events.Add(eventlog.LevelRaised, name, "%s has level %d, for %s; earlier releases cannot open its data", group, level, what)
}

// noteReverted records that the time of changed log levels is over.
func (pr *Process) noteReverted(over []loglevel.Component) {
	pr.Logger.Info("log levels reverted", "components", over)
	names := make([]string, len(over))
	for i, c := range over {
		names[i] = string(c)
	}
	pr.Events.Add(eventlog.LogLevel, "", "log levels reverted: %s", strings.Join(names, ", "))
}
