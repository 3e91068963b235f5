package states

import (
	"errors"
	"os"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/server/fault"
)

// When a cluster is formed again, files remain in the state directories: the states with
// which its epochs began, and the states of services that were missing. Nobody needs them
// unless messages are missed, so an operator decides when they are deleted.

// OldState is such a file.
type OldState struct {
	Name
	File     string
	Bytes    uint64
	Messages uint64
}

// isOld reports whether a file of that name is an old state.
func isOld(name string) bool {
	n := ParseName(name)
	return checkName(name) == nil && (n.SetAside || n.Loaded)
}

// Old returns the old states in the state directory, by the name of their cluster.
func (s *States) Old() map[string][]OldState {
	entries, err := os.ReadDir(s.options.Dir)
	if err != nil {
		return nil // there is no directory before something was saved
	}
	var old map[string][]OldState
	for _, e := range entries {
		if !e.Type().IsRegular() || !isOld(e.Name()) {
			continue
		}
		f, err := s.openSaved(e.Name())
		if err != nil {
			s.options.Logger.Warn("state file not looked at", "file", e.Name(), "err", err)
			continue
		}
		if old == nil {
			old = map[string][]OldState{}
		}
		o := OldState{Name: ParseName(f.name), File: f.name, Bytes: uint64(f.mark.size)}
		for _, st := range f.manifest.Stores {
			o.Messages += st.Messages
		}
		old[f.manifest.Cluster] = append(old[f.manifest.Cluster], o)
	}
	return old
}

// Discard deletes an old state.
func (s *States) Discard(name string) error {
	if !isOld(name) {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%.100q is not a state of an earlier epoch; delete other files of the state directory on the server itself", name)
	}
	f, err := s.dir.read(name)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return s.dir.failed("read "+name, err)
	}
	if err := s.remove(name); err != nil {
		return err
	}
	s.options.Logger.Warn("an operator deleted a state of an earlier epoch", "file", name)
	return nil
}

// remove deletes a file of the state directory.
func (s *States) remove(name string) error {
	root, err := s.dir.open()
	if err != nil {
		return err
	}
	if err := errors.Join(root.Remove(name), wholefile.SyncDir(root), root.Close()); err != nil {
		return s.dir.failed("delete "+name, err)
	}
	return nil
}
