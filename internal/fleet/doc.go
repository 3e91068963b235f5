// Package fleet runs servers of perdure on this machine, each in its own process.
// perdure dev, perdure demo, the benchmarks and the tests use it. [Program] builds the program for tests and examples.
//
//	New ─▶ Fleet: StartAll, Ready, Stop, Kill ─▶ Node: Start, Pause, Resume, Kill, Ready
//
// It guarantees that no server outlives the process that started it, if the kernel
// supports that (Linux). A caller that waits for a server to become ready gets an error
// as soon as the server cannot: it ended, and the error has the last line of its log,
// or services of it are fenced (FencedError).
//
// It does not know the servers' data, and removes no files.
package fleet
