package traces

import (
	"context"
	"os"

	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/spans"
)

// Tracing exports the spans of a server. It is nil while tracing is off.
type Tracing struct{ *spans.Recorder }

// Open returns nil unless the endpoint or the environment names a collector.
func Open(ctx context.Context, pr *process.Process, endpoint string) *Tracing {
	var r *spans.Recorder
	endpoint, err := spans.Endpoint(endpoint, os.Getenv)
	if endpoint != "" {
		r, err = spans.Open(ctx, spans.Options{Endpoint: endpoint, Server: pr.Name, Version: version.Build(), Logger: pr.Logger})
	}
	if err != nil {
		// Variables that were meant for other programs must not keep a server from starting.
		pr.Logger.Warn("tracing is off; check the OTEL_ variables", "err", err)
	}
	if r == nil {
		return nil
	}
	pr.Logger.Info("tracing is on", "endpoint", endpoint)
	return &Tracing{r}
}
