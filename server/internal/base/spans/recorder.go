package spans

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/perdure/perdure/internal/spannames"
)

// Options configure a Recorder.
type Options struct {
	Endpoint string // a result of Endpoint or ParseEndpoint
	Server   string
	Version  string
	Logger   *slog.Logger
}

// Counts says what became of the spans of a Recorder.
type Counts struct {
	Exported  uint64 // the collector has accepted them
	OverRate  uint64 // they exceeded Rate
	QueueFull uint64 // the collector was too slow
	Failed    uint64 // the collector did not answer, or refused them
}

// Recorder takes the spans of a server and exports them. Any goroutine may use it.
type Recorder struct {
	opts       Options
	allowances [kinds]allowance
	queue      chan Span

	exported, overRate, queueFull, failed atomic.Uint64

	closing func()             // closes closed
	closed  chan struct{}      // run is to export what it has, and return
	abort   context.CancelFunc // ends the export
	done    chan struct{}      // closed when run has returned

	// Only run uses these fields.
	exporter sdktrace.SpanExporter
	provider *sdktrace.TracerProvider
	ended    ended
	failing  bool      // the last export failed
	warned   time.Time // about dropped spans
	told     Counts    // at that time
}

// Open starts a Recorder. It does not contact the collector, which may start later.
func Open(ctx context.Context, opts Options) (*Recorder, error) {
	if _, err := ParseEndpoint(opts.Endpoint); err != nil { // the exporter would fall back to its default
		return nil, fmt.Errorf("tracing: %w", err)
	}
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(opts.Endpoint),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{Enabled: true, InitialInterval: retryFor / 10, MaxInterval: retryFor / 2, MaxElapsedTime: retryFor}))
	if err != nil {
		return nil, fmt.Errorf("tracing: %w", err)
	}
	about, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		spannames.ServiceName.String(spannames.Perdure), spannames.ServiceVersion.String(opts.Version), spannames.ServiceInstance.String(opts.Server),
	), resource.WithFromEnv())
	if err != nil {
		opts.Logger.Warn("spans lack a part of OTEL_RESOURCE_ATTRIBUTES", "err", err)
	}
	r := &Recorder{opts: opts, queue: make(chan Span, queued), closed: make(chan struct{}), done: make(chan struct{}), exporter: exporter}
	r.closing = sync.OnceFunc(func() { close(r.closed) })
	r.provider = sdktrace.NewTracerProvider(sdktrace.WithResource(about), sdktrace.WithIDGenerator(ids{}), sdktrace.WithSpanProcessor(&r.ended))
	ctx, r.abort = context.WithCancel(context.WithoutCancel(ctx))
	go pprof.Do(ctx, pprof.Labels("tracing", "export"), r.run)
	return r, nil
}

// Record queues a span, or drops it if the queue is full.
func (r *Recorder) Record(s Span) {
	select {
	case r.queue <- s:
	default:
		r.queueFull.Add(1)
	}
}

// Counts returns the counters.
func (r *Recorder) Counts() Counts {
	return Counts{Exported: r.exported.Load(), OverRate: r.overRate.Load(), QueueFull: r.queueFull.Load(), Failed: r.failed.Load()}
}

// Close exports the remaining spans. It gives up after closePatience, or when ctx ends.
func (r *Recorder) Close(ctx context.Context) {
	r.closing()
	ctx, cancel := context.WithTimeout(ctx, closePatience)
	defer cancel()
	select {
	case <-r.done:
	case <-ctx.Done():
	}
	r.abort()
	<-r.done
}

// run turns queued spans into those of the SDK, and exports them. While it waits for the
// collector, the queue fills.
func (r *Recorder) run(ctx context.Context) {
	defer close(r.done)
	tracer := r.provider.Tracer("github.com/perdure/perdure/server")
	add := func(s Span) {
		if s.emit(tracer, r.opts.Server); len(r.ended.spans) >= exportAt {
			r.export(ctx)
		}
	}
	ticker := time.NewTicker(exportEvery)
	defer ticker.Stop()
	for {
		select {
		case s := <-r.queue:
			add(s)
		case <-ticker.C:
			r.export(ctx)
			r.warn()
		case <-r.closed:
			for range len(r.queue) {
				add(<-r.queue)
			}
			r.export(ctx)
			_ = r.provider.Shutdown(ctx) // neither holds a span
			_ = r.exporter.Shutdown(ctx)
			return
		}
	}
}

// export sends the ended spans. It logs when the collector begins to fail, and when it recovers.
func (r *Recorder) export(ctx context.Context) {
	n := uint64(len(r.ended.spans))
	if n == 0 {
		return
	}
	err := r.exporter.ExportSpans(ctx, r.ended.spans)
	r.ended.spans = nil
	switch {
	case err != nil && !r.failing:
		r.opts.Logger.Warn("the collector does not take spans, so they are dropped; messages are not affected", "endpoint", r.opts.Endpoint, "err", err)
	case err == nil && r.failing:
		r.opts.Logger.Info("the collector takes spans again", "endpoint", r.opts.Endpoint)
	}
	if r.failing = err != nil; r.failing {
		r.failed.Add(n)
	} else {
		r.exported.Add(n)
	}
}

// warn logs how many spans were dropped before they reached the exporter.
func (r *Recorder) warn() {
	c := r.Counts()
	overRate, queueFull := c.OverRate-r.told.OverRate, c.QueueFull-r.told.QueueFull
	if overRate+queueFull == 0 || time.Since(r.warned) < warnEvery {
		return
	}
	r.warned, r.told = time.Now(), c
	r.opts.Logger.Warn("spans were dropped; let publishers sample fewer messages", "over_rate", overRate, "queue_full", queueFull, "rate", Rate)
}

// ended collects the spans that the SDK has finished. The SDK's own batch processor would add a
// second queue, whose losses nobody could count.
type ended struct{ spans []sdktrace.ReadOnlySpan }

func (*ended) OnStart(context.Context, sdktrace.ReadWriteSpan) {}
func (e *ended) OnEnd(s sdktrace.ReadOnlySpan)                 { e.spans = append(e.spans, s) }
func (*ended) Shutdown(context.Context) error                  { return nil }
func (*ended) ForceFlush(context.Context) error                { return nil }
