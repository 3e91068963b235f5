// Package manual has the test that follows README.md and the manual as a reader would.
//
//	go test -tags integration ./integration/manual                                       every page
//	go test -tags integration ./integration/manual -run Pages/docs/operate/realm.md -v   one page, with what its commands print
//
// The test builds the program, and runs every command of the blocks of language sh and console
// by a shell, in the order of the page, against servers of its own. Commands that run until
// Ctrl-C are started, awaited and interrupted. The test also runs the Go programs, tests
// and snippets of the pages. It needs curl and jq.
//
// The snippets of docs/start/patterns.md come from whole programs. One test compares them with these
// programs, and another runs those in Go. integration/clients and integration/amqp run the other languages.
//
// The guides show output, which guides_test.go compares with what their commands print.
//
// Every other block needs a row in the table claims, in claims_test.go. The row uses the block, names
// the test that does, or says why nothing runs. TestEveryBlockIsClaimed fails for a block without a row.
// The blocks of docs/operate/monitoring.md need the program prometheus in PATH, and the build tag prometheus.
//
// A command needs no entry anywhere to be run, unless a console block has it for another program
// than perdure. The table directions, in directions_test.go and beside it, lists what else a reader
// has to do, such as starting new servers. It also lists the commands that are replaced or left out,
// with the reason. This prints all exceptions:
//
//	go test ./integration/manual -run 'Claimed|Directions' -v
//
// The servers, files and processes of a page are its own, and end with it. Flags, and the
// commands within sentences and tables, are checked in package cmd/perdure.
package manual
