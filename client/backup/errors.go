package backup

import (
	"errors"
	"fmt"
)

// ErrNewer means that the manifest of a backup has a format of a later version. The reason of such an [Error] is [NoBackup].
var ErrNewer = errors.New("a later version wrote it; upgrade this program")

// Reason tells what kind of problem an [Error] is. Reasons are stable, so programs may
// compare them, also with [errors.Is].
type Reason string

const (
	// Occupied means that a directory holds a backup or other files, so that no new backup
	// can be written to it.
	Occupied Reason = "OCCUPIED"
	// NoBackup means that a directory does not hold a finished backup that this version can
	// read. If the manifest has a later format, the error also matches [ErrNewer].
	NoBackup Reason = "NO_BACKUP"
	// Incomplete means that a backup was made, and has gaps: see [Manifest.Gaps].
	Incomplete Reason = "INCOMPLETE"
	// Different means that a file has changed since the backup was made, or that the servers
	// have another realm definition than the backup.
	Different Reason = "DIFFERENT"
	// NotEmpty means that a cluster of the servers has been used. Restore never overwrites
	// data.
	NotEmpty Reason = "NOT_EMPTY"
	// NoServer means that a server of the backup's definition is missing, or that
	// [WithServerMap] names a server which the definition does not have.
	NoServer Reason = "NO_SERVER"
)

// Error implements error, so that a Reason can be compared with [errors.Is].
func (r Reason) Error() string { return "backup: " + string(r) }

// Error is a problem that this package itself has found. Errors of servers are those of
// package client.
type Error struct {
	Reason  Reason
	Message string // what happened, where, and what to do
	Cluster string // the cluster that has been used, of NotEmpty

	newer bool // the manifest has a later format
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Reason }

// Is lets the error for a manifest of a later format match [ErrNewer].
func (e *Error) Is(target error) bool { return e.newer && target == ErrNewer }

func errorf(reason Reason, format string, args ...any) error {
	return &Error{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// UnfinishedError means that a restoration has stopped before its end. After the cause is gone,
// call [Backup.Restore] again: it continues.
type UnfinishedError struct {
	Cluster string // where it stopped
	Loaded  bool   // the cluster is loaded, and still suspended
	Err     error  // the cause
}

// Error implements error.
func (e *UnfinishedError) Error() string {
	if e.Loaded {
		return fmt.Sprintf("cluster %s is loaded and not resumed; restore the backup again: %v", e.Cluster, e.Err)
	}
	return fmt.Sprintf("cluster %s: restore the backup again to continue: %v", e.Cluster, e.Err)
}

// Unwrap returns the cause.
func (e *UnfinishedError) Unwrap() error { return e.Err }
