package states

import (
	"errors"
	"fmt"
	"os"

	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store/statefile"
)

// MarkLossless renames a file of [SiteState], because the cluster has recovered all that it had lost of it.
func (s *States) MarkLossless(file string) error {
	if !ParseName(file).Comparable() || checkName(file) != nil {
		return fmt.Errorf("%.100q is not a state with lost messages", file)
	}
	marked := withMark(file, recoveredMark)
	root, err := s.dir.open()
	if err != nil {
		return err
	}
	if err := errors.Join(root.Rename(file, marked), wholefile.SyncDir(root), root.Close()); err != nil {
		return s.dir.failed("rename "+file, err)
	}
	return nil
}

// Remains returns the files with which a promoted cluster may begin if no log is left, by name. That is the state
// that the cluster was about to load, or else those that promotions have set aside.
func (s *States) Remains(c *catalog.ClusterView) map[string]*statefile.Manifest {
	found := map[string]*statefile.Manifest{}
	if c.StateHash != "" {
		list, _ := s.savedFiles(c.Name)
		for _, f := range list {
			found[f.name] = f.manifest
		}
		return found
	}
	entries, _ := os.ReadDir(s.options.Dir) // there is no directory before something was saved
	for _, e := range entries {
		if c.Era == 0 || ParseName(e.Name()).Kind != OldSite {
			continue
		}
		if f, err := s.openSaved(e.Name()); err == nil && f.manifest.Cluster == c.Name {
			found[f.name] = f.manifest
		}
	}
	return found
}
