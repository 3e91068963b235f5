// Package standby judges a standby site: its state, and what its promotion loses. Commands, metrics and the console only
// show these verdicts. A verdict says "nothing" only with proof. Otherwise it names a bound, or says "unknown".
//
// The package measures nothing. Servers gather the facts, and a client judges those of a server that sends no verdict.
package standby
