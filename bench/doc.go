// Package bench puts loads on a cluster through package client and measures it:
// messages and bytes a second, the time until a message is confirmed and until it
// is received, and the resources that servers and clients use.
//
// This package is not offered to users, and may change in any version.
//
//	StartServers ─▶ Servers ─▶ Connect, Usage ─▶ Load ─▶ Run ─▶ Figures
//	                                                     several runs ─▶ Summarize ─▶ Compare, WriteCSV, WriteReport
//	                                                     saved JSON ─▶ ReadResults ─▶ WriteResults
//
// A scenario is one kind of load, and one file. Most scenarios warm up for a while
// and are then measured for a while. The messages that they publish stay in the
// cluster, except in durables that they consume on servers that others use, too.
// The figures are those that a Go program would see: they include the cost of the
// client and of the load itself.
//
// The scenario everyday also runs on other systems, which implement Broker. So both
// sides of a comparison have the same code for the load and for its measurement.
//
// # What is measured from when
//
// All scenarios but latency are closed loops. The time of a message begins when it
// is published. While the window is full nothing is published, so a stall delays
// few messages. Latency is an open loop. The time of a message begins when it was
// due, so every message that had to wait behind a stall counts as late. (Otherwise
// coordinated omission would hide the stall.) The first eight bytes of a body carry
// the time from publisher to subscriber; both are in this process.
//
// Of small asynchronous messages only every sixteenth is timed, because timing
// costs as much as publishing. Latency times every message.
//
// The resources that servers use come from /proc, so they are known only on Linux
// and for servers on this machine. They are: processor time in steps of 10 ms;
// bytes written, without those that were deleted before they reached the disk;
// minor page faults; context switches; the peak of resident memory since the server
// started; and anonymous memory, sampled five times a second. Servers count their
// fsyncs and allocations themselves. They are asked before and after the
// measurement, and before one of them is killed.
//
// # What it does not do
//
// The package does not correct the figures for other work on the machine, and
// stores nothing. A report calls a difference clear if the ranges of the runs are
// apart; that is not a statistical test.
package bench
