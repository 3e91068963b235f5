// Package tracing makes messages a part of OpenTelemetry traces. A [Tracer] records spans for
// publishing and processing, and passes their context in the headers traceparent and tracestate.
// Servers that have a collector add their own spans to the traces of sampled messages.
//
// The package uses only OpenTelemetry's API. The program brings the SDK, with a sampler and an
// exporter. Package client does not import this package, so other programs link nothing of
// OpenTelemetry. docs/develop/tracing.md lists the spans and their attributes.
package tracing
