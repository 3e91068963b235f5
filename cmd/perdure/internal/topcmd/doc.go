// Package topcmd has perdure top, which shows the rates and backlogs of stores and durables.
//
// It shows only numbers that a leader has just reported. While a cluster has no leader, or no
// server answers, it shows question marks.
package topcmd
