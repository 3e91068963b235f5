// Package tutorial reads docs/start/patterns.md for the tests that run its programs. They are in
// integration/manual (Go), integration/clients (Python and TypeScript) and integration/amqp (Java).
//
// Each heading of the second level begins a step. A step has one snippet for each language, after a
// link to its program, and one block of language text with what all these programs print.
//
// Each language also has a page of its own, docs/start/first-queue-LANGUAGE.md. [FirstQueue] follows it.
package tutorial
