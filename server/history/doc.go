// Package history keeps the last hour of rates and backlogs for the charts of the console.
//
// This package is not offered to users, and may change in any version.
//
// Every ten seconds, a server asks all servers with services for a report, and merges the reports into a
// sample. So each server has the history of the whole realm, and the failure of a leader loses at most what
// that leader has counted since its last report. A server that starts copies the earlier samples from the others.
// Nothing is written to a disk: the history ends when all servers stop together.
//
// A sample has the sum of all stores, and the busiest stores and durables. So its size has a limit, and it is
// tiny in an idle realm. A report only reads the state in a turn of each group. That does not wake a quiet group.
package history
