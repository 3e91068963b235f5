// Package spans finds the sampled messages of batches, and exports a server's spans for them to an
// OpenTelemetry collector. A message is sampled if its header traceparent says so.
//
// This package is not offered to users, and may change in any version.
//
//	Recorder.Sampled ─▶ Recorder.Record ─▶ queue ─▶ one goroutine ─▶ OTLP/HTTP
//
// Servers tell each other nothing about traces: each one reads the batches that it has anyway.
// The id of a publish span is a hash of the message's context, store and id. So any server can link
// to that span, also after a restart.
//
// # Guarantees
//
//   - No method of a Recorder but Close waits for the collector. Spans that do not fit into the
//     queue, or exceed the rate, are dropped and counted.
//   - Sampled reads no clock and allocates nothing for an uncompressed batch without a sampled
//     message. If no message has a traceparent, it reads only the batch's dictionary.
//   - The package sets none of OpenTelemetry's global variables.
//
// It starts no trace: the publisher decides which messages are sampled.
package spans
