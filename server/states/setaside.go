package states

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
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
	file = FileOfLost(t.Cluster.Name, t.Service, id)
	v := &saving{s: s, t: t, m: &perdurepb.SaveClusterRequest{Online: true, ToServer: true, Stores: stores}, own: true, last: true, file: file}
	_, err = v.run(ctx)
	return file, err
}

// FileOfLost returns the name for the state of a service whose revision the realm has lost. id
// distinguishes the file from others of the same service.
func FileOfLost(cluster, service, id string) string { return fileAside(cluster, service, ".lost-"+id) }

// FileOfSite returns the name for the state of a service that a promotion has left behind.
func FileOfSite(cluster, service string, promotion uint64, id string) string {
	return fileAside(cluster, service, fmt.Sprintf(".site-%d-%s", promotion, id))
}

// asideFile matches the names of FileOfSite and FileOfLost.
var asideFile = regexp.MustCompile(`\.(?:site-([0-9]+)|lost)-[0-9a-f]+\.state\.set-aside$`)

// IsOfSite reports whether a file has a name of FileOfSite.
func IsOfSite(file string) bool {
	match := asideFile.FindStringSubmatch(file)
	return match != nil && match[1] != ""
}

// PromotionOf returns the promotion in a name of FileOfSite, or 0.
func PromotionOf(file string) (promotion uint64) {
	if match := asideFile.FindStringSubmatch(file); match != nil {
		promotion, _ = strconv.ParseUint(match[1], 10, 64) // a name with too many digits gets the greatest number
	}
	return promotion
}

var missingFile = regexp.MustCompile(`\.before-epoch-[0-9]+\.state\.set-aside$`)

// IsOfMissing reports whether a file has a name of FileSetAside.
func IsOfMissing(file string) bool { return missingFile.MatchString(file) }

// FileOfAstray is FileSetAside for a service that has given used ids to other messages. Its ids do not tell what the cluster has lost.
func FileOfAstray(cluster, service string, epoch uint16) string {
	return fileAside(cluster, service, fmt.Sprintf(".astray-%d", epoch))
}

// epochFile matches the names of FileSetAside, FileOfLosslessEpoch and FileOfAstray.
var epochFile = regexp.MustCompile(`\.(?:before-epoch|astray)-[0-9]+\.state\.set-aside$`)

// Unused returns such a name if no file has it, and otherwise adds a checksum of id. A service may leave several states behind
// when one epoch begins, and each may have the only copy of a message. So none of them replaces another.
func (s *States) Unused(file string, id uint64) string {
	_, err := os.Lstat(filepath.Join(s.options.Dir, file))
	if errors.Is(err, fs.ErrNotExist) {
		return file
	}
	return withMark(file, epochFile.FindStringIndex(file)[0], fmt.Sprintf(".%08x.", crc32.ChecksumIEEE(fmt.Append(nil, id))))
}

// withMark replaces the dot at a position of a name by a mark. A name that gets too long loses its beginning.
func withMark(file string, dot int, mark string) string {
	marked := file[:dot] + mark + file[dot+1:]
	if over := len(marked) - longestName; over > 0 {
		return "_" + marked[over+1:]
	}
	return marked
}

func fileAside(cluster, service, which string) string {
	return fileStem(cluster, service, len(which)+len(setAsideSuffix)) + which + stateSuffix + setAsideSuffix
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

// SiteState is a file of FileOfSite, FileOfLost or FileSetAside.
type SiteState struct {
	File      string              `json:"file"`
	Promotion uint64              `json:"promotion"` // 0 unless the file is of FileOfSite
	Manifest  *statefile.Manifest `json:"manifest"`  // without the definition and the durables
}

// Of reports whether the state is of a cluster or of one of its parts.
func (s *SiteState) Of(cluster string) bool {
	whole, _, _ := strings.Cut(s.Manifest.Cluster, "/")
	return whole == cluster || s.Manifest.Cluster == cluster
}

// Cut reports whether the cluster has continued without the end of the state. Otherwise the realm has only lost a revision.
func (s *SiteState) Cut() bool { return s.Promotion != 0 || IsOfMissing(s.File) }

// SiteStates returns the states that promotions, new epochs and lost revisions have left on this server. bad describes such files that
// cannot be read.
func (s *States) SiteStates() (list []SiteState, bad []string) {
	entries, err := os.ReadDir(s.options.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, []string{s.dir.failed("read the state directory", err).Text}
	}
	for _, e := range entries {
		if !asideFile.MatchString(e.Name()) && !IsOfMissing(e.Name()) {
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
		list = append(list, SiteState{f.name, PromotionOf(f.name), f.manifest})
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
