// Package democmd has the command perdure demo. It publishes to three servers while it kills the
// leader, and then compares what was confirmed with what subscribers received.
package democmd
