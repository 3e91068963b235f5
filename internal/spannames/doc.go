// Package spannames has the names of all headers, spans and attributes that tracing uses, for
// servers and clients. They follow the W3C recommendation Trace Context, and OpenTelemetry's
// semantic conventions for messaging. These conventions are not stable yet, so the names stand in
// one file. docs/develop/tracing.md describes them for users.
package spannames
