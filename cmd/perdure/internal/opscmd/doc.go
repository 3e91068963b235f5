// Package opscmd has the commands with which operators find out what is wrong: events, log,
// doctor and explain.
package opscmd
