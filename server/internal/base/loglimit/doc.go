// Package loglimit keeps an error that repeats from filling the log.
//
// This package is not offered to users, and may change in any version.
//
// Of the warnings and errors of one statement, a limited number is written in a period.
// The others are left out, and a line says how many there were. That line is written
// with the first line of any kind after the period. Lines below a warning always pass.
package loglimit
