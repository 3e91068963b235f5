// Package lazy makes the values that a whole process shares, and that have channels inside.
//
// A program makes such a value at its first use. A test must make it earlier: a channel that is made in a
// [testing/synctest] bubble belongs to that bubble, and a use from any other place ends the process.
package lazy
