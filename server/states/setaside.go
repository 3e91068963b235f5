package states

import (
	"bufio"
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// SetAside saves stores of a service that the definition lacks, because the realm has lost a
// revision. id distinguishes the file from others of the same service. SetAside returns the name of
// the file. No cluster loads such a file by itself.
func (s *States) SetAside(ctx context.Context, t *Target, id string, stores []string) (file string, err error) {
	file = Name{Kind: Lost, ID: id}.File(t.Cluster.Name, t.Service)
	v := &saving{s: s, t: t, m: &perdurepb.SaveClusterRequest{Online: true, ToServer: true, Stores: stores}, own: true, last: true, file: file}
	_, err = v.run(ctx)
	return file, err
}

// SaveStopped saves the state of a service that never runs again, unless the file is there already.
func (s *States) SaveStopped(ctx context.Context, c *catalog.ClusterView, file string, m *store.Machine, bodies store.Bodies) error {
	if _, err := s.openSaved(file); err == nil {
		return nil
	}
	f, done, err := s.dir.create(file)
	if err != nil {
		return err
	}
	breathe := s.paced(ctx)
	m.Breathe(func(_, _ uint64) error { return breathe() })
	out := bufio.NewWriterSize(writerFunc(s.dir.into(f, file)), chunkBytes)
	if _, _, err = m.Save(out, statefile.Manifest{Cluster: c.Name, Epoch: uint64(c.Epoch), Definition: s.definition(c, m)}, bodies); err == nil {
		err = out.Flush()
	}
	return done(err)
}

// SiteState is a file whose name is [Name.Comparable].
type SiteState struct {
	File      string              `json:"file"`
	Promotion uint64              `json:"promotion"` // 0 unless the file is of the kind OldSite
	Manifest  *statefile.Manifest `json:"manifest"`  // without the definition and the durables
}

// Of reports whether the state is of a cluster or of one of its parts.
func (s *SiteState) Of(cluster string) bool {
	whole, _, _ := strings.Cut(s.Manifest.Cluster, "/")
	return whole == cluster || s.Manifest.Cluster == cluster
}

// Cut reports whether the cluster has continued without the end of the state. Otherwise the realm has only lost a revision.
func (s *SiteState) Cut() bool { return s.Promotion != 0 || ParseName(s.File).Kind == Absent }

// SiteStates returns the states that promotions, new epochs and lost revisions have left on this server. bad describes such files that
// cannot be read.
func (s *States) SiteStates() (list []SiteState, bad []string) {
	entries, err := os.ReadDir(s.options.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, []string{s.dir.failed("read the state directory", err).Text}
	}
	for _, e := range entries {
		name := ParseName(e.Name())
		if !name.Comparable() {
			continue
		}
		f, err := s.openSaved(e.Name())
		if err != nil {
			bad = append(bad, s.badFile(e.Name(), err))
			continue
		}
		f.manifest.Definition = ""
		for i := range f.manifest.Stores {
			f.manifest.Stores[i].Durables = nil
		}
		list = append(list, SiteState{f.name, name.Promotion(), f.manifest})
	}
	return list, bad
}

// StoresOf returns the names of the stores in a file of the state directory, or nil if it cannot be
// read.
func (s *States) StoresOf(file string) (names []string) {
	f, err := s.openSaved(file)
	if err != nil {
		return nil
	}
	for _, st := range f.manifest.Stores {
		names = append(names, st.Name)
	}
	return names
}
