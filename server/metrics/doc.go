// Package metrics has the table of all metrics of a server, and serves them in the formats of
// Prometheus. The same table generates docs/reference/metrics.md.
//
// This package is not offered to users, and may change in any version.
//
// The package counts nothing. Each part of a server keeps its own counters, and package report
// reads them for each scrape. So metrics cost nothing more on the path of a message while a
// monitoring system is attached.
package metrics
