package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/perdure/perdure/cluster"
)

var (
	// ErrCorrupt means that stored data is damaged. Errors of this kind are
	// [CorruptError]s, or [DamagedError]s of an entry that has no whole copy.
	ErrCorrupt = cluster.ErrCorrupt
	// ErrRepairWaits means that a later read of a damaged entry may succeed.
	ErrRepairWaits = cluster.ErrRepairWaits
	// ErrLocked means that another process, or another engine of this one, uses
	// the directory. Errors of this kind are [LockedError]s.
	ErrLocked = errors.New("raftlog: directory is in use")
	// ErrClosed means that the engine, or this copy of the group, was closed.
	ErrClosed = errors.New("raftlog: closed")
	// ErrNoCopy means that the engine holds no copy of the group.
	ErrNoCopy = errors.New("raftlog: no copy of this group")
	// ErrReadOnly means that the directory is on a file system that is mounted read-only.
	ErrReadOnly = errors.New("raftlog: directory is on a read-only file system")
	// ErrNetworkFS means that the directory is on a network file system.
	ErrNetworkFS = errors.New("raftlog: directory is on a network file system")
)

// CorruptError says what is damaged. It matches ErrCorrupt and, because a copy
// that lost anything must not vote, cluster.ErrMayHaveForgotten.
type CorruptError struct {
	Group uint64 // 0: every group of the engine
	Index uint64 // of the entry, if it is one; else 0
	What  string
	Err   error // the underlying error, if there is one

	record *spot // of the entry, if the log knows where it is
}

func (e *CorruptError) Error() string {
	where := "all groups"
	if e.Group != 0 {
		where = fmt.Sprintf("group %d", e.Group)
	}
	if e.Index != 0 {
		where += fmt.Sprintf(" entry %d", e.Index)
	}
	s := fmt.Sprintf("%v: %s: %s; this copy takes no part any more", ErrCorrupt, where, e.What)
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Is makes the error match ErrCorrupt and cluster.ErrMayHaveForgotten.
func (e *CorruptError) Is(target error) bool {
	return target == ErrCorrupt || target == cluster.ErrMayHaveForgotten
}

func (e *CorruptError) Unwrap() error { return e.Err }

// DamagedError is the error of a read that has met a damaged entry, and got no whole copy from another member.
type DamagedError = cluster.DamagedError

// markReadOnly says so if err comes from a read-only file system.
func markReadOnly(dir string, err error) error {
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w: %s: mount it for writing, or choose another directory: %w", ErrReadOnly, dir, err)
	}
	return err
}

// notLocked explains why a directory could not be locked. If its lock file could not be
// opened, nobody else holds the lock.
func notLocked(dir string, err error) error {
	var open *fs.PathError
	if errors.As(err, &open) {
		return markReadOnly(dir, fmt.Errorf("raftlog: open the lock file of %s: %w", dir, err))
	}
	return &LockedError{Dir: dir, Err: err}
}

// LockedError names the directory that is in use. It matches ErrLocked.
type LockedError struct {
	Dir string
	Err error
}

func (e *LockedError) Error() string {
	return fmt.Sprintf("raftlog: directory %s is in use by another process: stop that process, or give this one a directory of its own: %v", e.Dir, e.Err)
}

// Is makes the error match ErrLocked.
func (e *LockedError) Is(target error) bool { return target == ErrLocked }

func (e *LockedError) Unwrap() error { return e.Err }
