package states

import (
	"errors"
	"os"
	"slices"

	"github.com/perdure/perdure/internal/wholefile"
)

// Unload gives the file with which an epoch of a cluster began its first name back, so that the next epoch can begin with it too.
// It returns that name and the hash of the state, or "" if the server has no such file. A second call returns the same.
func (s *States) Unload(cluster string, epoch uint16) (file, hash string, err error) {
	entries, _ := os.ReadDir(s.options.Dir)      // there is no directory before something was saved
	for _, e := range slices.Backward(entries) { // an attempt that has failed may have left an earlier file
		if n := ParseName(e.Name()); n.Kind != Beginning || n.Number != uint64(epoch) {
			continue
		}
		name := beforeLoad(e.Name())
		f, err := s.openSaved(e.Name())
		if err != nil || f.manifest.Cluster != cluster {
			continue
		}
		root, err := s.dir.open()
		if err != nil {
			return "", "", err
		}
		if err := errors.Join(root.Rename(e.Name(), name), wholefile.SyncDir(root), root.Close()); err != nil {
			return "", "", s.dir.failed("rename "+e.Name(), err)
		}
		return name, f.manifest.StateHash, nil
	}
	return "", "", nil
}
