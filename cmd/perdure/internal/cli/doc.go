// Package cli has what all commands of perdure share: arguments, streams and environment of the
// program, flags and their variables, connections, output, errors and exit codes, completion and
// suggestions.
//
// Each group of commands is a package beside this one. It gets a [Program] and returns a command.
// The groups print only to the streams of the Program, so that tests can run them.
package cli
