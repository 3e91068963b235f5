package wholefile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Replace gives the file at path this content and these permissions, and keeps no backup. Readers see the
// old file or the new one. When Replace returns nil, the new file survives a power loss. Of several
// writers, the last one wins.
func Replace(path string, data []byte, perm fs.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".new-*")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil && perm != private {
		err = f.Chmod(perm)
	}
	return putInPlace(f, path, err)
}

// ReplaceWith is like [Replace] for a large private file, whose content fill writes. The caller must be
// the only writer. The temporary name is always path.new, so that crashes leave at most one such file.
func ReplaceWith(path string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(path+".new", os.O_CREATE|os.O_WRONLY|os.O_TRUNC, private)
	if err != nil {
		return err
	}
	return putInPlace(f, path, fill(f))
}

// putInPlace closes the temporary file f and renames it to path. If writing has failed, it removes f.
func putInPlace(f *os.File, path string, failed error) error {
	err := errors.Join(failed, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return syncOpened(os.Open, filepath.Dir(path))
}
