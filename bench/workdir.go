package bench

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/gofrs/flock"
)

// dirPrefix begins the names of this package's directories.
const dirPrefix = "perdure-bench-"

// workDir is a directory for the files of one run.
type workDir struct {
	path string
	lock *flock.Flock // marks the directory as in use; may be nil
}

// makeWorkDir makes a directory in parent, or in the system's directory of
// temporary files if parent is empty. On Linux it also removes the directories of
// runs that were killed before they could remove them.
func makeWorkDir(parent string) (workDir, error) {
	parent = cmp.Or(parent, os.TempDir())
	sweep(parent)
	path, err := os.MkdirTemp(parent, dirPrefix)
	if err != nil {
		return workDir{}, fmt.Errorf("bench: make a directory for files: %w", err)
	}
	d := workDir{path: path}
	if d.lock, err = claim(path); err != nil {
		return workDir{}, errors.Join(fmt.Errorf("bench: mark %s as in use: %w", path, err), d.remove())
	}
	return d, nil
}

// remove removes the directory and all that is in it. Further calls do nothing.
func (d workDir) remove() error {
	err := os.RemoveAll(d.path)
	if d.lock != nil {
		_ = d.lock.Close() // nothing was written
	}
	if err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	return nil
}
