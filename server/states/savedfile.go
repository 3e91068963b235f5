package states

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store/statefile"
)

// savedFile is a state file in this server's state directory.
type savedFile struct {
	name     string
	mark     fileMark
	manifest *statefile.Manifest
}

// wanted returns the hash of the one state that a cluster may begin with. If it is empty,
// the cluster may begin with any.
func (s *States) wanted(cluster string) string {
	if v, _ := s.options.Realm(); v != nil && v.Cluster(cluster) != nil {
		return v.Cluster(cluster).StateHash
	}
	return ""
}

// savedFiles returns the state files with which a cluster may begin. bad describes unreadable files into
// which this cluster's services on this server are saved. For any other unreadable
// file, the cluster is not known.
func (s *States) savedFiles(cluster string) (list []*savedFile, bad []string) {
	return s.filesWith(cluster, s.wanted(cluster))
}

// filesWith is savedFiles for the states with a hash. With "", any hash will do.
func (s *States) filesWith(cluster, want string) (list []*savedFile, bad []string) {
	entries, err := os.ReadDir(s.options.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, []string{s.dir.failed("read the state directory", err).Text}
	}
	for _, e := range entries {
		promoted := want != "" && ParseName(e.Name()).Kind == OldSite // see Remains
		if !e.Type().IsRegular() || !strings.HasSuffix(e.Name(), stateSuffix) && !promoted || checkName(e.Name()) != nil {
			continue
		}
		f, err := s.openSaved(e.Name())
		switch {
		case err == nil:
			if f.manifest.Cluster == cluster && (want == "" || f.manifest.StateHash == want) {
				list = append(list, f)
			}
		default:
			s.options.Logger.Warn("state file not looked at", "file", e.Name(), "err", err)
			if s.savesInto(cluster, e.Name()) {
				bad = append(bad, s.badFile(e.Name(), err))
			}
		}
	}
	return list, bad
}

// savesInto reports whether a service of a cluster on this server is saved into a file
// of that name.
func (s *States) savesInto(cluster, name string) bool {
	v, _ := s.options.Realm()
	if v == nil {
		return false
	}
	c := v.Cluster(cluster)
	return c != nil && slices.ContainsFunc(c.Present(), func(svc catalog.ServiceView) bool {
		return svc.ServerName == s.options.Server && name == fileName(cluster, svc.Name)
	})
}

// openSaved reads the manifest of a state file. The manifest is checked against the
// content when the file is loaded.
func (s *States) openSaved(name string) (*savedFile, error) {
	f, err := s.dir.read(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return nil, s.dir.failed("read "+name, err)
	}
	saved := &savedFile{name: name, mark: fileMark{size: info.Size()}}
	if _, err := f.ReadAt(saved.mark.tail[:], max(0, info.Size()-markBytes)); err != nil && !errors.Is(err, io.EOF) {
		return nil, s.dir.failed("read "+name, err)
	}
	r, err := statefile.NewReader(bufio.NewReaderSize(f, chunkBytes))
	if err != nil {
		return nil, err
	}
	saved.manifest = r.Manifest()
	return saved, nil
}

// newestSaved returns the newest state file of a cluster on this server, or nil if
// there is none. The file has not been checked.
func (l *StartLoads) newestSaved(cluster string) (newest *savedFile) {
	list, _ := l.files(cluster)
	for _, f := range list {
		if (l.s.wanted(cluster) != "" || len(f.missing()) == 0) && (newest == nil || f.age().compare(newest.age()) > 0) {
			newest = f
		}
	}
	return newest
}

func (f *savedFile) age() stateAge {
	if f == nil {
		return stateAge{}
	}
	m := f.manifest
	return stateAge{Found: true, Hash: m.StateHash, savedAt: savedAt{Time: m.Time, Applied: m.Applied, ClusterID: m.ClusterID, Epoch: m.Epoch, Term: m.Term}}
}

// missing returns the stores that the cluster had when f was saved and that f lacks.
func (f *savedFile) missing() (names []string) {
	r, err := realm.Parse(f.name, []byte(f.manifest.Definition))
	if err != nil {
		return nil // a definition of another version; only people read it
	}
	c := r.Cluster(f.manifest.Cluster)
	if c == nil {
		return nil
	}
	has := make(map[string]bool, len(f.manifest.Stores))
	for _, s := range f.manifest.Stores {
		has[s.Name] = true
	}
	for _, s := range c.Stores {
		if !has[s.Name] {
			names = append(names, s.Name)
		}
	}
	return names
}

// badFile describes what is wrong with a file.
func (s *States) badFile(name string, err error) string {
	return fmt.Sprintf("file %s of server %s: %s", name, s.options.Server, fault.Of(err).Text)
}
