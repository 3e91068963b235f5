// Command perdure is all of Perdure in one binary: the server, a cluster for development
// on one machine, a demonstration, and commands to inspect and change a realm, publish and
// subscribe.
//
// Package internal/cli has what the commands share. Each group of commands has a package
// beside it. The commands write results to standard output and everything else to standard
// error, so that output can be piped. The exit status is 0 for success, 1 for failure, 2 for
// a usage error, and 3 if only a part was done. The text of an error says what happened and
// what to do, and ends with a stable reason code. With -o json the error is an object.
//
// Every flag has an environment variable, which the help shows. A flag overrides its variable. The
// variable of a repeatable flag holds a list with commas. Most flags have a short
// variable: --idle-timeout is PERDURE_IDLE_TIMEOUT. That of a new flag contains the command, as in
// PERDURE_RESTORE_CHECK, so that it captures no variable which a script sets for another command.
//
// Client commands keep no state between runs, except for the session file of an import. The
// program has no configuration of its own: package server reads that of a server, and the realm
// definition has what servers share.
package main
