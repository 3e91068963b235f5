package wholefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
)

// BackupSuffix is the suffix of a file that was replaced.
const BackupSuffix = ".backup"

// private are the permissions of a new file.
const private = 0o600

// ErrBusy means that another process, or another part of this one, is writing the
// same file.
var ErrBusy = errors.New("it is being written already")

// File is a file that is being written. It is one goroutine's. Its owner calls
// Commit or Discard.
type File struct {
	dir        *os.Root
	name, temp string
	f          *os.File // nil when it is over
	size       int64
}

// Create begins to write a file that will have the given name in dir. It overwrites
// the incomplete file of a process that was killed.
func Create(dir *os.Root, name string) (*File, error) {
	switch info, err := dir.Lstat(name); {
	case err == nil && !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is there, and is no regular file", name)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	temp := "." + name + ".new"
	for {
		f, err := dir.OpenFile(temp, os.O_CREATE|os.O_WRONLY|plainFile, private)
		if err != nil {
			return nil, err
		}
		same, err := claim(dir, temp, f)
		if err == nil && same {
			err = f.Truncate(0)
		}
		switch {
		case err != nil:
			return nil, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
		case same:
			return &File{dir: dir, name: name, temp: temp, f: f}, nil
		}
		// Its writer committed it between our opening and locking, so this is the
		// finished file.
		if err := f.Close(); err != nil {
			return nil, err
		}
	}
}

// Write is [Create] and [File.Commit] for a content that the caller has at hand.
func Write(dir *os.Root, name string, content []byte) error {
	f, err := Create(dir, name)
	if err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return errors.Join(err, f.Discard())
	}
	return f.Commit()
}

// claim locks f, and reports whether the name still belongs to it.
func claim(dir *os.Root, temp string, f *os.File) (same bool, err error) {
	if err := lock(f); err != nil {
		return false, err
	}
	mine, err := f.Stat()
	if err != nil {
		return false, err
	}
	if !mine.Mode().IsRegular() {
		return false, fmt.Errorf("%s is no regular file", temp)
	}
	named, err := dir.Lstat(temp)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && os.SameFile(mine, named), err
}

// Write implements [io.Writer].
func (f *File) Write(b []byte) (int, error) {
	n, err := f.f.Write(b)
	f.size += int64(n)
	return n, err
}

// Size is how many bytes were written.
func (f *File) Size() int64 { return f.size }

// Restart discards the data that was written so far.
func (f *File) Restart() error {
	f.size = 0
	_, err := f.f.Seek(0, 0)
	return errors.Join(err, f.f.Truncate(0))
}

// Commit gives the file its name. When it returns, the file survives a power loss.
// An existing file of that name becomes the backup and replaces the previous
// backup. At any time the name belongs to the old file or to the new one. After an
// error it still belongs to the old one, unless only the last step, syncing the
// directory, has failed.
func (f *File) Commit() error {
	if err := f.f.Sync(); err != nil {
		return errors.Join(err, f.Discard())
	}
	backup := f.temp + BackupSuffix
	err := f.dir.Remove(backup)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		err = f.dir.Link(f.name, backup)
	}
	switch {
	case err == nil:
		err = f.dir.Rename(backup, f.name+BackupSuffix)
	case errors.Is(err, fs.ErrNotExist):
		err = nil // it is the first of this name
	default: // no links here: for a moment nothing has the name
		err = f.dir.Rename(f.name, f.name+BackupSuffix)
	}
	if err == nil {
		err = f.dir.Rename(f.temp, f.name)
	}
	if err != nil {
		return errors.Join(err, f.Discard())
	}
	err = errors.Join(f.f.Close(), SyncDir(f.dir))
	f.f = nil
	return err
}

// Discard ends writing without changing the existing file of that name. After
// Commit it does nothing.
func (f *File) Discard() error {
	if f.f == nil {
		return nil
	}
	err := errors.Join(f.dir.Remove(f.temp), f.f.Close())
	f.f = nil
	return err
}

// SyncDir syncs dir, so that its list of files survives a power loss.
func SyncDir(dir *os.Root) error { return syncOpened(dir.Open, ".") }

func syncOpened(open func(string) (*os.File, error), dir string) error {
	if runtime.GOOS == "windows" {
		return nil // Windows cannot sync a directory
	}
	d, err := open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
