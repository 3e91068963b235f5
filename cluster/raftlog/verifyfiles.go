package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
)

// A running engine reads through descriptors and caches, and never reads some of its files. An opening has only the
// directory. For example, Pebble serves a block from its cache while the table is damaged, and the next opening fails.
//
// So VerifyFiles opens each file by its name, and writes a bad one again from what the process still has. It judges only
// bytes that the engine has finished writing, and only a file that the engine still uses after the check has failed.
// Therefore appends, checkpoints and compactions never look like damage.

// FileReport is the result of Engine.VerifyFiles.
type FileReport struct {
	// Restored are the paths of the files that were missing or damaged. Their content is on the disk again.
	Restored []string
	// Damaged describes each file that stays missing or damaged.
	Damaged []string
	// Displaced says that the directory is gone, or is another one. The engine has written nothing into it.
	Displaced bool
	// Endangered are the logs that have an entry for Log.FencingEntry, by group.
	Endangered map[uint64]*Log
}

// fileCheck is one run of VerifyFiles.
type fileCheck struct {
	*Engine
	pace   func(bytes int) error
	report FileReport
}

// VerifyFiles checks the files that the next opening needs, and saves what is still readable. It leaves the data of old
// entries to Log.Verify. pace gets the bytes of each step, and may wait; its error ends the check. After an error, the report is incomplete.
func (e *Engine) VerifyFiles(ctx context.Context, pace func(bytes int) error) (FileReport, error) {
	c := &fileCheck{Engine: e, pace: pace}
	err := c.directory()
	if err != nil || c.report.Displaced {
		return c.report, err
	}
	err = c.smallFiles()
	if err != nil || e.journal == nil {
		return c.report, err
	}
	err = c.segments(journalOf(e).journal.Segments())
	if err == nil {
		err = c.pebbleFiles(ctx)
	}
	if err == nil {
		err = c.tables(ctx)
	}
	if err == nil {
		err = c.records()
	}
	return c.report, err
}

// RestoreSegments is the urgent part of VerifyFiles: it writes deleted segments again, at full speed. Usually it only lists a directory.
func (e *Engine) RestoreSegments() (FileReport, error) {
	if e.journal == nil {
		return FileReport{}, nil
	}
	missing, err := journalOf(e).journal.Unlisted()
	if len(missing) == 0 {
		return FileReport{}, err
	}
	c := &fileCheck{Engine: e, pace: func(int) error { return nil }}
	err = c.directory()
	if err == nil && !c.report.Displaced {
		err = c.segments(missing)
	}
	return c.report, err
}

// Inconclusive reports whether the error of a check says nothing about its file.
func Inconclusive(err error) bool {
	return journal.IsOutOfFiles(err) || errors.Is(err, syscall.ENOMEM) || errors.Is(err, ErrClosed) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// enter adds the outcome for one file to the report. It returns an error that is inconclusive.
func (c *fileCheck) enter(path string, restored bool, err error) error {
	switch {
	case Inconclusive(err):
		return err
	case err != nil:
		c.report.Damaged = append(c.report.Damaged, fmt.Sprintf("%s: %v", path, err))
	case restored:
		c.report.Restored = append(c.report.Restored, path)
	default:
		return nil
	}
	if c.journal != nil {
		journalOf(c.Engine).damaged.Add(1)
	}
	c.opts.Logger.Warn("log engine: a file was missing or damaged", slog.String("path", path), slog.Bool("restored", err == nil), slog.Any("err", err))
	return nil
}

// data returns the directory of Pebble.
func (d *disk) data() string { return d.PathJoin(d.opts.Dir, dataDir) }

// heldLock is a lock that knows its file and its directory.
type heldLock struct {
	io.Closer
	file, dir vfs.FileInfo // nil if the system has not told
}

// Lock implements vfs.FS.
func (d *disk) Lock(path string) (io.Closer, error) {
	lock, err := d.FS.Lock(path)
	if err != nil {
		return nil, err
	}
	file, _ := d.Stat(path)
	dir, _ := d.Stat(d.PathDir(path))
	return heldLock{lock, file, dir}, nil
}

// directory checks that the engine's path still leads to its directory. Otherwise a repair could overwrite the files of another process.
func (c *fileCheck) directory() error {
	fs, path := c.opts.FS, c.opts.Dir
	if c.journal != nil {
		path = c.disk.data()
	}
	_, err := fs.Stat(path)
	held, _ := c.lock.(heldLock)
	replaced := func(path string, was vfs.FileInfo) bool {
		now, _ := fs.Stat(path)
		return now != nil && was != nil && journal.OtherFile(now, was)
	}
	if replaced(c.opts.Dir, held.dir) || replaced(fs.PathJoin(c.opts.Dir, lockFile), held.file) {
		err = errors.New("another directory has taken its place")
	}
	c.report.Displaced = err != nil
	return c.enter(c.opts.Dir, false, err)
}
