package loglevel

import (
	"io"
	"log/slog"
)

// NewLogger returns the logger for a valid configuration. The server adds the levels of single
// components.
func NewLogger(w io.Writer, level, format string) *slog.Logger {
	options := &slog.HandlerOptions{}
	if spec, err := Parse(level); err == nil && spec.All != nil {
		options.Level = *spec.All
	}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}
