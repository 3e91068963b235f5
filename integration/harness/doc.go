// Package harness runs real server processes for tests, and checks the results that
// clients get.
//
// This package is not offered to users, and may change in any version.
//
// A Fleet is a set of servers on loopback, each in its own process. The process is the
// test binary itself, which Main turns into a server, so that a test needs no other
// program. A test can kill, pause, stop, wipe and restart the nodes. The nodes of
// NewDisturbed can also lose power and connections, and have bad disks and clocks. Those of
// NewInSites are in two network namespaces, with a slow link between them. Meanwhile a History
// publishes and subscribes, and records confirmations and deliveries. At the end it
// reports messages that were lost, invented, changed or out of order.
//
// # Guarantees
//
//   - No server outlives the test, whether it passes, fails or is killed.
//   - A server that ends unexpectedly fails the test. So does an unexpected error in a
//     server's log.
//   - A failed test shows the end of each server's log; -keep DIR keeps all of it.
//   - Every wait is bounded. If it takes too long, it fails and says what it waited for.
//
// # What it does not do
//
// No fault happens at an exact moment; the simulator can do that.
package harness
