package main

import (
	"io"
	"log/slog"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/loglevel"
)

// newLogger returns the logger for a valid configuration. The server adds the levels of single
// components.
func newLogger(w io.Writer, level, format string) *slog.Logger {
	options := &slog.HandlerOptions{}
	if spec, err := loglevel.Parse(level); err == nil && spec.All != nil {
		options.Level = *spec.All
	}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(cli.ForJSON(w), options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}
