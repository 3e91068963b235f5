// Package cause names the causes of errors. A cause tells apart the situations that share a reason, so that no
// program must read the text of an error. For example, STORE_FULL has the cause [Disk] if the servers lack disk space.
//
// Users see these names, so they never change. docs/reference/errors.md explains each one.
package cause
