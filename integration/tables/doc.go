// Package tables tests live tables through the Go API, with the servers of package perduretest.
// Package cmd/perdure has the tests with processes.
package tables
