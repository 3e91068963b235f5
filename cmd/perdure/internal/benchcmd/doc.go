// Package benchcmd has the commands of perdure bench: load scenarios, the comparison of reports,
// and the measurement of the machine.
package benchcmd
