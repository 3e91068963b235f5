// Package outcome waits for the outcomes of messages that a program published without
// waiting. It limits the wait, and shortens it when the program is interrupted.
//
// This package is not offered to users, and may change in any version.
package outcome
