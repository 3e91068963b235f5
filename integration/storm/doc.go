// Package storm runs whole servers and the public client under overlapping faults, in virtual time and with the
// default timeouts. It has only tests.
//
// The seed decides the layout of the realm, the faults, and when each begins. The scheduler still decides the order
// of goroutines, so a seed does not repeat a run exactly. A fault is one row in faults_test.go. ledger_test.go has the
// clients, and judges what they saw.
//
// Servers always close their files. Only package chaos kills processes and cuts the power.
package storm
