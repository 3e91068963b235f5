package states

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store/statefile"
)

// losslessMark is in the names of files that have no lost message. The manifest cannot say it: release 0.6 refuses unknown keys there.
const losslessMark = ".lossless."

// FileOfLossless is FileOfSite for a state that has no confirmed message which the cluster lacks.
func FileOfLossless(cluster, service string, promotion uint64, id string) string {
	return fileAside(cluster, service, fmt.Sprintf("%ssite-%d-%s", losslessMark, promotion, id))
}

// FileOfLosslessEpoch is FileSetAside for such a state.
func FileOfLosslessEpoch(cluster, service string, epoch uint16) string {
	return fileAside(cluster, service, fmt.Sprintf("%sbefore-epoch-%d", losslessMark, epoch))
}

// IsLossless reports whether a file has a name of FileOfLossless, FileOfLosslessEpoch or MarkLossless.
func IsLossless(file string) bool {
	_, rest, _ := strings.Cut(file, ".") // a service may have the name of the mark
	return strings.HasSuffix(file, setAsideSuffix) && strings.Contains(rest, losslessMark)
}

// MarkLossless renames a file of [SiteState], because the cluster has recovered all that it had lost of it.
func (s *States) MarkLossless(file string) error {
	at := asideFile.FindStringIndex(file)
	if at == nil {
		at = missingFile.FindStringIndex(file)
	}
	if at == nil || checkName(file) != nil {
		return fmt.Errorf("%.100q is not a state with lost messages", file)
	}
	marked := withMark(file, at[0], losslessMark)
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
		if c.Era == 0 || !IsOfSite(e.Name()) {
			continue
		}
		if f, err := s.openSaved(e.Name()); err == nil && f.manifest.Cluster == c.Name {
			found[f.name] = f.manifest
		}
	}
	return found
}
