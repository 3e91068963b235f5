package states

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A cluster in memory is formed again after a stop of all servers. Its saved state may be older than its last message, so clients
// hear of a loss, and live tables end. A planned stop loses nothing, and the servers can prove that.
//
// Invariant: a leader applies a message before it confirms it. So a state is final if every voter has stopped suspended, and as that state
// describes it. Each notes that beside the file, with its replica id. A replica in memory never runs again, so the note stays true.
//
// For example, shutdown --all --save leaves three notes. The next epoch begins with that state, and keeps the lineages.
// If the operator had resumed the cluster on two of the servers, these would have no note.
//
// With the notes of a majority, the epoch begins with the state too, because the cluster could not continue without them. But clients
// hear of a possible loss. A note names its epoch, so no later one begins with the same file.

// noteOf returns the path of a file's note. No client can name it.
func (s *States) noteOf(file string) string { return filepath.Join(s.options.Dir, "."+file+".final") }

// finalNote returns the content of a note.
func (s *States) finalNote(c *catalog.ClusterView, replica uint64, f *savedFile) string {
	return fmt.Sprintln(clusterID(s.place(c)), c.Epoch, replica, f.manifest.StateHash)
}

// ownSave returns the file of perdure cluster save for a service, or nil.
func (s *States) ownSave(c *catalog.ClusterView, service string) *savedFile {
	name := fileName(c.Name, service)
	_, err := os.Lstat(filepath.Join(s.options.Dir, name))
	if err != nil {
		return nil
	}
	f, err := s.openSaved(name)
	if err != nil || f.manifest.Cluster != c.Name {
		return nil // a start with --load names a damaged file
	}
	return f
}

// describes reports whether a machine is suspended, and as a file describes it.
func (s *States) describes(f *savedFile, c *catalog.ClusterView, m *store.Machine) bool {
	if !m.Suspended() || len(m.Stats()) != len(f.manifest.Stores) {
		return false
	}
	differs := func(saved statefile.StoreSummary) bool { return !m.AsSaved(s.place(c), f.manifest, &saved) }
	return !slices.ContainsFunc(f.manifest.Stores, differs)
}

// NoteFinal notes that a replica has ended as its saved state describes it, if that is so. The replica has stopped.
func (s *States) NoteFinal(c *catalog.ClusterView, service string, replica uint64, m *store.Machine) {
	f := s.ownSave(c, service)
	if f == nil || !s.describes(f, c, m) {
		return
	}
	err := os.WriteFile(s.noteOf(f.name), []byte(s.finalNote(c, replica, f)), 0o600)
	if err != nil {
		s.options.Logger.Warn("the next start may need --load to continue with the saved state", "cluster", c.Name, "err", err)
	}
}

// noted returns the file of a service, if a replica has noted that it has ended with it. Otherwise it returns nil.
func (s *States) noted(c *catalog.ClusterView, service string, replica uint64) *savedFile {
	note, err := os.ReadFile(s.noteOf(fileName(c.Name, service)))
	if err != nil {
		return nil
	}
	f := s.ownSave(c, service)
	if f == nil || string(note) != s.finalNote(c, replica, f) {
		return nil
	}
	return f
}

// Final returns the hash of the state that this server would load into a cluster, if a replica has noted it as final. Otherwise
// it returns "". searches says that the server was started with --load.
func (l *StartLoads) Final(c *catalog.ClusterView, service string, replica uint64) (hash string, searches bool) {
	f := l.s.noted(c, service, replica)
	if f == nil {
		return "", l.options.All
	}
	if l.options.All && l.choose(c.Name).file.age().Hash != f.manifest.StateHash {
		return "", true // the operator has brought a newer file, or this one is damaged
	}
	return f.manifest.StateHash, l.options.All
}

// dropNote deletes the note of a file that was loaded or is replaced.
func (s *States) dropNote(file string) {
	err := os.Remove(s.noteOf(file))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		s.options.Logger.Warn("the note of a loaded state file was not deleted", "file", file, "err", err)
	}
}

// PassedOver describes the saved state of a service, if it has messages, and is from before the present epoch of its cluster. The caller
// knows that the cluster has loaded nothing. own is false for the state of a cluster that only had the same name.
func (s *States) PassedOver(c *catalog.ClusterView, service string) (path string, messages uint64, own bool) {
	f := s.ownSave(c, service)
	if f == nil || c.StateHash != "" || c.Began != nil {
		return "", 0, false
	}
	own = f.manifest.ClusterID == "" || f.manifest.ClusterID == clusterID(s.place(c))
	_, messages, _, _ = f.manifest.Totals()
	if messages == 0 || own && f.manifest.Epoch >= uint64(c.Epoch) {
		return "", 0, false
	}
	return filepath.Join(s.options.Dir, f.name), messages, own
}

// keepPassedOver sets such a state aside, so that the next save of the service does not replace it.
func (s *States) keepPassedOver(c *catalog.ClusterView, service string) error {
	path, _, own := s.PassedOver(c, service)
	if !own {
		return nil
	}
	aside := s.Unused(Name{Kind: Absent, Number: uint64(c.Epoch)}.File(c.Name, service), uint64(time.Now().UnixMicro()))
	err := os.Rename(path, filepath.Join(s.options.Dir, aside))
	if err != nil {
		return s.dir.failed("set "+filepath.Base(path)+" aside", err)
	}
	return nil
}
